"""Deadlines of bank transfers: payment is due before the event starts, and an overdue reservation is kept for
a grace period or until a bank statement covers its deadline.

Simulated time starts on 4 March 2031.
"""

import pytest

from tests.support.house import EVENT, notices_of, person
from tests.support.outages import in_simulated_time
from tests.support.payments.questions import Treasurer, statement
from tests.support.payments.restores import a_restored_shop
from tests.support.payments.transfers import TERMS, paid_by_transfer
from tests.support.tasks.causes import starting_in
from tests.support.tasks.stage import let_review, listed, member

DAY = 24 * 60
CALENDAR = TERMS | {"transfers_in_time": True, "transfer_grace_days": 7}


async def _read(shop, order):
    return (await shop.get(f"/v1/registrations/{order['id']}"))["registration"]


def _payment(order, day="2031-03-06", amount="25.00"):
    return f"{day},{amount},Ada,,{order['payment']['reference']}"


@pytest.mark.parametrize(
    ("hours", "settings", "is_offered"), [(71, CALENDAR, False), (73, CALENDAR, True), (1, TERMS, True)]
)
@in_simulated_time
async def test_a_transfer_is_offered_while_it_can_arrive(hours, settings, is_offered):
    """The limit applies neither to organizers nor to events without `transfers_in_time`."""
    async with a_restored_shop() as shop:
        event = await shop.house.open_event(**settings, **starting_in(shop, hours=hours))
        page = await shop.house.public.get(f"/e/{event}?n.std=1&step=details")
        assert ('value="transfer"' in page.text) is is_offered
        body = person(payment="transfer")
        assert (await shop.house.register(event, body)).is_success is is_offered
        assert (await shop.house.organizer.post(f"/v1/events/{event}/registrations", json=body)).is_success


@pytest.mark.parametrize(
    ("days", "due", "ends"), [(5, "03-08T10:00", "03-09T09:00"), (40, "03-14T10:0", "03-21T10:0")]
)
@in_simulated_time
async def test_the_grace_period_ends_after_a_week_or_before_the_start(days, due, ends):
    async with a_restored_shop() as shop:
        start = {"time_zone": "UTC", "starts_at": starting_in(shop, days=days)["starts_at"][:11] + "10:00"}
        order = await paid_by_transfer(shop.house, await shop.house.open_event(**CALENDAR, **start), "Ada")
        assert due in order["hold_deadline"]
        notices = await notices_of(shop.house)
        await let_review(min(days - 1, 10) * DAY + 10)
        overdue = await _read(shop, order)
        assert overdue["overdue_since"] == order["hold_deadline"] and ends in overdue["hold_deadline"]
        assert await notices_of(shop.house) == notices
        await let_review(7 * DAY)
        assert (await _read(shop, order))["status"] == "expired"


@pytest.mark.parametrize(
    ("rows", "status"),
    [
        (["2031-03-14,9.00,Shop,,Rent"], "held"),
        (["2031-03-15,9.00,Shop,,Rent"], "expired"),
        (["2031-03-15,-9.00,Shop,,Rent"], "expired"),
        (["2031-04-15,-9.00,Shop,,Standing order"], "held"),
        (["2031-03-15,9.00,Shop,,Rent", "2031-03-07,2x5,Kim,,Ticket"], "held"),
    ],
)
@in_simulated_time
async def test_a_statement_ends_the_reservations_whose_deadline_it_covers(rows, status):
    async with a_restored_shop(**CALENDAR) as shop:
        ada, bob = [await paid_by_transfer(shop.house, shop.event, name) for name in ("Ada", "Bob")]
        await let_review(12 * DAY)
        treasurer, file = Treasurer(shop.house), statement(_payment(ada), *rows)
        preview = await treasurer.send(file, "?dry_run=true")
        assert preview["summary"].get("released", 0) == (status == "expired")
        assert (await listed(shop, "transfers_overdue"))[0]["count"] == 2
        await treasurer.send(file)
        assert [(await _read(shop, order))["status"] for order in (ada, bob)] == ["confirmed", status]


@in_simulated_time
async def test_a_statement_of_another_account_and_an_extension_keep_the_reservation():
    """Neither bank statement covers the reservation's current deadline on its account."""
    async with a_restored_shop(**CALENDAR) as shop:
        other = {"transfer": {"account_holder": "Acme", "iban": "GB82WEST12345698765432"}}
        bob = await paid_by_transfer(shop.house, await shop.house.open_event(payment=other), "Bob")
        ada = await paid_by_transfer(shop.house, shop.event, "Ada")
        await let_review(12 * DAY)
        await Treasurer(shop.house).send(statement(_payment(bob, "2031-03-15")))
        await shop.post(f"/v1/registrations/{ada['id']}/extend", ttl_s=3600)
        await Treasurer(shop.house, shop.event).send(statement("2031-03-15,9.00,Shop,,Rent"))
        assert (await _read(shop, ada))["status"] == "held"


