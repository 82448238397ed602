"""Simulates one visit of a load test: the actions of the person and of the page scripts.

An order waits "in line" until the server's decision, which accepts or refuses it. The "own page" then shows
the visitor's order.

A comment names the script that each group of methods imitates. tests/system/lab/browsers/test_real_browser.py
compares the simulation with Chromium.
"""

from __future__ import annotations

import asyncio
import json
import re
import time
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import lru_cache
from random import Random
from typing import Any, Final
from urllib.parse import quote_plus

from veltrix.lab.browsers.browser import MAX_WAIT_S, Browser, ErrorPage, Step
from veltrix.lab.browsers.connection import ConnectionLost, Response
from veltrix.lab.browsers.pages import RESULTS_WITH_ORDER, Form, Page, Result, decompress
from veltrix.lab.load.event import LoadEvent
from veltrix.lab.load.plan import Person, draw_person

_FORMS_MAX: Final = 12
_RETRIES: Final = 8
_SLOW_POLL_S: Final = 20.0
_FAST_POLL_S: Final = 3.0
_SOLD_OUT: Final = frozenset({"full", "waitlist_full"})
_OUTAGES: Final = (":unavailable", ":outcome_unknown")
_STREAM_RETRY_S: Final = 1.5
_PAYMENT_CHECKS_MAX: Final = 40
_PAYMENT_CHECK_S: Final = 1.5
_TICKET_TYPE_FIELD: Final = re.compile(r"s\d+\.category")
_SAMPLE_VALUE_BY_INPUT_TYPE: Final = {"number": "1", "date": "2000-01-01", "tel": "+44 20 7946 0000"}


@dataclass(slots=True)
class Visit:
    """The plan and the outcome of a visit. Times are nanoseconds of the monotonic clock."""

    number: int
    event: LoadEvent
    languages: str
    """The browser's Accept-Language header."""
    ticket_count: int
    """The number of tickets that the visitor wants."""
    preferred_ticket_type: str
    """The ticket type that the visitor orders if it is available."""
    is_impatient: bool
    """Whether the visitor reloads pages."""
    arrived_ns: int = 0
    person: Person | None = None
    key: str = ""
    """The order's Idempotency-Key."""
    ordered_ticket_types: tuple[str, ...] = ()
    """The ticket type of each ticket that was actually ordered."""
    ordered_ns: int = 0
    decision: bytes = b""
    """The JSON response that accepted or refused the order."""
    decided_ns: int = 0
    provider_ns: tuple[int, ...] = ()
    """The times of reaching and leaving the payment provider."""
    result: Result | None = None
    seen_ns: int = 0
    detail: str = ""
    """The description of a failure."""
    log: list[tuple[Step, str, str, int]] | None = None
    """The step, method, URL and status of each request. Only a few visits keep a log."""

    @property
    def is_waiting(self) -> bool:
        """Whether the visitor has arrived, has no result yet, and is not at the payment provider."""
        return self.arrived_ns > 0 and self.result is None and len(self.provider_ns) % 2 == 0

    def wait_s(self, until_ns: int) -> float:
        """Return how long the visitor has waited until this time, without the time at the provider."""
        reached_ns, left_ns = self.provider_ns[::2], self.provider_ns[1::2]
        at_provider_ns = sum(left_ns) - sum(reached_ns)
        return (until_ns - self.arrived_ns - at_provider_ns) / 1e9


@dataclass(frozen=True, slots=True)
class VisitorSettings:
    """The settings shared by all visitors of a run. Most are copied from `BrowserOptions`."""

    tag: str
    random: Random
    typing_s: float
    access_code: str | None
    queue_background_request: Callable[[Step, str], None] | None
    """Queues a request on a separate connection. If None, pages do not poll for free seats."""
    preferred_seats: tuple[str, ...] = ()
    """The keys of the seats to select on the seat map."""
    pay: Callable[[str], Awaitable[str]] | None = None
    before_order: Callable[[], Awaitable[None]] | None = None
    """Is awaited before a visitor first sends the order, so that all visitors can order together."""


