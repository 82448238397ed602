"""Tests of an event's overview page in the console: figures, tasks that need attention, and the sales chart.

`sign_in` returns the test browser of an organizer. The chart's input is a `Curve`: the tickets sold in each
hour since the epoch, and the event's start time. An earlier event can be drawn `beside` it for comparison.
"""

import asyncio
import re
from types import SimpleNamespace

from tests.support.console.browsing import running_console
from tests.support.platform import EVENT, order_body
from veltrix.domain import limits
from veltrix.features.registrations.summaries import HourTotal
from veltrix.formats.formatting.formatter import Formatter
from veltrix.foundation.jobs.runner import Job
from veltrix.pages.console.common.api import MemberApi
from veltrix.pages.console.event import overview
from veltrix.pages.console.event.sales_chart import HOUR_MS, Curve, chart_of, curve_of
from veltrix.ports.documents import Document

PAID_EVENT = {
    "pools": [{"key": "main", "capacity": 3}],
    "categories": [{"key": "std", "pools": ["main"], "price": {"amount_minor": 1000, "currency": "EUR"}}],
    "payment": {"at_door": True},
}
HOURS_PER_DAY = 24
MIDNIGHT_HOUR = 500_000 * HOURS_PER_DAY
"""An arbitrary midnight in UTC, in hours since the epoch."""


def page_text(text: str) -> str:
    return re.sub(r"\s+", " ", re.sub(r"<[^>]+>", " ", text))


async def test_the_overview_shows_what_was_sold_and_who_has_not_paid():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**PAID_EVENT)
        for name in ("Ada", "Bo"):
            await platform.register(event, order_body(name))
        ada = await sign_in()
        text = page_text(await ada.open(f"/console/events/{event}"))
        for expected in ("Tickets 2 of 3 · 2 since yesterday", "Sales €20 Due €20 2 orders"):
            assert expected in text
        assert "Needs you" not in text
        text = await ada.open(f"/console/events/{event}/people?payment=due")
        assert "Ada" in text and "Bo" in text


async def test_the_overview_does_not_wait_for_a_long_count(monkeypatch):
    """The page shows the seats immediately, and refreshes until the count is complete."""
    counted = asyncio.Event()
    read = MemberApi.read

    async def slow_read(self, response_type, path, **query):
        if path.endswith("/summary"):
            await counted.wait()
        return await read(self, response_type, path, **query)

    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**PAID_EVENT)
        await platform.register(event, order_body("Ada"))
        ada = await sign_in()
        monkeypatch.setattr(MemberApi, "read", slow_read)
        monkeypatch.setattr(overview, "_SUMMARY_TIMEOUT_S", 0.01)
        text = await ada.open(f"/console/events/{event}")
        assert "still being counted" in text and "data-refresh" in text and "of 3" in text
        counted.set()
        monkeypatch.setattr(overview, "_SUMMARY_TIMEOUT_S", 60)
        text = await ada.open(f"/console/events/{event}")
        assert "still being counted" not in text and "<dt>Due</dt>" in text


async def test_overview_flags_owed_refund_missing_account_and_planned_sale():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**PAID_EVENT)
        registration_id = (await platform.register(event, order_body("Ada"))).json()["registration"]["id"]
        paid = {"amount_minor": 1000}
        assert (
            await platform.organizer.post(f"/v1/registrations/{registration_id}/payments", json=paid)
        ).is_success
        assert (
            await platform.organizer.post(f"/v1/registrations/{registration_id}/cancel", json={})
        ).is_success
        ada = await sign_in()
        text = await ada.open(f"/console/events/{event}")
        assert "1 refund to send or decide" in text
        assert f'href="/console/events/{event}/people?payment=refund_owed">Show' in text
        online = await platform.open_event(**PAID_EVENT | {"payment": {"online": {}}})
        await platform.organizer.post(f"/v1/events/{online}/close")
        assert 'href="/console/payment-account">Connect' in await ada.open(f"/console/events/{online}")
        planned = await platform.open_event(windows=[{"opens_at": "2031-01-05T19:00:00Z", "closes_at": None}])
        text = await ada.open(f"/console/events/{planned}")
        assert "The sale starts Sun 5\u00a0Jan 2031, 20:00" in text
        assert ">Opens Sun 5\u00a0Jan 2031" in text


async def test_comparison_event_defaults_to_same_title_and_choice_is_remembered():
    async with running_console() as (platform, _, sign_in):
        events = {}
        for title, year in (("Gala", 2029), ("Party 2030", 2030), ("Party 2031", 2031)):
            times = {"starts_at": f"{year}-06-01T10:00", "ends_at": f"{year}-06-01T18:00"}
            events[title] = await platform.open_event(title=title, **times)
            await platform.register(events[title], order_body("Ada"))
        ada = await sign_in()
        page = f"/console/events/{events['Party 2031']}"
        assert "Party 2030: 0 at this point" in await ada.open(page)
        assert "Gala: 0 at this point" in await ada.open(f"{page}?beside={events['Gala']}")
        assert "Gala: 0 at this point" in await ada.open(page)
        assert "at this point" not in await ada.open(f"{page}?beside=none")
        assert "at this point" not in await ada.open(page)


