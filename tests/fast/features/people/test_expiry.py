"""Tests the expiry of names. Events take place in March 2031, and names expire after six months."""

import asyncio
from unittest.mock import patch

import pytest

from tests.support.console.browsing import running_console
from tests.support.invitations import InvitingOrganizer
from tests.support.name_expiry import (
    MARCH,
    count_names,
    expiry_setting,
    let_names_expire,
    pass_days,
    run_batch,
    shift_clocks,
    skip_to,
)
from tests.support.outages import in_simulated_time
from tests.support.payments.restores import EVENT, restorable_shop
from tests.support.people import events_with_erasure, interrupted_erasure, ticket_for
from tests.support.platform import FastPollingLog, order_body, running_platform
from tests.support.series.bookings import FREE
from tests.support.series.date_changes import create_rebookable_series
from tests.support.series.passes import OFFER, buy_pass, create_pass_sale, post_as_holder
from tests.support.series.priced_series import PRICED, accepted, as_staff, paid_order
from tests.support.site.order_page import main_text
from tests.support.tasks.causes import starting_in
from veltrix.adapters.memory import MemoryLedger
from veltrix.adapters.system import SystemClock
from veltrix.domain import limits
from veltrix.features.people.erasure import OrganizationErasure
from veltrix.features.people.expiry_survey import ExpirySurvey
from veltrix.features.privacy.export_schemas import PersonRecord
from veltrix.features.privacy.person_records import PersonRecords
from veltrix.formats.encoding import encryption

pytestmark = pytest.mark.usefixtures("nothing_is_cached")
NEWS = {"questions": [{"key": "news", "label": "News", "kind": "permission"}]}
DECEMBER = {"starts_at": "2031-12-01T19:00", "ends_at": "2031-12-01T21:00"}


async def register(platform, event, name, **fields):
    return accepted(await platform.register(event, order_body(name) | fields))


async def names(platform, event):
    """Return the contacts and attendees who can still be read."""
    orders = accepted(await platform.organizer.get(f"/v1/events/{event}/registrations"))["items"]
    people = [order["contact"] for order in orders]
    people += [ticket["attendee"] for order in orders for ticket in order["seats"]]
    return {person["name"] for person in people if person and person["name"]}


async def open_event(platform, **changes):
    return await platform.open_event(**MARCH | FREE | {"pools": [{"key": "main", "capacity": 20}]} | changes)


async def test_names_are_counted_then_announced_and_erased_after_14_days():
    async with running_platform() as platform:
        old, later = await open_event(platform, form=NEWS), await open_event(platform, **DECEMBER)
        guest = {"category": "std", "attendee": {"name": "Gus", "email": "gus@example.org"}}
        await register(platform, old, "Ada", seats=[guest])
        await register(platform, old, "Ada")
        await register(platform, old, "Nell", answers={"news": True})
        await register(platform, old, "Rex")
        await register(platform, later, "Rex")
        walk_in = order_body("Walt") | {"contact": {"name": "Walt", "email": ""}, "mail": False}
        accepted(await platform.organizer.post(f"/v1/events/{old}/registrations", json=walk_in))
        await skip_to(platform, "2031-09-17")
        assert await count_names(platform) == {"expired": 0, "spared": 0}
        await skip_to(platform, "2031-09-20")
        assert await count_names(platform) == {"expired": 3, "spared": 2}
        assert await expiry_setting(platform) == {
            "months": None,
            "announced": 0,
            "erases_at": None,
            "last_batch": None,
        }

        await let_names_expire(platform)
        setting = await expiry_setting(platform)
        assert (setting["announced"], setting["erases_at"][:10]) == (3, "2031-10-04")
        await pass_days(13)
        assert await names(platform, old) == {"Ada", "Gus", "Nell", "Rex", "Walt"}
        await pass_days(1)
        assert await names(platform, old) == {"Nell", "Rex"}
        assert (await expiry_setting(platform))["announced"] == 0


async def test_a_later_batch_takes_those_no_longer_spared_without_reading_old_events():
    async with running_platform() as platform:
        old, later = await open_event(platform, form=NEWS), await open_event(platform, **DECEMBER)
        nell = await register(platform, old, "Nell", answers={"news": True})
        await register(platform, old, "Nora", answers={"news": True})
        for event in old, later:
            await register(platform, event, "Rex")
        await skip_to(platform, "2031-10-01")
        await run_batch(platform)
        path = f"/v1/registrations/{nell['registration']['id']}"
        accepted(await platform.organizer.patch(path, json={"answers": {"news": False}}))
        with patch.object(
            ExpirySurvey, "add_event", autospec=True, side_effect=ExpirySurvey.add_event
        ) as read:
            await skip_to(platform, "2032-07-01")
            assert (await expiry_setting(platform))["announced"] == 2
            await pass_days(14)
        assert [call.args[1].id for call in read.call_args_list] == [later]
        assert (await names(platform, old), await names(platform, later)) == ({"Nora"}, set())