class Visitor:
    """A person with a browser, who opens an event's page and tries to get tickets."""

    def __init__(self, visit: Visit, browser: Browser, settings: VisitorSettings) -> None:
        self._visit = visit
        self._browser = browser
        self._settings = settings
        self._may_reload = visit.is_impatient
        self._seat_poll_url = ""
        self._seat_poll_timer: asyncio.TimerHandle | None = None
        self._seat_poll_interval_s = 0.0

    async def run(self) -> None:
        """Run the visit and record its result."""
        visit = self._visit
        try:
            await self._browse()
        except ErrorPage as error:
            visit.result, visit.detail = Result.ERROR, str(error)
        except ConnectionLost as error:
            visit.result, visit.detail = Result.UNANSWERED, str(error)
        finally:
            self._set_seat_poll_interval(0.0)
            self._browser.close()

    # The person

    async def _browse(self) -> None:
        """Follow the pages until one shows a result.

        Impatient visitors reload the first page, their place in line, and a "sold out" page.
        """
        visit = self._visit
        browser = self._browser
        code = self._settings.access_code
        page = await browser.open(
            Step.EVENT_PAGE, visit.event.path + (f"?{_urlencode({'code': code})}" if code else "")
        )
        if visit.is_impatient:
            page = await browser.reload()
        submitted_forms = 0
        until_s = time.monotonic() + MAX_WAIT_S
        while visit.result is None:
            if page is None:  # the browser has left the site for the payment provider
                page = await self._pay_at_provider()
            elif page.form is not None and submitted_forms < _FORMS_MAX:
                submitted_forms += 1
                form = page.form
                if form.places_order:
                    page = await self._place_order(page, form)
                else:
                    page = await self._choose_tickets(form)
            elif page.result in RESULTS_WITH_ORDER:
                await self._stay_on_own_page(page)
            elif page.result is not None:
                self._record_result(Result.TOO_LATE if visit.ordered_ns else page.result, browser.shown_ns)
            elif time.monotonic() < until_s:
                page = await self._continue_from(page)
            else:
                raise ErrorPage(f"still waiting: {page.heading}")
        if visit.is_impatient and visit.result not in RESULTS_WITH_ORDER:
            await browser.reload()

    async def _pay_at_provider(self) -> Page | None:
        """Pay and return, if the run has a stand-in for the provider. Otherwise the visit ends here."""
        if self._settings.pay is None:
            self._record_result(Result.UNPAID)
            return None
        self._visit.provider_ns += (time.monotonic_ns(),)
        return_url = await self._settings.pay(self._browser.address)
        self._visit.provider_ns += (time.monotonic_ns(),)
        return await self._browser.open(Step.PAYMENT, return_url)

    def _record_result(self, result: Result | None, at_ns: int = 0) -> None:
        self._visit.result, self._visit.seen_ns = result, at_ns or time.monotonic_ns()

    async def _continue_from(self, page: Page) -> Page | None:
        """Get past a page that waits for a decision or a payment."""
        browser = self._browser
        # "/d/<receipt>" is the page that waits for a decision.
        step = Step.LINE if "/d/" in browser.address else Step.PAYMENT
        if page.refresh is not None:
            delay_s, refresh_url = page.refresh
            await asyncio.sleep(delay_s)
            return await browser.open(step, refresh_url or browser.address)
        if waiting := page.element('id="waiting"'):
            return await self._wait_for_provider(waiting)
        if page.element('name="do" value="pay"'):
            return await browser.open(step, browser.address, "do=pay")
        if (order := page.element("data-page=")) and "data-live" in order:
            return await self._wait_for_change(order)
        raise ErrorPage(f"a page that leads nowhere: {page.heading}")

    def _quantities(self, form: Form) -> dict[str, str]:
        """Select the wanted ticket type, or else the first available, up to the form's maximum quantity."""
        available = [name for name, maximum in form.max_quantities.items() if maximum]
        if not available:
            return {}
        wanted = f"n.{self._visit.preferred_ticket_type}"
        chosen = wanted if wanted in available else available[0]
        count = min(self._visit.ticket_count, form.max_quantities[chosen])
        return dict.fromkeys(form.max_quantities, "0") | {chosen: str(count)}

    def _fill_in(self, form: Form) -> dict[str, str]:
        visit, settings = self._visit, self._settings
        if visit.person is None:
            visit.person = draw_person(settings.random, visit.number, settings.tag, 1)
        person = visit.person
        entered_values = {
            name: person.email if kind == "email" else _SAMPLE_VALUE_BY_INPUT_TYPE.get(kind, person.name)
            for name, kind in form.required_inputs.items()
        }
        values = {**form.values, **entered_values, **self._quantities(form)}
        selected_types = [
            name.removeprefix("n.") for name in form.max_quantities for _ in range(int(values[name]))
        ]
        visit.ordered_ticket_types = tuple(
            selected_types or (values[name] for name in values if _TICKET_TYPE_FIELD.fullmatch(name))
        )
        return values

    # checkout_base.js

    def _set_seat_poll_interval(self, interval_s: float) -> None:
        """Poll for free seats at this interval. An interval of 0 stops polling."""
        if interval_s == self._seat_poll_interval_s or self._settings.queue_background_request is None:
            return
        if self._seat_poll_timer is not None:
            self._seat_poll_timer.cancel()
        self._seat_poll_timer, self._seat_poll_interval_s = None, interval_s
        if interval_s:
            self._schedule_seat_poll()

    def _schedule_seat_poll(self) -> None:
        pause_s = self._backoff_s(self._seat_poll_interval_s, errors=0)
        self._seat_poll_timer = asyncio.get_running_loop().call_later(pause_s, self._poll_seats)

    def _poll_seats(self) -> None:
        assert self._settings.queue_background_request is not None
        self._settings.queue_background_request(Step.SEATS, self._seat_poll_url)
        self._schedule_seat_poll()

    def _backoff_s(self, minimum_s: float, errors: int) -> float:
        return max(minimum_s, min(1 << errors, 20)) * (1 + self._settings.random.random() / 2)

    # ticket_card.js

    async def _choose_tickets(self, form: Form) -> Page | None:
        values = {**form.values, **self._quantities(form), **form.submitter}
        if form.method == "POST":
            return await self._browser.open(Step.DETAILS, form.action, _urlencode(values))
        return await self._browser.open(Step.DETAILS, f"{form.action}?{_urlencode(values | {'js': '1'})}")

    # typed_details.js and order_form.js

    async def _place_order(self, page: Page, form: Form) -> Page | None:
        visit = self._visit
        values = self._fill_in(form)
        visit.key = values["key"] = values["key"] or f"{self._settings.random.getrandbits(128):032x}"
        self._seat_poll_url = f"{form.attributes['data-root']}seats/{form.settings['event']}"
        self._set_seat_poll_interval(_SLOW_POLL_S)
        if opens_ms := int(form.attributes["data-opens"]):
            await self._browser.load_assets(Step.FILES, [form.attributes["data-countdown"]])  # countdown.js
            await self._browser.fetch(Step.SEATS, f"{form.attributes['data-root']}time", "")
            await asyncio.sleep(opens_ms / 1000 - time.time())
        if preferred_seats := self._settings.preferred_seats[: len(visit.ordered_ticket_types)]:
            await self._browser.open(Step.FORM, form.action, _urlencode(values | {"redraw": "spots"}))
            values |= {f"s{index}.spot": seat for index, seat in enumerate(preferred_seats)}
        if self._settings.typing_s and not visit.ordered_ns:
            await asyncio.sleep(self._settings.typing_s)
        if self._settings.before_order and not visit.ordered_ns:
            await self._settings.before_order()
        visit.ordered_ns = visit.ordered_ns or time.monotonic_ns()
        reply = await self._send_with_retries(page, form, values)
        # A reply with "pools" lists the free seats, because too few are left for the order.
        if "pools" in reply and reply["waiting"] < form.settings["waitlist"]:  # accept the waitlist
            reply = await self._send_with_retries(page, form, values | {"gets": "waitlist"})
        self._set_seat_poll_interval(0.0)
        return await self._follow_reply(page, form, values, reply)

    async def _follow_reply(
        self, page: Page, form: Form, values: dict[str, str], reply: Mapping[str, Any]
    ) -> Page | None:
        """Navigate as the page's script does after the server's reply to an order."""
        root = form.attributes["data-root"]
        language = page.language
        if "registration" in reply:
            order = reply["registration"]
            order_url = f"{root}r/{reply['link']}"
            if order["status"] == "held" and (order.get("payment") or {}).get("method") == "online":
                return await self._browser.open(Step.PAYMENT, f"{order_url}/checkout?lang={language}")
            return await self._browser.open(Step.OWN_PAGE, f"{order_url}?lang={language}&done=register")
        if "location" in reply:  # still undecided, and the reloaded page had no form (ticket_card.js)
            receipt = reply["location"].rpartition("/")[2]
            return await self._browser.open(Step.LINE, f"{root}d/{receipt}?lang={language}")
        if reply.get("refusal") in _SOLD_OUT:
            self._record_result(Result.TOO_LATE)
            return page
        if "pools" in reply or reply.get("refusal") in ("price_refused", "category_not_on_sale"):
            self._visit.decision = b""
            return await self._browser.open(Step.FORM, form.action, _urlencode(values))
        raise ErrorPage(f"{Step.ORDER}: {reply.get('status')} {reply.get('type')}")

    async def _send_with_retries(self, page: Page, form: Form, values: dict[str, str]) -> Mapping[str, Any]:
        """Send the order, retrying with the same key while the server is unavailable or overloaded."""
        errors = 0
        until_s = time.monotonic() + MAX_WAIT_S
        while True:
            errors = errors + 1
            retry_after_s = 0.0
            try:
                reply, retry_after_s = await self._send(page, form, values)
                status = reply.get("status", 0)
                if reply.get("type", "").endswith(_OUTAGES):
                    errors = 0  # an outage neither uses up the retries nor lengthens the pause
                is_busy = status in (429, 503) and time.monotonic() < until_s
                if not is_busy and (status < 500 or errors > _RETRIES):
                    return reply
            except ConnectionLost:
                if errors > _RETRIES:
                    raise
            self._set_seat_poll_interval(_SLOW_POLL_S)
            await asyncio.sleep(self._backoff_s(retry_after_s, errors))

    async def _send(self, page: Page, form: Form, values: dict[str, str]) -> tuple[Mapping[str, Any], float]:
        """Send the order once, and wait in line if necessary. Return the reply and its Retry-After."""
        settings = form.settings
        query = _urlencode({"gets": values["gets"], "total": values["total"]})
        response = await self._browser.fetch(
            Step.ORDER,
            f"{form.attributes['data-root']}line/{settings['event']}?{query}",
            f'Idempotency-Key: {values["key"]}\r\nIf-Match: "{settings["version"]}"\r\nPrefer: wait=60\r\n',
            _urlencode(values | {"language": page.language, "locale": settings["locale"]}),
            page.language,
        )
        if response.is_stream:
            return await self._wait_in_line({}), 0.0
        reply = self._parse_reply(response)
        if response.status == 202:
            return await self._open_line_stream(reply), 0.0
        return reply, float(response.headers.get(b"retry-after", 0))

    async def _wait_in_line(self, queue_status: Mapping[str, Any]) -> Mapping[str, Any]:
        """Read queue position updates from the event stream until the order is accepted or refused."""
        while True:
            try:
                name, data = await self._browser.next_event()
            except ConnectionLost:
                if "location" not in queue_status:
                    raise
                return await self._poll_decision(queue_status)
            if name == b"decision":
                return self._note_decision(data)
            queue_status = {**queue_status, **json.loads(data)}
            self._set_seat_poll_interval(_FAST_POLL_S)
            if self._may_reload and "location" in queue_status:
                self._may_reload = False
                page = await self._browser.reload()
                has_form = page is not None and page.form is not None and page.form.places_order
                return await self._open_line_stream(queue_status) if has_form else queue_status
            if name == b"undecided":
                return await self._open_line_stream(queue_status)

    async def _open_line_stream(self, queue_status: Mapping[str, Any]) -> Mapping[str, Any]:
        self._set_seat_poll_interval(_FAST_POLL_S)
        response = await self._browser.listen(Step.LINE, f"{queue_status['location']}/stream")
        if response.is_stream:
            return await self._wait_in_line(queue_status)
        return await self._poll_decision(queue_status)

    async def _poll_decision(self, queue_status: Mapping[str, Any]) -> Mapping[str, Any]:
        errors = 0
        until_s = time.monotonic() + MAX_WAIT_S
        while errors <= _RETRIES and time.monotonic() < until_s:
            errors = errors + 1
            retry_after_s = 0.0
            try:
                response = await self._browser.fetch(
                    Step.LINE, queue_status["location"], "Prefer: wait=10\r\n"
                )
                reply = self._parse_reply(response)
                retry_after_s = float(response.headers.get(b"retry-after", 0))
                if response.status == 202 or reply.get("type", "").endswith(_OUTAGES):
                    errors = 0
                elif "decision" in reply:
                    return reply
            except ConnectionLost:
                pass
            await asyncio.sleep(self._backoff_s(retry_after_s, errors))
        raise ErrorPage(f"{Step.LINE}: no decision")

    def _parse_reply(self, response: Response) -> Mapping[str, Any]:
        # This header marks a response that asks the browser to wait during an outage.
        if b"veltrix-waiting" in response.headers:
            return {"status": response.status, "type": ":unavailable"}
        if b"json" not in response.headers.get(b"content-type", b""):
            raise ConnectionLost(f"{response.status} from a proxy")
        return self._note_decision(decompress(response.body, response.headers.get(b"content-encoding", b"")))

    def _note_decision(self, body: bytes) -> Mapping[str, Any]:
        reply: dict[str, Any] = json.loads(body)
        if "decision" in reply:
            self._visit.decision, self._visit.decided_ns = body, time.monotonic_ns()
        return reply

    # pay.js

    async def _wait_for_provider(self, waiting: Mapping[str, str]) -> Page | None:
        await asyncio.sleep(float(waiting["data-again"]))
        return await self._browser.open(Step.PAYMENT, waiting["data-page"])

    # registration.js

    async def _wait_for_change(self, order: Mapping[str, str]) -> Page | None:
        """Stay on "We're checking your payment" until its stream has a newer version of the order."""
        browser = self._browser
        until_s = time.monotonic() + MAX_WAIT_S
        checks = asyncio.create_task(self._check_payment(order.get("data-path", "")))
        try:
            while time.monotonic() < until_s:
                with suppress(ConnectionLost):
                    await self._wait_for_version(order)
                    return await browser.open(Step.OWN_PAGE, order["data-page"])
                await asyncio.sleep(self._backoff_s(_STREAM_RETRY_S, errors=0))
        finally:
            checks.cancel()
        raise ErrorPage(f"{Step.PAYMENT}: no result")

    async def _check_payment(self, path: str) -> None:
        if path and self._settings.queue_background_request is not None:
            for _ in range(_PAYMENT_CHECKS_MAX):
                await asyncio.sleep(_PAYMENT_CHECK_S)
                self._settings.queue_background_request(Step.PAYMENT, path)

    async def _wait_for_version(self, order: Mapping[str, str]) -> None:
        browser = self._browser
        version = order["data-version"]
        if not (await browser.listen(Step.PAYMENT, order["data-stream"])).is_stream:
            raise ConnectionLost("no stream")
        while version == order["data-version"]:
            name, data = await browser.next_event()
            if name == b"registration":
                version = str(json.loads(data)["registration"]["version"])

    async def _stay_on_own_page(self, page: Page) -> None:
        """View the order page, and leave after the first event of its stream."""
        person = self._visit.person
        browser = self._browser
        if person is None or person.email not in page.html:
            raise ErrorPage("the page of somebody else's order")
        self._record_result(page.result, browser.shown_ns)
        order = page.element("data-page=") or {}
        # The page keeps its tickets for offline use, which needs the service worker.
        if "data-keep" in order:
            await browser.load_assets(Step.OWN_FILES, [order["data-worker"]])
        with suppress(ConnectionLost):  # the page stays as it is
            if (
                "data-live" in order
                and (await browser.listen(Step.OWN_STREAM, order["data-stream"])).is_stream
            ):
                await browser.next_event()


_quoted: Final = lru_cache(1_024)(quote_plus)


def _urlencode(values: Mapping[str, str]) -> str:
    """Encode form values like `urlencode`, with a cache, because most are the same for all visitors."""
    return "&".join([f"{_quoted(name)}={_quoted(value)}" for name, value in values.items()])
