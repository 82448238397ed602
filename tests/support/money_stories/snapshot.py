"""Reads the organizer's financial data through the API, for the checks of the random payment scenarios.

The checks compare this snapshot with `World`, the record of what really happened. The journal has two kinds
of rows: charges, and entries that move money between accounts (pots).
"""

from __future__ import annotations

import io
from collections import Counter
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass, field
from typing import Any

from python_calamine import CalamineWorkbook

from tests.support.money_stories.world import Person, Purchase, World

Json = dict[str, Any]
ACTIVE = ("held", "confirmed")
PAGE_ROWS = 500


@dataclass(eq=False)
class Event:
    id: str
    label: str
    cancelled: bool = False

    def __str__(self) -> str:
        return self.label


@dataclass(eq=False)
class Registration:
    """A registration as the organizer or the owner of a link reads it."""

    data: Json
    event: Event
    holder: Person

    @property
    def id(self) -> str:
        return self.data["id"]

    @property
    def active(self) -> bool:
        return self.data["status"] in ACTIVE

    @property
    def active_items(self) -> list[Json]:
        """The active or held tickets and add-ons."""
        items = self.data["seats"] if self.active else ()
        return [item for item in items if item["status"] in ("active", "held")]

    @property
    def tickets(self) -> list[Json]:
        return [item for item in self.active_items if "addon_to" not in item and "donation" not in item]

    def amount(self, name: str) -> int:
        """Return the named amount (total, paid, due, undecided or promised) in minor units."""
        return self.data.get("payment", {}).get(f"{name}_minor", 0)

    @property
    def payable(self) -> int:
        return 0 if self.event.cancelled else max(0, self.amount("due"))

    @property
    def refundable(self) -> int:
        """The overpaid amount, whether or not the organizer has decided to refund it."""
        return max(0, -self.amount("due"))

    @property
    def undecided(self) -> int:
        """The amount that awaits the organizer's refund decision, less what the refund terms promise."""
        return self.amount("undecided") - self.amount("promised")


@dataclass
class Snapshot:
    """The financial state that the platform reports at one moment.

    `invoices` holds invoices and credit notes by number. Unmatched bank transfers ("payment questions" in the
    API), failed refunds and bank refunds have an added `event` key. `journal` holds all journal rows, and
    `orders` the orders of those rows by id.
    """

    world: World
    registrations: list[Registration] = field(default_factory=list)
    invoices: dict[str, Json] = field(default_factory=dict)
    unmatched_transfers: dict[str, Json] = field(default_factory=dict)
    failed_refunds: dict[str, Json] = field(default_factory=dict)
    bank_refunds: list[Json] = field(default_factory=list)
    online_totals: Counter[str] = field(default_factory=Counter)
    journal: list[Json] = field(default_factory=list)
    orders: dict[str, Json] = field(default_factory=dict)
    slots: dict[Event, list[Json]] = field(default_factory=dict)

    def registrations_of(self, purchase: Purchase) -> list[Registration]:
        return [
            registration for registration in self.registrations if registration.holder.purchase is purchase
        ]

    def registration(self, registration_id: str) -> Registration:
        return next(registration for registration in self.registrations if registration.id == registration_id)

    def amount(self, purchase: Purchase, name: str) -> int:
        return sum(registration.amount(name) for registration in self.registrations_of(purchase))

    def recipient(self, invoice: Json) -> Person:
        return self.world.find_person(invoice["buyer"]["name"])

    def invoiced(self, purchase: Purchase) -> dict[str, int]:
        """Return the total of invoices less credit notes, by the first name of their recipient."""
        totals = dict[str, int]()
        for invoice in self.invoices.values():
            if (recipient := self.recipient(invoice)).purchase is purchase:
                totals[str(recipient)] = totals.get(str(recipient), 0) + signed_total(invoice)
        return totals

    def charged(self, order: str, *pots: str) -> int:
        """Return the sum of an order's charge rows of these kinds."""
        rows = (row for row in self.journal if row["order"] == order and row["charge"])
        return sum(row["amount_minor"] for row in rows if row["charge"]["pot"] in pots)

    def entries(self, *payers: Person) -> list[Json]:
        """Return the journal's entries about these people's payments, each with its `order` and amount."""
        rows = (row | row["entry"] for row in self.journal if row["entry"])
        return [row for row in rows if self.world.buyers[row["payer"]] in payers]

    def decided_refunds(self, purchase: Purchase) -> int:
        """Sum the approved refunds that are not yet recorded as sent."""
        return pot_balance(self.entries(*purchase.people), "owed", "sending")


def signed_total(document: Json) -> int:
    """Return the total of an invoice, or the negated total of a credit note."""
    return abs(document["total_minor"]) * (-1 if document["cancels"] else 1)


