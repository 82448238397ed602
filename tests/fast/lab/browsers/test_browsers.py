"""Tests of the browser load test, whose simulated visitors order tickets on the real pages.

Its report must flag pages that fail or that contradict the ledger (the database). `served_shop` serves the
platform over HTTP, records requests, and can intercept or rewrite responses. `shop.browse(n)` runs n visitors
against an event with three seats by default, and `reloads` is the share of them who reload pages. Stopping
the command processor keeps visitors queued.
"""

import asyncio
import copy
import io
import json
import re
import time
from collections import Counter

import pytest
from rich.console import Console

from tests.support.load.browsers import served_shop
from tests.support.platform import fast_settings, until
from tests.support.serving import served_app
from veltrix.domain.values import replace
from veltrix.lab.browsers import crowd, visit
from veltrix.lab.browsers.browser import Browser, Step
from veltrix.lab.browsers.options import BrowserOptions
from veltrix.lab.browsers.pages import Result
from veltrix.lab.browsers.report import as_json, print_tables
from veltrix.lab.load.client import ClientError
from veltrix.lab.load.options import LoadOptions, Mix, Payment

pytestmark = pytest.mark.extended

FREE_EVENT = {"categories": [{"key": "std", "title": "Standard"}], "waitlist": None}


def failed_checks(report):
    """Return the first example of each failed check, keyed by check name."""
    return {finding.check: finding.examples[0] for finding in report.orders.findings if finding.breaches}


def sold_out_count(report):
    """Return how many visitors saw "sold out", before or after ordering."""
    return report.results[Result.SOLD_OUT] + report.results[Result.TOO_LATE]


@pytest.fixture
def no_pauses(monkeypatch):
    """Make visitors retry almost immediately after an error."""
    monkeypatch.setattr(visit.Visitor, "_backoff_s", lambda _, seconds, errors: 0.01 if errors else seconds)


@pytest.mark.parametrize(
    ("payment", "result"),
    [(Payment.FREE, Result.TICKET), (Payment.DOOR, Result.TICKET), (Payment.TRANSFER, Result.UNPAID)],
)
async def test_report_matches_the_ledger_and_counts_every_request(payment, result):
    async with served_shop() as shop:
        report = await shop.browse(9, payment=payment, waitlist=2, reloads=0.5)
    assert failed_checks(report) == {}
    assert report.results[result] == 3
    assert report.results[Result.WAITLIST] == 2
    assert sold_out_count(report) == 4
    assert sum(tally.requests for tally in report.traffic.values()) == len(shop.requests)
    # Only paid orders have a separate page for the buyer's details.
    assert (Step.DETAILS in report.traffic) is (payment is not Payment.FREE)
    console = Console(file=io.StringIO(), width=80)
    print_tables(report, console)
    assert "all saw their result after" in console.file.getvalue()
    assert json.loads(json.dumps(as_json(report)))["browsers"]["results"]["waitlist"]["count"] == 2
    assert "never" not in console.file.getvalue()
    unanswered = [copy.copy(visitor) for visitor in report.visits]
    unanswered[0].seen_ns = 0  # this visitor never saw a result
    print_tables(replace(report, visits=unanswered), console)
    assert re.search(r"all saw their result after +never", console.file.getvalue())


@pytest.mark.quick
async def test_times_count_from_the_arrival_until_the_page_appears(monkeypatch):
    """The order's page appears before its script is loaded."""
    load_files = Browser.load_assets
    requested_ns = {}

    async def record(browser, step, addresses):
        requested_ns.setdefault(step, time.monotonic_ns())
        await load_files(browser, step, addresses)

    monkeypatch.setattr(Browser, "load_assets", record)
    async with served_shop() as shop:
        report = await shop.browse(1)
    (visitor,) = report.visits
    # The server's decision arrives, the visitor sees the order's page, and then that page's assets load.
    assert visitor.decided_ns <= visitor.seen_ns <= requested_ns[Step.OWN_FILES]
    assert report.orders.figures.registering_s == pytest.approx(
        (visitor.decided_ns - visitor.arrived_ns) / 1e9
    )


async def test_visitors_spread_over_events_ticket_types_and_time():
    async with served_shop() as shop:
        report = await shop.browse(
            16, events=2, over_s=0.2, pools=2, capacity=10, mix=Mix(), payment=Payment.DOOR
        )
    assert failed_checks(report) == {}
    assert len(as_json(report)["browsers"]["events"]) == 2
    assert max(len(visitor.ordered_ticket_types) for visitor in report.visits) > 1
    assert {ticket_type for visitor in report.visits for ticket_type in visitor.ordered_ticket_types} == {
        "standard",
        "student",
    }
    assert len({visitor.arrived_ns for visitor in report.visits}) == 16


