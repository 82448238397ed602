"""Tests that passes and their sale outlast moved dates and breaks. The dates end on 22 April 2031."""

import pytest

from tests.support.clock import wall_clock
from tests.support.console.browsing import running_console
from tests.support.platform import new_idempotency_key, notices_of, order_body, running_platform
from tests.support.rescheduling import EventClient, move_clock_to_utc, settle
from tests.support.series.changes import series_mails
from tests.support.series.passes import OFFER, book, buy_pass, create_pass_sale, post_as_holder
from tests.support.series.priced_series import accepted, as_staff
from tests.support.series.series import add_date, date_clients
from tests.support.site.order_page import fetch_page_text

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("nothing_is_cached")]

AUTUMN = "2031-10-07T19:00"


@pytest.fixture(autouse=True)
def _in_march():
    wall_clock.move_to("2031-03-15T10:00")


async def passes_of(platform, series):
    return accepted(await platform.organizer.get(f"/v1/series/{series}/cards"))


async def pass_of(platform, link):
    return accepted(await platform.public.get(f"/v1/registrations/{link}/visits"))


async def unusable_passes(platform):
    tasks = accepted(await platform.organizer.get("/v1/tasks"))["tasks"]
    return sum(task["count"] for task in tasks if task["kind"] == "unusable_passes")


async def take_break(platform, sale):
    await settle()
    await move_clock_to_utc("2031-09-01T10:00")
    assert (await EventClient(platform, sale).call("GET"))["status"] == "ended"


@pytest.mark.parametrize("ends_early", [pytest.param(False, marks=pytest.mark.quick), True])
async def test_a_new_date_puts_the_offers_back_on_sale_with_their_totals(ends_early):
    async with running_platform() as platform:
        series, sale = await create_pass_sale(platform)
        link = await buy_pass(platform, sale)
        before = await passes_of(platform, series)
        for date in await date_clients(platform, series) if ends_early else ():
            await date.call("POST", "/cancel")
        await take_break(platform, sale)
        notices = await notices_of(platform)

        added = await add_date(platform, series, AUTUMN)

        assert await passes_of(platform, series) == before
        assert await notices_of(platform) == notices
        accepted(await book(platform, link, added.id))
        await buy_pass(platform, sale, "Bo")
        await add_date(platform, series, "2031-10-14T19:00")
        assert (await EventClient(platform, sale).call("GET"))["ends_at"] == "2031-10-14T19:00"


@pytest.mark.parametrize("way", ["close", "close and cancel the dates", "end earlier"])
async def test_a_sale_that_the_organizer_has_stopped_waits_for_the_organizer(way):
    async with running_platform() as platform:
        series, sale_id = await create_pass_sale(platform)
        sale = EventClient(platform, sale_id)
        await (
            sale.call("PATCH", ends_at="2031-04-01T00:00")
            if way == "end earlier"
            else sale.call("POST", "/close")
        )
        if way == "close and cancel the dates":
            for date in await date_clients(platform, series):
                await date.call("POST", "/cancel")
            await settle()
        else:
            await take_break(platform, sale.id)
        await add_date(platform, series, AUTUMN)
        assert (await sale.call("GET"))["status"] == "closed"

        await sale.call("POST", "/open")
        await settle()
        await move_clock_to_utc("2031-12-01T10:00")
        await add_date(platform, series, "2032-01-06T19:00")
        assert (await passes_of(platform, series))["open"]


async def test_an_offer_during_the_break_joins_the_earlier_ones():
    async with running_platform() as platform:
        series, sale = await create_pass_sale(platform)
        await take_break(platform, sale)
        shown = accepted(
            await platform.organizer.post(f"/v1/series/{series}/cards", json=OFFER | {"visits": 5})
        )
        assert ([offer["visits"] for offer in shown["offers"]], shown["open"]) == ([3, 5], False)
        await add_date(platform, series, AUTUMN)
        event = await EventClient(platform, sale).call("GET")
        assert (event["status"], event["ends_at"]) == ("open", AUTUMN)