def pot_balance(entries: Iterable[Json], *pots: str) -> int:
    """Return the net amount that the entries moved into these journal accounts (pots)."""
    return sum(
        entry["amount_minor"] * ((entry["to_pot"] in pots) - (entry["from_pot"] in pots)) for entry in entries
    )


class UnreadableError(Exception):
    """Personal data cannot be decrypted. This is a bug, since scenarios neither erase data nor outlast it."""


def _require_readable(items: list[Json], encrypted_field: str) -> None:
    if unreadable := [item["id"] for item in items if item[encrypted_field] is None]:
        raise UnreadableError(f"no {encrypted_field} in {unreadable}")


async def read_snapshot(
    read: Callable[[str], Awaitable[Json]], world: World, events: list[Event]
) -> Snapshot:
    """Read the current state, skipping lists that must still be empty."""
    snapshot = Snapshot(world)
    for event in events:
        path = f"/v1/events/{event.id}"
        listed = (await read(f"{path}/registrations?consistency=strong"))["items"]
        _require_readable(listed, "contact")
        snapshot.registrations += [
            Registration(data, event, world.find_person(data["contact"]["name"])) for data in listed
        ]
        if any("slot" in ticket for data in listed for ticket in data["seats"]):
            snapshot.slots[event] = (await read(f"{path}/slots"))["items"]
        if listed and world.card_payers:
            await _read_online_payments(read, snapshot, event)
        if listed and world.bank.incoming:
            for question in (await read(f"/v1/payment-questions?event={event.id}"))["items"]:
                snapshot.unmatched_transfers.setdefault(question["id"], question | {"event": event})
        if any(data.get("payment", {}).get("paid_minor") for data in listed):
            refunds = (await read(f"{path}/transfer-refunds"))["items"]
            snapshot.bank_refunds += [refund | {"event": event} for refund in refunds]
    for registration in snapshot.registrations:
        world.buyers.setdefault(registration.data["order"], registration.holder)
        if registration.holder.purchase.invoice_requested:
            documents = (await read(f"/v1/registrations/{registration.id}/invoices"))["items"]
            _require_readable(documents, "buyer")
            snapshot.invoices |= {document["number"]: document for document in documents}
    if world.card_payers:
        sums = (await read("/v1/waiting-refunds"))["sums"]
        snapshot.online_totals["waiting"] = sum(
            total["amount_minor"] + total["disputed_minor"] for total in sums
        )
    await _read_journal(read, snapshot)
    return snapshot


async def _read_journal(read: Callable[[str], Awaitable[Json]], snapshot: Snapshot) -> None:
    page = await read(f"/v1/journal?limit={PAGE_ROWS}&consistency=strong")
    assert page["next_cursor"] is None, "a story's rows fit on one page"
    snapshot.journal = page["items"]
    for order in dict.fromkeys(row["order"] for row in snapshot.journal):
        snapshot.orders[order] = await read(f"/v1/orders/{order}")


async def _read_online_payments(
    read: Callable[[str], Awaitable[Json]], snapshot: Snapshot, event: Event
) -> None:
    for sums in (await read(f"/v1/events/{event.id}/payment-books"))["items"]:
        snapshot.online_totals.update(paid=sums["paid_minor"], refunded=sums["refunded_minor"])
    for payment in (await read(f"/v1/events/{event.id}/online-payment-problems"))["items"]:
        for refund in payment["refunds"]:
            if refund["owed"]:
                snapshot.failed_refunds[refund["id"]] = refund | {"payment": payment["id"], "event": event}


@dataclass
class Books:
    """A month's accounting export: the finished job and its XLSX workbook."""

    job: Json
    workbook: bytes

    @property
    def sales_minor(self) -> int:
        return sum(rate["total_minor"] for rate in self.job.get("taxes_together", ()))

    def sheet(self, name: str) -> list[list[Any]]:
        """Return the rows below the header; none if the sheet is missing."""
        workbook = CalamineWorkbook.from_filelike(io.BytesIO(self.workbook))
        return workbook.get_sheet_by_name(name).to_python()[1:] if name in workbook.sheet_names else []

    def parts(self) -> dict[str, list[str]]:
        """Return everything that must stay the same once the month is closed, in any order of rows."""
        workbook = CalamineWorkbook.from_filelike(io.BytesIO(self.workbook))
        sheets = {
            f"sheet {name}": workbook.get_sheet_by_name(name).to_python() for name in workbook.sheet_names
        }
        sums = {
            name: self.job.get(name, ())
            for name in ("taxes_together", "taxes", "taxes_uninvoiced", "open_invoices")
        }
        return {name: sorted(map(_row_text, rows)) for name, rows in (sums | sheets).items()}


def _row_text(row: Json | list[Any]) -> str:
    return " | ".join(map(str, row.values() if isinstance(row, dict) else row))