async def test_required_questions_are_answered():
    few_choices = {"l": "Left", "r": "Right"}
    many_choices = {key: key.upper() for key in "abcdefgh"}
    questions = [
        {"key": "diet", "kind": "text", "label": "Diet", "required": True},
        {"key": "size", "kind": "choice", "label": "Size", "required": True, "choices": many_choices},
        {"key": "side", "kind": "choice", "label": "Side", "required": True, "choices": few_choices},
        {"key": "rules", "kind": "boolean", "label": "Rules", "required": True},
    ]  # fmt: skip
    async with served_shop() as shop:
        report = await shop.browse(
            2, await shop.platform.open_event(**FREE_EVENT, form={"questions": questions})
        )
    assert (failed_checks(report), report.results) == ({}, {Result.TICKET: 2})


async def test_visitors_use_distinct_networks_cache_assets_and_reload_conditionally():
    """Each of four visitors fetches every asset once, and reloads the sold-out page twice."""
    async with served_shop() as shop:
        report = await shop.browse(4, capacity=0, reloads=1.0)
    assert (failed_checks(report), report.results) == ({}, {Result.SOLD_OUT: 4})
    networks = [
        request.headers.get("x-forwarded-for", request.address).rpartition(".")[0]
        for request in shop.requests
    ]
    assert len(set(networks)) == 4
    assert set(
        Counter(request.path for request in shop.requests if request.path.startswith("/assets/")).values()
    ) == {4}
    assert (
        sum("if-none-match" in request.headers for request in shop.requests)
        == report.traffic[Step.RELOAD].requests
        == 8
    )


async def test_browsers_go_through_the_proxy_and_the_organizer_does_not():
    has_authorization = set()
    async with served_shop() as shop:

        async def proxy(scope, receive, send):
            has_authorization.add(b"authorization" in dict(scope["headers"]))
            await shop(scope, receive, send)

        async with served_app(proxy) as url:
            report = await shop.browse(2, proxy=url)
    assert (failed_checks(report), has_authorization) == ({}, {False})


@pytest.mark.parametrize("reloads", [0.0, 1.0])
async def test_queued_visitors_poll_availability_and_resume_after_a_reload(monkeypatch, reloads):
    monkeypatch.setattr(visit, "_FAST_POLL_S", 0.01)
    monkeypatch.setattr(visit.Visitor, "_backoff_s", lambda _, seconds, errors: seconds)
    async with served_shop(fast_settings(queue_shown_after_s=0.01, stream_coalesce_s=0.01)) as shop:
        event = await shop.platform.open_event(**FREE_EVENT)
        await shop.platform.stop_processing()
        browsing = asyncio.create_task(shop.browse(4, event, reloads=reloads))
        await until(lambda: any(request.path == f"/seats/{event}" for request in shop.requests))
        await until(lambda: sum(request.path.endswith("/stream") for request in shop.requests) == 4 * reloads)
        await shop.platform.start_processing()
        report = await browsing
    assert (failed_checks(report), report.results) == ({}, {Result.TICKET: 3, Result.TOO_LATE: 1})


async def test_queued_visitor_who_reloads_a_sold_out_page_still_gets_the_decision():
    async with served_shop(fast_settings(queue_shown_after_s=0.01, stream_coalesce_s=0.01)) as shop:
        event, full_event = [
            await shop.platform.open_event(**FREE_EVENT, pools=[{"key": "main", "capacity": seats}])
            for seats in (1, 0)
        ]
        sold_out_page = (await shop.platform.public.get(f"/e/{full_event}")).content
        page_loads = Counter()

        def sold_out_after_order(request):
            visitor = request.headers.get("x-forwarded-for", request.address)
            page_loads[visitor] += request.path.startswith("/e/")
            return (
                (200, sold_out_page) if request.path.startswith("/e/") and page_loads[visitor] > 2 else None
            )

        shop.intercept = sold_out_after_order
        await shop.platform.stop_processing()
        browsing = asyncio.create_task(shop.browse(2, event, reloads=1.0))
        await until(lambda: sum(request.path.startswith("/d/") for request in shop.requests) >= 2)
        await shop.platform.start_processing()
        report = await browsing
    assert (failed_checks(report), report.results) == ({}, {Result.TICKET: 1, Result.TOO_LATE: 1})


