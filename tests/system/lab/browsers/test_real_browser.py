"""Tests that the load generator's simulated browsers send the same requests as Chromium.

The benchmarks depend on this. When the pages change, update lab/browsers/visit.py to match.
"""

import re
from contextlib import suppress
from urllib.parse import parse_qsl

import pytest

from tests.support.browser import browser
from tests.support.load.browsers import served_shop
from tests.support.platform import until
from veltrix.lab.browsers import crowd, visit
from veltrix.lab.browsers.pages import Result

FREE = {"categories": [{"key": "std", "title": "Standard"}]}
PAID = {"payment": {"transfer": {"account_holder": "Acme", "iban": "DE89370400440532013000"}}}
EVENT_ID_OR_ORDER_LINK = r"evt_\w+|r1\w{20,}"
COMPARED_HEADERS = {"idempotency-key", "if-match", "prefer", "content-type", "cookie"}
SAVED_OFFLINE = "document.querySelector('[data-kept]')"
"""A JavaScript condition that holds once the ticket page has been saved for offline use."""


def normalize_requests(recorded):
    """Return the requests without ids, field values and header values, which differ between visitors.

    Late polls for free seats are dropped, because they occur only if a busy machine slows the test down.
    """
    late_s = recorded[0].at_s + visit._SLOW_POLL_S
    return sorted(
        (
            request.method,
            re.sub(EVENT_ID_OR_ORDER_LINK, "…", request.path),
            sorted(name for name, _ in parse_qsl(request.query, keep_blank_values=True)),
            sorted(name for name, _ in parse_qsl(request.body.decode(), keep_blank_values=True)),
            sorted(COMPARED_HEADERS & request.headers.keys()),
        )
        for request in recorded
        if not (request.path.startswith("/seats/") and request.at_s > late_s)
    )


@pytest.mark.parametrize(
    ("changes", "capacity", "result"),
    [(FREE, 5, Result.TICKET), (PAID, 5, Result.UNPAID), (FREE, 0, Result.SOLD_OUT)],
    ids=["free", "paid", "sold out"],
)
async def test_a_simulated_browser_asks_for_the_same_as_chromium(
    tmp_path, monkeypatch, changes, capacity, result
):
    monkeypatch.setattr(crowd, "_LANGUAGES", ("en",))
    async with served_shop() as shop:
        pools = [{"key": "main", "capacity": capacity}]
        event = await shop.platform.open_event(
            **changes, pools=pools, waitlist=None, seats_per_registration=4
        )
        assert (await shop.browse(people=1, event=event)).results == {result: 1}
        simulated = normalize_requests(shop.requests)
        shop.requests.clear()
        with browser(tmp_path) as tab:
            await tab.emulate(width=390, dark=False, language="en")
            await tab.open(f"{shop.url}/e/{event}")
            if result is Result.UNPAID:
                await tab.run("document.querySelector('.stepper input').value = 1")
                await tab.follow("Continue")
            if result is not Result.SOLD_OUT:
                await tab.fill({"Name": "Ada", "E-mail": "ada@example.org"})
                await tab.leave("document.getElementById('order').click()")
            if result is Result.TICKET:
                await tab.until(SAVED_OFFLINE)
            with suppress(TimeoutError):  # the comparison says what is missing
                await until(lambda: len(normalize_requests(shop.requests)) >= len(simulated))
            # Wait until Chromium is idle and make one round trip, so that any extra request has arrived too.
            await tab.run("new Promise(requestIdleCallback).then(() => fetch('/healthz')).then(() => {})")
            assert (
                normalize_requests([request for request in shop.requests if request.path != "/healthz"])
                == simulated
            )