async def test_a_person_who_orders_after_the_announcement_is_spared():
    async with running_platform() as platform:
        old, later = await open_event(platform), await open_event(platform, **DECEMBER)
        for name in "Ada", "Bo":
            await register(platform, old, name)
        await skip_to(platform, "2031-10-01")
        await let_names_expire(platform)
        await register(platform, later, "Ada")
        await pass_days(14)
        assert await names(platform, old) == {"Ada"}


async def test_an_invitation_to_a_coming_event_spares_a_person():
    async with running_platform() as platform:
        old, later = await open_event(platform), await open_event(platform, **DECEMBER)
        await register(platform, old, "Ada")
        await InvitingOrganizer(platform, later).start_inviting("ada@example.org")
        await skip_to(platform, "2031-10-01")
        assert await count_names(platform) == {"expired": 0, "spared": 1}


@pytest.mark.parametrize("months", [None, 24])
async def test_changing_the_setting_withdraws_the_announced_batch(months):
    async with running_platform() as platform:
        old = await open_event(platform)
        await register(platform, old, "Ada")
        await skip_to(platform, "2031-10-01")
        await let_names_expire(platform)
        await let_names_expire(platform, months)
        await pass_days(15)
        assert await names(platform, old) == {"Ada"}


@in_simulated_time
async def test_a_restore_announces_the_batch_again():
    async with restorable_shop() as shop:
        shop.event = await shop.platform.open_event(**EVENT, **starting_in(shop, days=2))
        await shop.buy("Ada")
        await shop.skip_days(200)
        await let_names_expire(shop.platform)
        backup = await shop.back_up()
        await let_names_expire(shop.platform, None)
        await shop.skip_days(15)
        await shop.restore(backup)
        await shop.start()
        await shop.skip_days(13)
        assert await names(shop.platform, shop.event) == {"Ada"}
        assert "names_expiring" in await shop.tasks()
        await shop.skip_days(2)
        assert await names(shop.platform, shop.event) == set()


async def test_the_cost_of_a_batch_grows_no_faster_than_its_event():
    async with running_platform() as platform:
        small, large = await open_event(platform), await open_event(platform, **DECEMBER)
        for event, prefix, order_count in (small, "s", 3), (large, "l", 12):
            for number in range(order_count):
                attendee = {"name": "Gus", "email": f"{prefix}{number}@guests.example.org"}
                seats = [{"category": "std", "attendee": attendee}]
                await register(platform, event, f"Ada{prefix}{number}", seats=seats)
        await let_names_expire(platform)
        decryptions = []
        for event, day in (small, "2031-10-01"), (large, "2032-07-01"):
            await skip_to(platform, day)
            with patch.object(encryption, "decrypt_content", wraps=encryption.decrypt_content) as decrypt:
                await pass_days(14)
                await asyncio.sleep(30)
            assert await names(platform, event) == set()
            decryptions.append(decrypt.call_count)
        assert 0 < decryptions[1] <= 4.4 * decryptions[0]


async def test_a_batch_erases_an_attendee_whom_a_spared_buyer_named_later():
    async with running_platform() as platform:
        old = await open_event(platform, form=NEWS)
        await register(platform, old, "Ada")
        await register(platform, old, "Gus")
        nell = (await register(platform, old, "Nell", answers={"news": True}))["registration"]
        ticket = {
            "number": nell["seats"][0]["number"],
            "attendee": {"name": "Gus", "email": "GUS@example.org"},
        }
        accepted(await platform.organizer.patch(f"/v1/registrations/{nell['id']}", json={"seats": [ticket]}))
        await skip_to(platform, "2031-10-01")
        await run_batch(platform)
        assert await names(platform, old) == {"Nell"}


async def test_an_order_that_arrives_after_the_last_check_is_not_erased():
    async with running_platform() as platform:
        old, later = await open_event(platform), await open_event(platform, **DECEMBER)
        await register(platform, old, "Ada")
        await skip_to(platform, "2031-10-01")
        erase = OrganizationErasure.erase

        async def order_and_erase(*arguments):
            await register(platform, later, "Ada")
            await erase(*arguments)

        with patch.object(OrganizationErasure, "erase", order_and_erase):
            await run_batch(platform)
        assert (await names(platform, old), await names(platform, later)) == (set(), {"Ada"})


