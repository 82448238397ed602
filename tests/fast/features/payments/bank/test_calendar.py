"""Tests of payment deadlines for bank transfers.

Buyers have 10 days to pay. `transfers_in_time` also makes the payment due before the event starts. An overdue
reservation is kept for `transfer_grace_days`, or until an imported bank statement reaches past its deadline.
Simulated time starts on 4 March 2031, so the usual deadline is 14 March. A task is an item on the organizer's
to-do list.
"""

import pytest

from tests.support.outages import in_simulated_time
from tests.support.payments.questions import StatementImporter, statement
from tests.support.payments.restores import restorable_shop
from tests.support.payments.transfers import TRANSFER_PAYMENT, order_by_transfer
from tests.support.platform import EVENT, notices_of, order_body
from tests.support.tasks.causes import starting_in
from tests.support.tasks.organization import advance_to_task_review, member, tasks_of_kind

pytestmark = pytest.mark.extended

DAY_MINUTES = 24 * 60
DEADLINE_SETTINGS = TRANSFER_PAYMENT | {"transfers_in_time": True, "transfer_grace_days": 7}


async def _reload_order(shop, order):
    return (await shop.get(f"/v1/registrations/{order['id']}"))["registration"]


def _payment_row(order, day="2031-03-06", amount="25.00"):
    return f"{day},{amount},Ada,,{order['payment']['reference']}"


@pytest.mark.parametrize(
    ("hours", "settings", "is_offered"),
    [(71, DEADLINE_SETTINGS, False), (73, DEADLINE_SETTINGS, True), (1, TRANSFER_PAYMENT, True)],
)
@in_simulated_time
async def test_a_transfer_is_offered_while_it_can_arrive(hours, settings, is_offered):
    """Bank transfer is offered until 72 hours before the start.

    The limit applies neither to organizers nor to events without `transfers_in_time`. (`n.std=1` selects one
    standard ticket.)
    """
    async with restorable_shop() as shop:
        event = await shop.platform.open_event(**settings, **starting_in(shop, hours=hours))
        page = await shop.platform.public.get(f"/e/{event}?n.std=1&step=details")
        assert ('value="transfer"' in page.text) is is_offered
        body = order_body(payment="transfer")
        assert (await shop.platform.register(event, body)).is_success is is_offered
        assert (await shop.platform.organizer.post(f"/v1/events/{event}/registrations", json=body)).is_success


@pytest.mark.parametrize(
    ("days", "due", "ends"),
    [
        # The event starts on 9 March at 10:00. Payment is due a day before, and grace ends an hour before.
        (5, "03-08T10:00", "03-09T09:00"),
        # The full 10 + 7 days apply. They count from the order, so the minute's last digit is left open.
        (40, "03-14T10:0", "03-21T10:0"),
    ],
)
@in_simulated_time
async def test_the_grace_period_ends_after_a_week_or_before_the_start(days, due, ends):
    async with restorable_shop() as shop:
        start = {"time_zone": "UTC", "starts_at": starting_in(shop, days=days)["starts_at"][:11] + "10:00"}
        order = await order_by_transfer(
            shop.platform, await shop.platform.open_event(**DEADLINE_SETTINGS, **start), "Ada"
        )
        assert due in order["hold_deadline"]
        notices = await notices_of(shop.platform)
        days_to_pay = min(days - 1, 10)
        await advance_to_task_review(minutes=days_to_pay * DAY_MINUTES + 10)  # just past the deadline
        overdue = await _reload_order(shop, order)
        assert overdue["overdue_since"] == order["hold_deadline"] and ends in overdue["hold_deadline"]
        assert await notices_of(shop.platform) == notices
        await advance_to_task_review(7 * DAY_MINUTES)
        assert (await _reload_order(shop, order))["status"] == "expired"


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
    """Ada has paid and Bob has not.

    Only a statement with a row after 14 March shows that his money is missing. Future dates and files with an
    unreadable amount prove nothing.
    """
    async with restorable_shop(**DEADLINE_SETTINGS) as shop:
        ada, bob = [await order_by_transfer(shop.platform, shop.event, name) for name in ("Ada", "Bob")]
        await advance_to_task_review(12 * DAY_MINUTES)
        importer = StatementImporter(shop.platform)
        file = statement(_payment_row(ada), *rows)
        preview = await importer.import_statement(file, "?dry_run=true")
        assert preview["summary"].get("released", 0) == (status == "expired")
        assert (await tasks_of_kind(shop, "transfers_overdue"))[0]["count"] == 2
        await importer.import_statement(file)
        assert [(await _reload_order(shop, order))["status"] for order in (ada, bob)] == ["confirmed", status]


