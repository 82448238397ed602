"""Browser tests of how the public pages' scripts recover from refused streams and from the back button."""

from __future__ import annotations

import asyncio
from collections import Counter
from contextlib import asynccontextmanager

from tests.support.browser import chromium
from tests.support.clock import HANG_TIMEOUT_S
from tests.support.engines import running
from tests.support.platform import fast_settings, order_body, running_platform
from tests.support.serving import served_app

# JavaScript that makes a script's timers run 50 times faster.
FAST_TIMERS = b"const setTimeout = (run, ms, ...args) => window.setTimeout(run, ms / 50, ...args);\n"
SUBMIT_FORM = b"""
form.elements.namedItem("name").value = "Ada";
form.elements.namedItem("email").value = "ada@example.org";
form.requestSubmit();
"""
GO_BACK_AND_RESUBMIT = b"""
const orderForm = document.getElementById("form");
const orderAgain = () => {
  orderForm.elements.namedItem("name").value = "Ada";
  orderForm.elements.namedItem("email").value = "ada@example.org";
  orderForm.requestSubmit();
};
// A form that is sent while its page is loading replaces that page in the history.
if (orderForm) window.addEventListener("pageshow", () => setTimeout(orderAgain));
else window.addEventListener("load", () => setTimeout(() => history.back()));
"""
REPORT_SEATS_LEFT = b"""
const report = () => fetch("/report?" + encodeURI(document.querySelector(".left").textContent));
new MutationObserver(report).observe(document.body, { childList: true, subtree: true });
"""
"""JavaScript that reports the displayed number of free seats to the test, by requesting `/report`."""


class FlakyProxy:
    """An ASGI wrapper that counts requests and appends `script` to the pages' scripts.

    It responds with 502 to the first `refusals` requests for each live update path, and to the first
    poll for a queued order's decision.
    """

    def __init__(self, platform, refusals, script=b""):
        self.platform = platform
        self.refusals = refusals
        self.script = script
        self.request_counts: Counter[str] = Counter()
        self._request_arrived = asyncio.Condition()

    async def __call__(self, scope, receive, send):
        path = scope["path"]
        request_line = f"{scope['method']} {path}"
        if path == "/report":
            request_line += f" {scope['query_string'].decode()}"
        self.request_counts[request_line] += 1
        async with self._request_arrived:
            self._request_arrived.notify_all()
        is_live = path.endswith("/stream") or path.startswith("/seats/")
        poll_refusals = 1 if path.startswith("/v1/decisions/") else 0
        refusals = self.refusals if is_live else poll_refusals
        if self.request_counts[request_line] <= refusals:
            await send({"type": "http.response.start", "status": 502, "headers": []})
            await send({"type": "http.response.body", "body": b"Bad gateway"})
        elif (
            path.startswith("/assets/")
            and path.endswith(".js")
            # Patch only the page's main script, not these auxiliary ones.
            and not any(name in path for name in ("address", "kit"))
        ):
            # Request the script uncompressed, so that text can be added to it.
            request_headers = [header for header in scope["headers"] if header[0] != b"accept-encoding"]
            await self.platform.service.app(
                scope | {"headers": request_headers}, receive, self._with_script(send)
            )
        else:
            await self.platform.service.app(scope, receive, send)

    def _with_script(self, send):
        async def send_patched(message):
            if message["type"] == "http.response.start":
                headers = [header for header in message["headers"] if header[0] != b"content-length"]
                await send(message | {"headers": headers})
            else:
                await send(message | {"body": FAST_TIMERS + message["body"] + self.script})

        return send_patched

    async def wait_for_request(self, start, end="", times=1):
        """Wait for `times` requests whose "METHOD path" begins with `start` and ends with `end`."""

        def count_matches():
            return sum(
                count
                for line, count in self.request_counts.items()
                if line.startswith(start) and line.endswith(end)
            )

        async with asyncio.timeout(HANG_TIMEOUT_S), self._request_arrived:
            await self._request_arrived.wait_for(lambda: count_matches() >= times)


@asynccontextmanager
async def open_in_browser(proxy, path, directory):
    """Serve the proxy, and keep `path` open in Chromium while the block runs."""
    command = [*chromium(directory), "--remote-debugging-port=0"]
    async with served_app(proxy) as url:
        with running([*command, f"{url}{path}"], directory / "log"):
            yield


async def test_queued_order_polls_for_its_decision_when_streams_are_refused(tmp_path):
    async with running_platform() as platform:
        event = await platform.open_event()
        await platform.stop_processing()
        platform.service.reconfigure(fast_settings(held_requests_max=0))  # respond with "queued" at once
        proxy = FlakyProxy(platform, refusals=1_000, script=SUBMIT_FORM)
        async with open_in_browser(proxy, f"/e/{event}?lang=en&step=details", tmp_path):
            await proxy.wait_for_request("GET /v1/decisions/", "/stream")
            await proxy.wait_for_request(
                "GET /v1/decisions/", times=5
            )  # refused once, and told to wait after that
            await platform.start_processing()
            await proxy.wait_for_request("GET /r/")
        assert proxy.request_counts[f"POST /line/{event}"] == 1
        rows = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert len(rows) == 1


async def test_a_form_sent_again_after_going_back_counts_once(tmp_path):
    async with running_platform() as platform:
        event = await platform.open_event()
        proxy = FlakyProxy(platform, refusals=0, script=GO_BACK_AND_RESUBMIT)
        async with open_in_browser(proxy, f"/e/{event}?lang=en&step=details&js=1", tmp_path):
            await proxy.wait_for_request(f"POST /line/{event}")
            await proxy.wait_for_request(
                f"POST /e/{event}", times=2
            )  # the browser knows that it registered here
            await proxy.wait_for_request("GET /r/", times=3)
        rows = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert len(rows) == 1


async def test_seats_left_update_after_a_failed_poll(tmp_path):
    """The sample event has three seats, so one order leaves two."""
    async with running_platform() as platform:
        event = await platform.open_event()
        proxy = FlakyProxy(platform, refusals=1, script=REPORT_SEATS_LEFT)
        async with open_in_browser(proxy, f"/e/{event}?lang=en", tmp_path):
            await proxy.wait_for_request(f"GET /seats/{event}")
            await platform.register(event)
            await proxy.wait_for_request("GET /report 2%20left")


async def test_waitlist_page_reloads_on_a_change_after_its_stream_was_refused_once(tmp_path):
    async with running_platform() as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 1}], waitlist={"size": 5})
        _, order = [(await platform.register(event, order_body(name))).json() for name in ("Eve", "Ada")]
        proxy = FlakyProxy(platform, refusals=1)
        async with open_in_browser(proxy, f"/r/{order['link']}?lang=en", tmp_path):
            await proxy.wait_for_request("GET /v1/registrations/", "/stream")
            await platform.public.post(f"/v1/registrations/{order['link']}/cancel")
            await proxy.wait_for_request("GET /r/", times=2)