@pytest.mark.parametrize("was_closed", [False, True])
async def test_the_update_reopens_nothing_until_the_next_new_date(was_closed):
    """Under release 1.1.0, a sale of passes ended for a break, and then a date was added in autumn."""
    async with running_platform(
        snapshot="passes/break-closed" if was_closed else "passes/break-open"
    ) as platform:
        await settle()
        series = platform.recorded["series"]
        await move_clock_to_utc("2031-09-02T10:00")
        assert not (await passes_of(platform, series))["open"]
        await add_date(platform, series, "2031-09-30T19:00")
        assert (await passes_of(platform, series))["open"] is not was_closed


@pytest.mark.parametrize(("own_percent", "resumed_percent"), [(19, 7), (5, 5)])
async def test_a_sale_that_ended_before_the_update_resumes_with_todays_settings(own_percent, resumed_percent):
    """A sale with one sold pass ended for a break. Its series then got 7% instead of 19%, and bank transfers.

    Release 1.1.0 recorded these changes as synced, although the ended sale had refused them.
    """
    async with running_platform(snapshot=f"passes/break-vat-{own_percent}") as platform:
        await settle()
        series, sale = platform.recorded["series"], EventClient(platform, platform.recorded["sale"])
        await add_date(platform, series, "2031-10-14T19:00")

        resumed = await sale.call("GET")
        assert (resumed["status"], resumed["categories"][0]["tax_percent"]) == ("open", resumed_percent)
        assert resumed["payment"]["transfer"]["account_holder"] == "Acme"
        assert (await sale.call("GET", "/report"))["tickets"][0]["tax_minor"] == platform.recorded[
            "tax_minor"
        ]


async def test_the_passes_of_a_sale_that_was_replaced_count_again_after_the_update():
    """Under release 1.1.0, a sale with one sold pass ended, and a new offer started another sale."""
    async with running_platform(snapshot="passes/replaced-sale") as platform:
        await settle()
        totals = await passes_of(platform, platform.recorded["series"])
        assert (totals["sold"], totals["left"]) == (1, 3)


async def test_the_console_shows_the_passes_during_the_break():
    async with running_console() as (platform, _, sign_in):
        series, sale = await create_pass_sale(platform)
        await take_break(platform, sale)
        member, dialog = await sign_in(), f"/console/series/{series}/options/passes"
        assert dialog in await member.open(f"/console/series/{series}")
        assert f"/console/events/{sale}/people" in await member.open(dialog)


async def test_a_voucher_can_be_found_and_given_away_during_the_break():
    async with running_platform() as platform:
        _, sale = await create_pass_sale(platform, offer=OFFER | {"visits": 1})
        link = await buy_pass(platform, sale)
        await take_break(platform, sale)
        (await platform.public.post("/v1/tickets", json={"email": "ada@example.org"})).raise_for_status()
        await settle()
        assert link in series_mails(platform)[-1][2]
        assert "is over" not in await fetch_page_text(platform, f"/r/{link}")
        offer = accepted(await post_as_holder(platform, link, "offers", seat=1))["offer"]
        form = order_body("Bo")["contact"] | {"key": new_idempotency_key()}
        assert (await platform.public.post(f"/o/{offer}", data=form)).status_code == 303


async def test_the_sale_does_not_end_at_an_abandoned_last_start():
    async with running_platform() as platform:
        series, sale = await create_pass_sale(platform)
        *_, last = await date_clients(platform, series)
        await last.call("POST", "/postpone", notify=True)
        await settle()
        await move_clock_to_utc("2031-09-01T10:00")
        assert (await passes_of(platform, series))["open"]
        await last.call("POST", "/reschedule", starts_at=AUTUMN)
        await settle()
        assert (await EventClient(platform, sale).call("GET"))["ends_at"] == AUTUMN


async def test_a_pass_does_not_expire_before_an_abandoned_start():
    async with running_platform() as platform:
        series, sale = await create_pass_sale(platform, offer=OFFER | {"months": 1})
        *_, last = await date_clients(platform, series)
        link = await buy_pass(platform, sale, begin=True)
        assert (await book(platform, link, last.id)).json()["type"].endswith(":card_used_up")
        await last.call("POST", "/postpone", notify=True)
        assert (await book(platform, link, last.id)).json()["type"].endswith(":not_open")