@in_simulated_time
async def test_a_statement_of_another_account_and_an_extension_keep_the_reservation():
    """Neither bank statement covers the reservation's current deadline on its account."""
    async with restorable_shop(**DEADLINE_SETTINGS) as shop:
        other = {"transfer": {"account_holder": "Acme", "iban": "GB82WEST12345698765432"}}
        bob = await order_by_transfer(shop.platform, await shop.platform.open_event(payment=other), "Bob")
        ada = await order_by_transfer(shop.platform, shop.event, "Ada")
        await advance_to_task_review(12 * DAY_MINUTES)
        await StatementImporter(shop.platform).import_statement(statement(_payment_row(bob, "2031-03-15")))
        await shop.post(f"/v1/registrations/{ada['id']}/extend", ttl_s=3600)
        await StatementImporter(shop.platform, shop.event).import_statement(
            statement("2031-03-15,9.00,Shop,,Rent")
        )
        assert (await _reload_order(shop, ada))["status"] == "held"


@pytest.mark.parametrize("is_taken", [False, True])
@in_simulated_time
async def test_money_after_a_release_gets_a_free_seat_or_becomes_a_task(is_taken):
    async with restorable_shop(**DEADLINE_SETTINGS, pools=[{"key": "main", "capacity": 1}]) as shop:
        created = (await shop.platform.register(shop.event, order_body(payment="transfer"))).json()
        ada = created["registration"]
        await advance_to_task_review(11 * DAY_MINUTES)
        page = (await shop.platform.public.get(f"/r/{created['link']}")).text
        assert "overdue" in page and "21 March" not in page and "IBAN" in page
        owner = await member(shop)
        path = f"/console/events/{shop.event}/people?pending=transfer"
        assert "Release overdue" in await owner.open(path)
        await owner.send({"action": "release_overdue"}, path)
        await owner.send({"action": "begin"})
        await shop.settle()
        assert (await _reload_order(shop, ada))["status"] == "expired"
        if is_taken:
            await order_by_transfer(shop.platform, shop.event, "Bob")
        await StatementImporter(shop.platform).import_statement(statement(_payment_row(ada)))
        await advance_to_task_review()
        assert (await _reload_order(shop, ada))["status"] == ("expired" if is_taken else "confirmed")
        assert len(await tasks_of_kind(shop, "refunds")) == is_taken


@in_simulated_time
async def test_an_addon_has_a_grace_period_of_its_own():
    """Releasing the add-on leaves the ticket valid."""
    meal = {"key": "meal", "title": "Meal", "price": {"amount_minor": 900}, "addon_to": [], "pools": ["main"]}
    async with restorable_shop(**DEADLINE_SETTINGS, categories=[*EVENT["categories"], meal]) as shop:
        ada = await order_by_transfer(shop.platform, shop.event, "Ada")
        await StatementImporter(shop.platform).import_statement(statement(_payment_row(ada, "2031-03-04")))
        await shop.post(f"/v1/registrations/{ada['id']}/addons", seat=1, category="meal")
        await advance_to_task_review(12 * DAY_MINUTES)
        assert "overdue_since" in await _reload_order(shop, ada)
        await StatementImporter(shop.platform).import_statement(statement("2031-03-15,-9.00,Shop,,Rent"))
        order = await _reload_order(shop, ada)
        assert (order["status"], order["payment"]["due_minor"]) == ("confirmed", 0)


@in_simulated_time
async def test_due_transfer_is_found_behind_many_older_reservations():
    async with restorable_shop(**TRANSFER_PAYMENT, pools=[{"key": "main", "capacity": 300}]) as shop:
        for number in range(201):
            await order_by_transfer(shop.platform, shop.event, f"Guest{number}")
        change = {"payment": {"transfer": {"days": 1}}}
        assert (await shop.platform.organizer.patch(f"/v1/events/{shop.event}", json=change)).is_success
        assert not await tasks_of_kind(shop, "transfers_due")
        await order_by_transfer(shop.platform, shop.event, "Ada")
        await advance_to_task_review()
        assert await tasks_of_kind(shop, "transfers_due")


@in_simulated_time
async def test_console_enables_transfer_deadlines_for_new_events():
    async with restorable_shop() as shop:
        owner = await member(shop)
        await owner.open("/console/events/new")
        times = {"begins": "2031-06-01T18:00", "ends": "2031-06-01T20:00", "time_zone": "UTC"}
        await owner.send({"title": "Gala", "seats": "20", **times})
        event = await shop.get(owner.page.url.path.replace("/console", "/v1"))
        assert (event["transfers_in_time"], event["transfer_grace_days"]) == (True, 7)


@in_simulated_time
async def test_late_course_booking_is_due_before_the_first_day_a_transfer_can_reach():
    """The course meets on 5, 12 and 19 March.

    Ada orders on the 11th, too late to pay before the 12th. Bob orders on the 17th, too late for any day.
    """
    days = {"starts_at": "2031-03-05T18:00", "ends_at": "2031-03-05T20:00", "rule": "FREQ=WEEKLY;COUNT=3"}
    times = {"starts_at": days["starts_at"], "ends_at": "2031-03-19T20:00"}
    async with restorable_shop(**DEADLINE_SETTINGS, **times, days=days) as shop:
        await advance_to_task_review(7 * DAY_MINUTES)
        assert "03-18T17:00" in (await order_by_transfer(shop.platform, shop.event, "Ada"))["hold_deadline"]
        await advance_to_task_review(6 * DAY_MINUTES)
        assert (
            await shop.platform.register(shop.event, order_body("Bob", payment="transfer"))
        ).is_client_error
