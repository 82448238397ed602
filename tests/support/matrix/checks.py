"""Assertions of the combinatorial sales tests: orders, mails, invoices, refunds and check-in match the model.

`shop` sends the requests of one test case (`shop.cell`), whose `way` is how the tickets are obtained.
`outcome` is the result that `model.py` predicts.
"""

import re
from datetime import UTC, datetime
from decimal import Decimal

from tests.support.matrix.axes import BILLING_ADDRESS, CODE, CODE_USES, DATE_CHANGES, UPLOAD, Way
from tests.support.matrix.model import Outcome
from tests.support.matrix.sales import (
    DAY_LENGTH,
    DAYS,
    DONATION,
    FIRST_DAY,
    SECOND_DAY,
    SLOT_DELAY,
    Json,
    extras_of,
    select,
)
from tests.support.matrix.shop import PDF, Mail, RefusedError, Shop, expect
from tests.support.money_stories.snapshot import ACTIVE, signed_total


def active_items_of(*orders: Json) -> list[Json]:
    """Return the tickets and extras that are active or held."""
    items = (item for order in orders if order["status"] in ACTIVE for item in order["seats"])
    return [item for item in items if item["status"] in ("active", "held")]


def tickets_of(order: Json) -> list[Json]:
    """Return the active tickets, without add-ons and without the additional admissions of a group ticket."""
    return [item for item in active_items_of(order) if "addon_to" not in item and "part_of" not in item]


def amount(name: str, *orders: Json) -> int:
    """Return the sum of the payment field `<name>_minor` over the orders."""
    return sum(order.get("payment", {}).get(f"{name}_minor", 0) for order in orders)


def _item_labels(items: list[Json]) -> list[str]:
    """Return a sorted list with the ticket type and time slot of each item."""
    return sorted(" ".join(select(item, "category", "slot").values()) for item in items)


def check_refusal(shop: Shop, before: list[Json], orders: list[Json], mails: list[Mail]) -> None:
    """Check that nothing was issued or charged, and that a pending order is cancelled with a mail."""
    expect("places", _item_labels(active_items_of(*orders)), _item_labels(active_items_of(*before)))
    active, were_active = ([order for order in group if active_items_of(order)] for group in (orders, before))
    expect(
        "the orders are the same",
        [order["id"] for order in active] == [order["id"] for order in were_active],
        True,
    )
    expect("the total", amount("total", *active), amount("total", *were_active))
    if shop.cell.way is Way.LATE_PAYMENT:
        expect("the refund of the late payment", amount("refund", *orders), amount("paid", *orders))
    has_free_seats = shop.sale.quota and not shop.sale.is_step_sold_out
    # A waiting order that gets none of a multi-day event's free seats must be cancelled, not left waiting.
    if shop.cell.way in (Way.WAITLIST, Way.DRAW) and has_free_seats and len(shop.sale.days) > 1:
        expect("the status", [order["status"] for order in orders], ["cancelled"])
        expect("a mail says so", any("cancelled" in mail.text for mail in mails), True)


async def check_order(shop: Shop, order: Json, outcome: Outcome) -> None:
    expected_items = [part for ticket in outcome.tickets for part in (ticket.item, *extras_of(ticket.item))]
    admission_tickets = [ticket.item for ticket in outcome.tickets if ticket.item["category"] != DONATION]
    # A group ticket admits `sale.admits` people, each of whom has an item in the order.
    expect(
        "places",
        _item_labels(active_items_of(order)),
        _item_labels(expected_items + admission_tickets * (shop.sale.admits - 1)),
    )
    expect("the total", amount("total", order), outcome.total_minor)
    if "hall" in shop.sale.event:
        seats = {item.get("spot") for item in active_items_of(order)} - {None}
        expect("the number of reserved seats", len(seats), len(admission_tickets) * shop.sale.admits)
        # Collect (ticket number, row) pairs. A group that sits together, as it must, gives only one pair.
        rows = {
            (item.get("part_of", item["number"]), item["spot"].rpartition("/")[0])
            for item in active_items_of(order)
            if "spot" in item
        }
        expect("rows or tables, one for each ticket", len(rows), len(admission_tickets))
    for item, ticket in zip(tickets_of(order), outcome.tickets, strict=True):
        if "spot" in ticket.item:
            expect("the reserved seat", item["spot"], ticket.item["spot"])
    if "form" in shop.sale.event:
        await _check_answers(shop, order, outcome)
    if "access_codes" in shop.sale.event:
        await _check_code_uses(shop, order, outcome)


async def _check_answers(shop: Shop, order: Json, outcome: Outcome) -> None:
    path = f"/v1/registrations/{order['id']}"
    view = await shop.get(path)
    for item, ticket in zip(tickets_of(view["registration"]), outcome.tickets, strict=True):
        answers = ticket.item.get("answers", {})
        expect("answered questions", sorted(item["answers"]), sorted(answers))
        for question, answer in answers.items():
            if answer == UPLOAD:
                file = await shop.client.request(
                    "GET", f"{path}/answer-file?question={question}&seat={item['number']}"
                )
                expect("the file", file.content, PDF)
            else:
                expect("the answer", item["answers"][question], answer)
        missing = [
            entry["question"] for entry in view.get("missing_answers", ()) if entry["seat"] == item["number"]
        ]
        expect("missing answers", sorted(missing), sorted(ticket.missing_answers))