async def test_the_live_view_has_the_numbers_of_the_api():
    """Only the organizer can read the queue length (`in_line`)."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**PAID_EVENT)
        await platform.register(event, order_body("Ada"))
        text = page_text(await (await sign_in()).open(f"/console/events/{event}/live"))
        assert "Places 1 of 3 Tickets per second – In line 0 Waitlist 0" in text
        assert (await platform.organizer.get(f"/v1/events/{event}/seats")).json()["in_line"] == 0
        assert "in_line" not in (await platform.public.get(f"/v1/events/{event}/seats")).json()


def test_an_hour_with_only_donations_does_not_stretch_the_chart_of_tickets():
    hours = [
        HourTotal(time="1970-01-01T05:00:00Z", registrations=1, tickets=2),
        HourTotal(time="1970-02-01T05:00:00Z", registrations=1, tickets=0),
    ]
    assert curve_of(SimpleNamespace(start=0), hours).hours == {5: 2}


def test_multi_day_chart_has_day_labels_and_line_ends_now():
    """Three tickets are sold after 10 hours, and two after 4 days. The chart is drawn after 5 days."""
    start = MIDNIGHT_HOUR
    curve = Curve({start + 10: 3, start + 4 * HOURS_PER_DAY: 2}, (start + 90 * HOURS_PER_DAY) * HOUR_MS)
    chart = chart_of(curve, None, "UTC", Formatter("en", (start + 5 * HOURS_PER_DAY) * HOUR_MS))
    assert chart.counts == [5, 4, 3, 2, 1, 0]  # the labels of the vertical axis
    assert len(chart.times) == 4
    assert chart.times[0].split("\u00a0")[0] != chart.times[1].split("\u00a0")[0]
    # The SVG is 600 wide for 6 whole days, and 200 high for 5 tickets. The line steps from y=200 (no tickets)
    # to y=80 (three) and y=0 (five), and ends with the current hour.
    hour_px = 600 / (6 * HOURS_PER_DAY)
    assert (
        chart.line == f"M0 200H{10 * hour_px:.1f}V80.0H{4 * HOURS_PER_DAY * hour_px:.1f}V0.0"
        f"H{(5 * HOURS_PER_DAY + 1) * hour_px:.1f}"
    )
    assert chart_of(Curve({}, starts_ms=0), None, "UTC", Formatter("en", now_ms=0)) is None


def test_earlier_event_is_aligned_by_time_before_start():
    """With 29 days to go, the earlier event had sold 4 tickets (`chart.then`). Its line has two steps."""
    start = MIDNIGHT_HOUR
    curve = Curve({start: 10}, (start + 30 * HOURS_PER_DAY) * HOUR_MS)
    earlier = start - 365 * HOURS_PER_DAY
    earlier_curve = Curve(
        {earlier - HOURS_PER_DAY: 4, earlier + 2 * HOURS_PER_DAY: 5}, (earlier + 30 * HOURS_PER_DAY) * HOUR_MS
    )
    chart = chart_of(curve, earlier_curve, "UTC", Formatter("en", (start + HOURS_PER_DAY) * HOUR_MS))
    assert chart.then == 4
    assert chart.counts[0] == 10
    assert chart.beside.count("V") == 2


def test_chart_of_short_sale_has_hour_labels():
    start = MIDNIGHT_HOUR
    chart = chart_of(
        Curve({start + 9: 1}, (start + 90) * HOUR_MS), None, "UTC", Formatter("en", (start + 10) * HOUR_MS)
    )
    assert chart.times == ["09:00", "10:00", "11:00", "12:00"]


async def test_draft_is_deleted_after_confirmation_and_frees_its_slug():
    async with running_console() as (platform, _, sign_in):
        draft = (await platform.organizer.post("/v1/events", json=EVENT)).json()["id"]
        ada = await sign_in()
        page = await ada.open(f"/console/events/{draft}")
        assert "Delete event" in page and "Cancel event" not in page
        text = await ada.send({"action": "delete"})
        assert "Delete the event?" in ada.confirmation
        assert "Its address is free again" in text and ada.page.url.path == "/console"
        assert (await platform.organizer.post("/v1/events", json=EVENT)).status_code == 201


async def test_cancelled_event_can_be_deleted_only_without_registrations():
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        for registration_count in (0, 1):
            event = await platform.open_event(slug=f"event-{registration_count}")
            if registration_count:
                await platform.register(event, order_body("Bo"))
            assert "Delete event" not in await ada.open(f"/console/events/{event}")
            await platform.organizer.post(f"/v1/events/{event}/cancel")
            assert ("Delete event" in await ada.open(f"/console/events/{event}")) is (not registration_count)


async def test_cancelled_event_can_be_archived_and_restored():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        ada = await sign_in()
        page = f"/console/events/{event}"
        assert 'value="archive"' not in await ada.open(page)
        await platform.organizer.post(f"/v1/events/{event}/cancel")
        await ada.open(page)
        assert "Event archived" in await ada.send({"action": "archive"})
        assert event in await ada.open("/console?show=archived")
        assert event not in await ada.open("/console?show=past")
        await ada.open(page)
        assert "Event restored" in await ada.send({"action": "restore"})
        assert event in await ada.open("/console?show=past")


async def test_stalled_jobs_are_flagged_on_their_event_with_link_to_oldest():
    async with running_console() as (platform, _, sign_in):
        event, other = await platform.open_event(**PAID_EVENT), await platform.open_event()
        jobs = platform.service.jobs
        since_ms = platform.clock.now_ms() - 600_000
        await jobs.close()
        job = Job("all-dates", {}, "key_1", [])
        job_ids = [f"job_{number:032d}" for number in (1, 2)]
        for job_id in job_ids:
            await jobs.records.add(jobs.records.new("acme", job_id, job, 1, event=event, due_ms=since_ms))
        ada = await sign_in()
        assert "Delayed" not in await ada.open(f"/console/events/{other}")
        page = await ada.open(f"/console/events/{event}")
        path = f"/console/events/{event}/jobs/{job_ids[0]}"
        assert "Delayed: Pay or cancel several dates (2)" in page_text(page)
        assert f'href="{path}"' in page
        page = await ada.open(path)
        assert "do not enter it again" in page
        assert 'value="stop"' not in page


async def test_refused_payment_webhooks_are_flagged_only_to_their_organizer():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(payment={"online": {}})
        owner = await sign_in()
        now_ms = platform.clock.now_ms()
        for organizer in ("other", "acme"):
            refusal = Document(
                organizer, "refused_webhook", "1", b"", now_ms, due_ms=now_ms, expires_ms=2 * now_ms
            )
            await platform.documents.add([refusal])
            page = await owner.open(f"/console/events/{event}")
            assert ("Check the signing secret" in page) is (organizer == "acme")


async def test_waitlist_figure_counts_people_rather_than_orders():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**PAID_EVENT, waitlist={"size": 9})
        await platform.register(event, order_body("Ada", tickets=3))
        await platform.register(event, order_body("Bo", tickets=2))
        assert "Waitlist 2 in 1 order" in page_text(await (await sign_in()).open(f"/console/events/{event}"))


async def test_early_bird_sales_count_under_their_regular_ticket_type():
    regular = PAID_EVENT["categories"][0] | {"title": "Regular", "after": "early"}
    early = PAID_EVENT["categories"][0] | {
        "key": "early",
        "title": "Early bird",
        "closes_at": "2031-01-01T00:00:00Z",
    }
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**PAID_EVENT | {"categories": [early, regular]})
        await platform.register(event, order_body(ticket_type="early"))
        text = page_text(await (await sign_in()).open(f"/console/events/{event}"))
        assert "Regular €10 1 of 3" in text and "Early bird" not in text


async def test_tickets_that_share_all_seats_have_no_limit_of_their_own():
    """A ticket type's own pool is shown only if it is smaller than the shared pool."""
    async with running_console() as (platform, _, sign_in):
        pools = {"main": 20, "member": 20, "student": 5}
        event = await platform.open_event(
            pools=[{"key": key, "capacity": capacity} for key, capacity in pools.items()],
            categories=[{"key": key, "pools": sorted({"main", key})} for key in pools],
        )
        page = await (await sign_in()).open(f"/console/events/{event}")
        counts = re.findall(r'<div class="sold end">\s*(<b>[^\n]*)', page)
        assert [page_text(count).strip() for count in counts] == ["0", "0", "0 of 5"]


async def test_a_large_events_overview_does_not_wait_for_its_answers(monkeypatch):
    monkeypatch.setattr(limits, "SUMMARY_DECRYPTED_MAX", 0)
    async with running_console() as (platform, _, sign_in):
        question = {
            "key": "diet",
            "label": "Diet",
            "kind": "multiple",
            "choices": {"a": "Vegan", "b": "Fish"},
        }
        event = await platform.open_event(form={"questions": [question]})
        await platform.register(event, order_body("Ada", answers={"diet": ["a"]}))
        owner = await sign_in()
        with monkeypatch.context() as loading:
            loading.setattr(platform.service.foundation.people, "counts", lambda _: asyncio.Event().wait())
            assert "Vegan" not in await owner.open(f"/console/events/{event}")
        monkeypatch.setattr(overview, "_ANSWERS_TIMEOUT_S", 60)
        assert "Vegan" in await owner.open(f"/console/events/{event}")