@pytest.mark.parametrize("is_taken", [False, True])
@in_simulated_time
async def test_money_after_a_release_gets_a_free_seat_or_becomes_a_task(is_taken):
    async with a_restored_shop(**CALENDAR, pools=[{"key": "main", "capacity": 1}]) as shop:
        created = (await shop.house.register(shop.event, person(payment="transfer"))).json()
        ada = created["registration"]
        await let_review(11 * DAY)
        page = (await shop.house.public.get(f"/r/{created['link']}")).text
        assert "overdue" in page and "21 March" not in page and "IBAN" in page
        owner, path = await member(shop), f"/console/events/{shop.event}/people?pending=transfer"
        assert "Release overdue" in await owner.open(path)
        await owner.send({"action": "release_overdue"}, path)
        await owner.send({"action": "begin"})
        await shop.settle()
        assert (await _read(shop, ada))["status"] == "expired"
        if is_taken:
            await paid_by_transfer(shop.house, shop.event, "Bob")
        await Treasurer(shop.house).send(statement(_payment(ada)))
        await let_review()
        assert (await _read(shop, ada))["status"] == ("expired" if is_taken else "confirmed")
        assert len(await listed(shop, "refunds")) == is_taken


@in_simulated_time
async def test_an_addon_has_a_grace_period_of_its_own():
    """Releasing the add-on leaves the ticket valid."""
    meal = {"key": "meal", "title": "Meal", "price": {"amount_minor": 900}, "addon_to": [], "pools": ["main"]}
    async with a_restored_shop(**CALENDAR, categories=[*EVENT["categories"], meal]) as shop:
        ada = await paid_by_transfer(shop.house, shop.event, "Ada")
        await Treasurer(shop.house).send(statement(_payment(ada, "2031-03-04")))
        await shop.post(f"/v1/registrations/{ada['id']}/addons", seat=1, category="meal")
        await let_review(12 * DAY)
        assert "overdue_since" in await _read(shop, ada)
        await Treasurer(shop.house).send(statement("2031-03-15,-9.00,Shop,,Rent"))
        order = await _read(shop, ada)
        assert (order["status"], order["payment"]["due_minor"]) == ("confirmed", 0)


@in_simulated_time
async def test_due_transfer_is_found_behind_many_older_reservations():
    async with a_restored_shop(**TERMS, pools=[{"key": "main", "capacity": 300}]) as shop:
        for number in range(201):
            await paid_by_transfer(shop.house, shop.event, f"Guest{number}")
        change = {"payment": {"transfer": {"days": 1}}}
        assert (await shop.house.organizer.patch(f"/v1/events/{shop.event}", json=change)).is_success
        assert not await listed(shop, "transfers_due")
        await paid_by_transfer(shop.house, shop.event, "Ada")
        await let_review()
        assert await listed(shop, "transfers_due")


@pytest.mark.parametrize(("rules", "settings"), [(12, (True, 7)), (11, (False, 0))])
@in_simulated_time
async def test_console_enables_transfer_deadlines_for_new_events_from_rules_12(rules, settings):
    async with a_restored_shop(rules_version=rules) as shop:
        owner = await member(shop)
        await owner.open("/console/events/new")
        times = {"begins": "2031-06-01T18:00", "ends": "2031-06-01T20:00", "time_zone": "UTC"}
        await owner.send({"title": "Gala", "seats": "20", **times})
        event = await shop.get(owner.page.url.path.replace("/console", "/v1"))
        assert (event["transfers_in_time"], event["transfer_grace_days"]) == settings


@in_simulated_time
async def test_late_course_booking_is_due_before_the_first_day_a_transfer_can_reach():
    """The course began on 5 March, and its next day is too close."""
    days = {"starts_at": "2031-03-05T18:00", "ends_at": "2031-03-05T20:00", "rule": "FREQ=WEEKLY;COUNT=3"}
    times = {"starts_at": days["starts_at"], "ends_at": "2031-03-19T20:00"}
    async with a_restored_shop(**CALENDAR, **times, days=days) as shop:
        await let_review(7 * DAY)
        assert "03-18T17:00" in (await paid_by_transfer(shop.house, shop.event, "Ada"))["hold_deadline"]
        await let_review(6 * DAY)
        assert (await shop.house.register(shop.event, person("Bob", payment="transfer"))).is_client_error