@pytest.mark.parametrize(
    ("index", "start", "refund_minor"),
    [(0, None, 3000), (0, "2031-05-20T19:00", 3000), (3, "2031-03-19T19:00", 2000)],
)
async def test_a_visit_is_past_once_its_date_has_begun(index, start, refund_minor):
    async with running_platform() as platform:
        series, sale = await create_pass_sale(platform, pools=[{"key": "main", "capacity": 9}])
        date = (await date_clients(platform, series))[index]
        link = await buy_pass(platform, sale, begin=True)
        accepted(await book(platform, link, date.id))
        await (
            date.call("POST", "/reschedule", starts_at=start)
            if start
            else date.call("POST", "/postpone", notify=True)
        )
        await move_clock_to_utc("2031-03-20T10:00")

        page = (await platform.public.get(f"/r/{link}")).text
        assert ("Past visits" in page) == (refund_minor < 3000)
        assert f'value="{date.id}"' not in page
        assert f"You get €{refund_minor // 100} back" in await fetch_page_text(
            platform, f"/r/{link}/withdraw"
        )
        withdrawn = accepted(await post_as_holder(platform, link, "withdraw"))["registration"]
        assert withdrawn["payment"]["due_minor"] == -refund_minor


@pytest.mark.parametrize(
    ("next_start", "last_day"),
    [("2031-06-10T19:00", "2031-07-01"), (AUTUMN, "2031-10-07"), (None, "2031-07-01")],
)
async def test_a_cancellation_extends_an_expired_pass_or_leaves_a_task(next_start, last_day):
    async with running_platform() as platform:
        series, sale = await create_pass_sale(platform, offer=OFFER | {"months": 1})
        first, *_ = await date_clients(platform, series)
        link = await buy_pass(platform, sale, begin=True)
        accepted(await book(platform, link, first.id))
        await first.call("POST", "/postpone", notify=True)
        added = next_start and await add_date(platform, series, next_start)
        await move_clock_to_utc("2031-06-01T10:00")
        await first.call("POST", "/cancel")
        await settle()

        assert (await pass_of(platform, link))["valid_until"].startswith(f"{last_day}T22:00")
        assert await unusable_passes(platform) == (0 if added else 1)
        if not added:
            added = await add_date(platform, series, AUTUMN)
            assert await unusable_passes(platform) == 1
            accepted(await as_staff(platform, link, "card", valid_until="2031-12-01T00:00:00Z"))
            assert await unusable_passes(platform) == 0
        accepted(await book(platform, link, added.id))


@pytest.mark.parametrize(
    ("new_start", "last_day"), [(None, "2031-07-01"), ("2031-06-10T19:00", "2031-07-10")]
)
async def test_giving_back_a_deferred_date_extends_an_expired_pass(new_start, last_day):
    async with running_platform() as platform:
        series, sale = await create_pass_sale(platform, offer=OFFER | {"months": 1})
        first, *_ = await date_clients(platform, series)
        link = await buy_pass(platform, sale, begin=True)
        visit = accepted(await book(platform, link, first.id))
        await first.call("POST", "/postpone", notify=True)
        added = await add_date(platform, series, "2031-06-17T19:00")
        await move_clock_to_utc("2031-06-01T10:00")
        if new_start:
            await first.call("POST", "/reschedule", starts_at=new_start)
        accepted(await post_as_holder(platform, visit["link"], "cancel"))
        await settle()

        assert (await pass_of(platform, link))["valid_until"].startswith(f"{last_day}T22:00")
        accepted(await book(platform, link, added.id))


async def test_a_cancellation_by_the_holder_does_not_extend_a_pass():
    async with running_platform() as platform:
        series, sale = await create_pass_sale(platform, offer=OFFER | {"months": 1})
        date = (await date_clients(platform, series))[3]
        link = await buy_pass(platform, sale, begin=True)
        before = await pass_of(platform, link)
        visit = accepted(await book(platform, link, date.id))
        await post_as_holder(platform, visit["link"], "cancel")
        await settle()
        assert await pass_of(platform, link) == before


async def test_the_sale_ends_with_a_last_date_that_was_added_at_short_notice():
    async with running_platform() as platform:
        series, sale = await create_pass_sale(platform)
        await take_break(platform, sale)
        await add_date(platform, series, "2031-09-01T12:05")
        assert (await passes_of(platform, series))["open"]
        await move_clock_to_utc("2031-09-01T10:05")
        assert not (await passes_of(platform, series))["open"]