async def test_a_waiting_order_spares_its_buyer_until_it_is_cancelled():
    """An order for a pass can wait for longer than the pass would have been valid."""
    async with running_platform() as platform:
        _, sale = await create_pass_sale(platform, offer=OFFER | {"months": 1})
        path = f"/v1/events/{sale}"
        event = accepted(await platform.organizer.get(path))
        limit = {"pools": [{"key": event["pools"][0]["key"], "capacity": 1}], "waitlist": {"size": 5}}
        accepted(await platform.organizer.patch(path, json=limit))
        await buy_pass(platform, sale)
        body = order_body("Wim", ticket_type=event["categories"][0]["key"])
        waiting = accepted(await platform.register(sale, body))
        assert waiting["registration"]["status"] == "waitlisted"
        await pass_days(250)
        assert await count_names(platform) == {"expired": 1, "spared": 1}
        accepted(await post_as_holder(platform, waiting["link"], "cancel"))
        await pass_days(250)
        assert await count_names(platform) == {"expired": 2, "spared": 0}


async def test_a_waitlist_spares_people_only_while_its_event_can_take_place():
    async with running_platform() as platform:
        settings = {"pools": [{"key": "main", "capacity": 1}], "waitlist": {"size": 5}}
        old, later = (
            await open_event(platform, **settings),
            await open_event(platform, **settings, **DECEMBER),
        )
        for event, name in (old, "Ada"), (old, "Wim"), (later, "Bo"):
            await register(platform, event, name)
        assert (await register(platform, later, "Ada"))["registration"]["status"] == "waitlisted"
        await skip_to(platform, "2031-10-01")
        await run_batch(platform)
        assert await names(platform, old) == {"Ada"}


@pytest.mark.extended
async def test_money_owed_either_way_and_a_postponed_event_spare_a_person():
    async with running_platform() as platform:
        old = await platform.open_event(**MARCH | PRICED | {"payment": {"at_door": True}})
        postponed = await open_event(platform)
        await paid_order(platform, old, "Paul")
        await register(platform, old, "Dora")
        accepted(await post_as_holder(platform, await paid_order(platform, old, "Rita"), "cancel"))
        await register(platform, postponed, "Pia")
        accepted(await platform.organizer.post(f"/v1/events/{postponed}/postpone", json={"notify": False}))
        await skip_to(platform, "2031-10-01")
        await run_batch(platform)
        assert (await names(platform, old), await names(platform, postponed)) == ({"Dora", "Rita"}, {"Pia"})


@pytest.mark.extended
@in_simulated_time
async def test_an_open_dispute_spares_the_buyer():
    async with restorable_shop() as shop:
        shop.event = await shop.platform.open_event(**EVENT, **starting_in(shop, days=2))
        ada, _ = await shop.buy("Ada"), await shop.buy("Bo")
        shop.double.dispute(ada.page)
        await shop.settle()
        await shop.skip_days(200)
        await let_names_expire(shop.platform)
        await shop.skip_days(15)
        assert await names(shop.platform, shop.event) == {"Ada"}


@pytest.mark.extended
@pytest.mark.parametrize(("months", "expected"), [(60, {"Ada"}), (12, set())])
async def test_a_pass_spares_its_holder_while_it_is_valid(months, expected):
    async with running_platform() as platform:
        _, sale = await create_pass_sale(platform, offer=OFFER | {"months": months})
        await buy_pass(platform, sale)
        await skip_to(platform, "2031-12-01")
        await run_batch(platform)
        assert await names(platform, sale) == expected


@pytest.mark.parametrize(("last_day", "expected"), [(None, 0), ("2031-09-01", 0), ("2030-01-01", 1)])
async def test_a_record_spares_its_person_until_as_long_after_its_end(last_day, expected):
    record = PersonRecord("membership", "1", "Club", "Ada", "2027-01-01T00:00:00Z", last_day)
    async with running_platform() as platform:
        await register(platform, await open_event(platform), "Ada")
        await skip_to(platform, "2031-10-01")
        with patch.object(PersonRecords, "of_person", return_value=[record]):
            assert (await count_names(platform))["expired"] == expected


class WrongClock(SystemClock):
    ahead_ms = 0

    def now_ms(self):
        return super().now_ms() + self.ahead_ms


async def test_a_clock_that_is_years_ahead_of_the_logs_erases_nobody():
    clock = WrongClock()
    stores = {"log": FastPollingLog(1, clock=SystemClock()), "ledger": MemoryLedger(clock=SystemClock())}
    async with running_platform(clock=clock, **stores) as platform:
        old = await open_event(platform)
        await register(platform, old, "Ada")
        await let_names_expire(platform)
        for years in 10, 11:
            clock.ahead_ms = years * 365 * limits.DAY_MS
            await pass_days(0)
            assert (await expiry_setting(platform))["announced"] == 0
        assert await names(platform, old) == {"Ada"}