async def test_busy_page_is_reloaded_until_it_succeeds():
    async with served_shop() as shop:
        busy = iter([(503, b"Busy", (b"refresh", b"0"))] * 2)
        shop.intercept = lambda request: next(busy, None)
        report = await shop.browse(1)
    assert failed_checks(report) == {}
    assert report.results == {Result.TICKET: 1}
    assert report.traffic[Step.BUSY].requests == 2


async def test_order_is_retried_with_the_same_idempotency_key_after_502(no_pauses):
    async with served_shop() as shop:
        failures = iter([(502, b"Bad gateway")] * 2)
        shop.intercept = lambda request: next(failures, None) if request.method == "POST" else None
        report = await shop.browse(1)
    assert (failed_checks(report), report.results) == ({}, {Result.TICKET: 1})
    assert list(
        Counter(
            request.headers["idempotency-key"]
            for request in shop.requests
            if request.body or request.method == "POST"
        ).values()
    ) == [3]


@pytest.mark.parametrize(
    ("path", "message"),
    [("/e/", "event page: 503"), ("/assets/kit.css", "kit.css: 503"), ("/r/r1", "own page: 503")],
)
async def test_an_error_page_fails_the_run(path, message):
    async with served_shop() as shop:
        shop.intercept = lambda request: (503, b"") if request.path.startswith(path) else None
        report = await shop.browse(2)
    assert str(report.verdict) == "VERDICT FAIL: error pages (2)"
    assert message in failed_checks(report)["error pages"]


@pytest.mark.usefixtures("idle_time")
async def test_unresponsive_server_is_reported_as_unanswered_after_the_timeout():

    async def silent(scope, receive, send):
        while (await receive())["type"] != "http.disconnect":
            pass

    async with served_shop() as shop, served_app(silent) as url:
        report = await shop.browse(2, proxy=url, timeout_s=1.5, patience_s=60)
    assert failed_checks(report) == {"unanswered": "no answer in 1.5 s (x2)"}


@pytest.mark.parametrize(
    ("old", "new", "check", "message"),
    [
        (b"<article", b'<ul class="stubs"></ul><article', "untrue", "but the ledger has waitlisted"),
        (b"@example.", b"@other.", "error pages", "somebody else's order"),
    ],
)  # fmt: skip
async def test_order_page_with_wrong_status_or_person_fails_the_run(old, new, check, message):
    async with served_shop() as shop:
        shop.rewrite_body = lambda body: body.replace(old, new)
        report = await shop.browse(2, capacity=1, waitlist=1)
    assert message in failed_checks(report)[check]


async def test_sold_out_with_free_seats_fails_the_run():
    """The server returns another event's page, as a faulty cache might."""
    async with served_shop() as shop:
        full_event = await shop.platform.open_event(**FREE_EVENT, pools=[{"key": "main", "capacity": 0}])
        page = (await shop.platform.public.get(f"/e/{full_event}")).content
        shop.intercept = lambda request: (200, page) if request.path.startswith("/e/") else None
        report = await shop.browse(2)
    assert failed_checks(report) == {"untrue": "the page said “sold out” while there was room (x2)"}


async def test_people_beyond_the_open_file_limit_wait_for_a_connection(monkeypatch):
    """After the reserve for other files, a limit of 166 leaves connections for two visitors."""
    monkeypatch.setattr(crowd, "raise_file_limit", lambda: 166)
    async with served_shop() as shop:
        report = await shop.browse(5)
    assert str(report.verdict) == "VERDICT PASS (reduced: 2 at a time, open-file limit)"
    assert report.results.total() == 5


async def test_online_payments_need_test_mode():
    """A load test never touches an organizer's account, and never reaches a real provider."""
    async with served_shop() as shop:
        with pytest.raises(ClientError, match="test mode"):
            await shop.browse(1, payment=Payment.ONLINE)


@pytest.mark.parametrize(
    "invalid_option", [{"events": 0}, {"reloads": 1.5}, {"over_s": float("nan")}, {"typing_s": float("inf")}]
)
def test_invalid_option_raises_an_error_that_names_it(invalid_option):
    with pytest.raises(ValueError, match=f"^{next(iter(invalid_option))} is"):
        BrowserOptions(load=LoadOptions(url=""), **invalid_option)


async def test_load_test_event_is_unlisted_and_other_settings_are_kept():
    async with served_shop() as shop:
        await shop.platform.open_event()
        await shop.platform.organizer.put("/v1/website", json={"sites": ["https://example.org"]})
        await shop.browse(1)
        website = (await shop.platform.organizer.get("/v1/website")).json()
        assert (website["sites"], len(website["unlisted"])) == (["https://example.org"], 1)
        assert "A load test" not in (await shop.platform.public.get("/e/acme")).text