async def _check_code_uses(shop: Shop, order: Json, outcome: Outcome) -> None:
    # After a change of date, the use stays counted at the date that was bought first, `events[1]`.
    event = shop.events[1] if shop.cell.way in DATE_CHANGES else order["event"]
    code = await shop.post(f"/v1/events/{event}/codes", {"code": CODE}, public=True)
    expect(
        "uses of the code",
        CODE_USES - code["seats_left"],
        sum(ticket.uses_code for ticket in outcome.tickets),
    )


def check_mailed_amounts(orders: list[Json], mails: list[Mail]) -> None:
    """Check that the latest mail asks for exactly what is due, and names no other total."""
    expect("a mail is sent", bool(mails), True)

    def mailed_amounts(label: str) -> set[int]:
        return {
            int(Decimal(euros) * 100)
            for euros in re.findall(rf"(?:{label}) €(\d+(?:\.\d+)?)", mails[-1].text)
        }

    due = amount("due", *orders)
    expect(
        "the mail asks for", mailed_amounts(r"[Tt]o pay[\w ]*:|Please transfer"), {due} if due > 0 else set()
    )
    expect("other totals in the mail", mailed_amounts("Total:") - {amount("total", *orders)}, set())


def check_mailed_times(shop: Shop, outcome: Outcome, mails: list[Mail]) -> datetime | None:
    """Check the times in the latest mail, and return the next start time of the last ticket."""
    text = mails[-1].text
    # Collect (day, hour, minute) from the text and the calendar entry. All events are in April 2031.
    times = re.findall(r"(\d+) Apr\w*(?: 2031)?, (\d\d):(\d\d) to \d", text) + re.findall(
        r"DTSTART:203104(..)T(..)(..)", text
    )
    for hour, minute, days in re.findall(r"(\d\d):(\d\d) to \S+\s+April: ([\d, ]+)", text):
        times += [(day, hour, minute) for day in days.split(",")]
    mailed_starts = {datetime(2031, 4, *map(int, time), tzinfo=UTC) for time in times}
    valid_starts = {start for ticket in outcome.tickets for start in ticket.starts}
    valid_starts |= {
        DAYS[FIRST_DAY] + SLOT_DELAY for ticket in outcome.tickets if "timed_addons" in ticket.item
    }
    if shop.cell.way in (Way.SEVERAL_DATES, *DATE_CHANGES):
        valid_starts |= {start + (DAYS[SECOND_DAY] - DAYS[FIRST_DAY]) for start in valid_starts}
    expect("other times in the mail", sorted(map(str, mailed_starts - valid_starts)), [])
    upcoming_starts = [
        start for start in outcome.tickets[-1].starts if start + DAY_LENGTH > shop.cell.interlude.until
    ]
    expect(
        "times that the mail omits",
        [str(start) for start in upcoming_starts[:1] if start not in mailed_starts],
        [],
    )
    return min(upcoming_starts, default=None)


async def check_invoice(shop: Shop, orders: list[Json], *, was_requested: bool) -> None:
    path = f"/v1/registrations/{orders[0]['id']}"
    if shop.givers_order and shop.givers_order["id"] != orders[0]["id"]:
        # A donation has stayed in the giver's order, and the giver's invoice covers both orders.
        path = f"/v1/registrations/{shop.givers_order['id']}"
        orders = [*orders, (await shop.get(path))["registration"]]
    if was_requested:
        documents = await shop.get(f"{path}/invoices")
    else:
        body = {"buyer": BILLING_ADDRESS}
        if shop.cell.way is Way.TICKET_TRANSFER:
            body |= select(shop.givers_order, "order")
        documents = await shop.post(f"{path}/invoices", body)
    expect("the invoiced amount", sum(map(signed_total, documents["items"])), amount("total", *orders))


async def check_return(shop: Shop, own_path: str, order: Json, outcome: Outcome) -> None:
    """Return the first ticket through the channel that sold it, and check the refund."""
    ticket = tickets_of(order)[0]
    expect("has a ticket code", "ticket" in ticket, ticket["category"] != DONATION)
    if shop.cell.way is Way.BOX_OFFICE and "ticket" in ticket:
        body = {"ticket": ticket["ticket"], "scan_id": shop.client.new_id()}
        refund = (await shop.post(f"{shop.path}/door-refunds", body))["cash_minor"]
    else:
        try:
            await shop.post(f"{own_path}/cancel", {"seat": ticket["number"]}, public=True)
        except RefusedError:
            if outcome.refund_minor is None:
                return
            raise
        after = (await shop.get(f"/v1/registrations/{order['id']}?consistency=strong"))["registration"]
        refund = (
            outcome.total_minor
            - amount("total", after)
            - amount("undecided", after)
            + amount("promised", after)
        )
    expect("the refund for a returned ticket", refund, outcome.refund_minor)


async def door_admits(shop: Shop, code: str) -> bool:
    try:
        await shop.post(f"{shop.path}/check-ins", {"ticket": code, "scan_id": shop.client.new_id()})
    except RefusedError:
        return False
    return True