async def test_a_survey_under_a_wrong_clock_is_repeated_once_the_clock_is_corrected():
    async with running_platform() as platform:
        old = await open_event(platform)
        await register(platform, old, "Ada")
        await skip_to(platform, "2031-04-01")
        await let_names_expire(platform)
        await shift_clocks(365)
        assert (await expiry_setting(platform))["announced"] == 1
        await shift_clocks(-365)
        await pass_days(0)
        assert (await expiry_setting(platform))["announced"] == 0
        await pass_days(15)
        assert await names(platform, old) == {"Ada"}


async def test_a_jump_of_all_clocks_does_not_shorten_the_notice():
    async with running_platform() as platform:
        old = await open_event(platform)
        await register(platform, old, "Ada")
        await skip_to(platform, "2031-10-01")
        await let_names_expire(platform)
        await pass_days(4)
        await shift_clocks(20)
        assert (await expiry_setting(platform))["erases_at"][:10] == "2031-11-04"
        await pass_days(9)
        assert await names(platform, old) == {"Ada"}
        await pass_days(1)
        assert await names(platform, old) == set()


@pytest.mark.parametrize("failing_erasure", [1, 2, 3])
async def test_an_interrupted_batch_erases_the_person_from_the_remaining_events(failing_erasure):
    async with running_platform() as platform:
        events = [await open_event(platform, form=NEWS) for _ in range(3)]
        for event in events:
            seats = [ticket_for("Gus", "gus@example.org")]
            await register(platform, event, "Nell", answers={"news": True}, seats=seats)
        await skip_to(platform, "2031-10-01")
        with interrupted_erasure(failing_erasure):
            await run_batch(platform)
            await asyncio.sleep(120)
        assert await events_with_erasure(platform, events) == set(events)
        assert (await expiry_setting(platform))["announced"] == 0


async def test_a_buyer_without_an_address_stays_until_the_date_to_which_they_changed_has_expired():
    async with running_platform() as platform:
        _, events = await create_rebookable_series(platform)
        body = order_body() | {"contact": {"name": "Walt", "email": ""}, "mail": False}
        order = accepted(await platform.organizer.post(f"/v1/events/{events[0]}/registrations", json=body))
        accepted(await as_staff(platform, order["link"], "other-dates", event=events[-1]))
        await skip_to(platform, "2031-09-20")
        await run_batch(platform)
        assert await names(platform, events[0]) == await names(platform, events[-1]) == {"Walt"}
        await skip_to(platform, "2031-12-01")
        await pass_days(14)
        assert await names(platform, events[0]) == await names(platform, events[-1]) == set()


async def test_the_console_counts_before_it_turns_the_expiry_on():
    async with running_console() as (platform, _, sign_in):
        await register(platform, await open_event(platform), "Ada")
        await skip_to(platform, "2031-10-01")
        browser = await sign_in()
        assert "a membership" in await browser.open("/console/name-expiry")
        await browser.send({"months": "6"}, "/console/name-expiry")
        await asyncio.sleep(5)
        assert "1 person would be erased" in await browser.open(browser.page.url.path)
        assert (await expiry_setting(platform))["months"] is None
        assert "6 months after" in await browser.send({})
        await asyncio.sleep(5)
        assert "1 person will be erased on 15 October" in main_text(
            await browser.open("/console/name-expiry")
        )
        await browser.send({}, "/console/name-expiry/stop")
        assert (await expiry_setting(platform))["months"] is None


async def test_the_task_lists_the_announced_people_and_the_setting_remembers_the_last_batch():
    async with running_console() as (platform, _, sign_in):
        old = await open_event(platform, form=NEWS)
        guest = {"category": "std", "attendee": {"name": "Gus", "email": "gus@example.org"}}
        await register(platform, old, "Ada", seats=[guest])
        await register(platform, old, "Bo")
        await register(platform, old, "Nell", answers={"news": True})
        await skip_to(platform, "2031-10-01")
        await let_names_expire(platform)
        path = "/v1/name-expiry/people"
        first = accepted(await platform.organizer.get(path, params={"limit": 2}))
        second = accepted(await platform.organizer.get(path, params={"cursor": first["next_cursor"]}))
        assert [person["name"] for person in first["items"] + second["items"]] == ["Ada", "Gus", "Bo"]
        assert second["next_cursor"] is None

        accepted(await platform.organizer.post("/v1/people/erasures", json={"email": "bo@example.org"}))
        await asyncio.sleep(5)
        browser = await sign_in()
        assert 'href="/console/name-expiry/people"' in await browser.open("/console")
        page = await browser.open("/console/name-expiry/people")
        assert "gus@example.org" in page and "bo@" not in page and "Nell" not in page

        await pass_days(14)
        assert accepted(await platform.organizer.get(path))["items"] == []
        await pass_days(17)  # the next survey
        await let_names_expire(platform, months=7)
        page = main_text(await (await sign_in()).open("/console/name-expiry"))
        assert "The last batch erased 2 people on 15 October" in page
