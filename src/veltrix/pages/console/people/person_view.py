"""Renders the console page on which an organizer sees one order: alerts, tickets, payments and history.

`Order` bundles what was read from the API. Its `registration` has the status and the tickets, and its `view`
has the personal data. The `visitor` is the signed-in team member, whose permissions decide which actions the
menus offer.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from itertools import groupby

from veltrix.domain.draws.protocol import short_entry
from veltrix.domain.facts import FactKind
from veltrix.domain.values import replace
from veltrix.features.invoices.operations import InvoiceList
from veltrix.features.registrations.history import History, HistoryEntry
from veltrix.features.registrations.imported_metadata import AMOUNT_KEY
from veltrix.features.registrations.note_operations import NoteOut
from veltrix.formats.texts import texts
from veltrix.foundation.schemas.registration_responses import TicketOut
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.common.pages import Visitor
from veltrix.pages.console.people.answers_view import (
    QuestionAnswerPairs,
    answers_of,
    describe_retained_invoices,
    last_valid_day,
    sort_with_extras,
)
from veltrix.pages.console.people.applications import can_decide_applications
from veltrix.pages.console.people.money_view import documents_view, money_view
from veltrix.pages.console.people.order import Action, Order, api_path
from veltrix.pages.console.people.person_rows import status_badge, status_of
from veltrix.pages.console.people.privacy_scope import person_url
from veltrix.pages.console.people.warnings import alerts_of
from veltrix.pages.kit.parts import Badge
from veltrix.ports.access import Scope


@dataclass(frozen=True, slots=True)
class TicketRow:
    ticket: TicketOut
    title: str
    badge: Badge | None
    answers: QuestionAnswerPairs
    menu: Sequence[Action]


@dataclass(frozen=True, slots=True)
class TicketLine:
    """A single ticket or a whole group."""

    first: TicketRow
    extras: list[TicketRow] = field(default_factory=list)
    """The add-ons of the first ticket."""
    members: list[TicketRow] = field(default_factory=list)
    """A group's further tickets, each followed by its add-ons."""

    @property
    def people(self) -> int:
        return 1 + sum(not row.ticket.addon_to for row in self.members)

    @property
    def members_differ(self) -> bool:
        """Whether collapsing the members would hide a name, an answer, an add-on or another status."""
        return any(
            row.ticket.attendee or row.answers or row.ticket.addon_to or row.badge != self.first.badge
            for row in self.members
        )


@dataclass(frozen=True, slots=True)
class HistoryRow:
    """An entry in the order's history."""

    time: str
    text: str
    remark: str
    """Who acted or, for a mail, its delivery status."""
    note: str = ""


async def person_page(visitor: Visitor, order: Order, problem: Problem | None = None) -> HttpResponse:
    path = api_path(visitor)
    registration = order.registration
    event = order.event
    invoices = await visitor.api.read(InvoiceList, f"{path}/invoices")
    history = await visitor.api.read(History, f"{path}/history")
    # `AMOUNT_KEY` is an imported order's note of the amount paid elsewhere. Hide it if a balance is shown.
    answers = answers_of(visitor, event, order.view, without=(AMOUNT_KEY,) if order.payment else ())
    return visitor.page(
        "person.html",
        problem,
        event=event,
        order=order,
        status=status_badge(visitor, status_of(event, registration)),
        entry=_draw_entry_text(visitor, order),
        menu=[*_menu(visitor, order), *_guest_erasures(visitor, order)],
        alerts=await alerts_of(visitor, order, history),
        lines=_ticket_lines(
            _ticket(visitor, order, ticket, answers[ticket.number])
            for ticket in sort_with_extras(registration.items)
        ),
        answers=answers[0],  # key 0 has the order's own answers; the other keys are ticket numbers
        pass_until=registration.pass_state and last_valid_day(event, registration.pass_state),
        balance=order.payment and await money_view(visitor, order, order.payment),
        documents=documents_view(visitor, order, invoices),
        kept=describe_retained_invoices(visitor, invoices.items),
        note=await visitor.api.read(NoteOut, f"{path}/note"),
        history=list(_history_rows(visitor, order, invoices, history)),
    )


def _draw_entry_text(visitor: Visitor, order: Order) -> str:
    """Describe the order's entry in the draw; empty if it has no entry."""
    entry = order.registration.entry
    status = order.registration.status
    words = visitor.text["draw"]
    if entry and entry.listed:
        return str(
            words["placed" if entry.place else "listed"].format(
                entry=short_entry(entry.id), count=entry.place
            )
        )
    # The entry is not on the draw's list: its e-mail address is unverified, or it came too late.
    return str({"unverified": words["unverified"], "entered": words["late"]}.get(status, ""))


def _menu(visitor: Visitor, order: Order) -> Iterator[Action]:
    """Yield the actions that apply to the whole order."""
    words = visitor.text["person"]
    registration = order.registration
    may_write = visitor.api.may(Scope.WRITE)
    may_change = may_write and order.can_change
    if may_change:
        if registration.status == "confirmed" and order.view.contact and order.view.contact.email:
            yield Action(words["send_tickets"], post={"action": "tickets"}, icon="ticket")
        if registration.status == "waitlisted" and can_decide_applications(order.event):
            yield Action(visitor.text["overtaking"]["admit"], post={"action": "admit"}, icon="check")
        if registration.status == "held":
            yield Action(words["confirm"], post={"action": "confirm"}, icon="check")
            yield Action(words["release"], post={"action": "release"}, icon="clock")
        if order.event.series and not registration.pass_state:
            yield Action(words["change_date"], order.dialog("date"), icon="calendar")
        # An order that has only entered the draw has no tickets to transfer yet.
        if registration.status != "entered" and any(ticket.admits for ticket in order.tickets):
            yield Action(words["transfer"], order.dialog("transfer"), icon="arrow")
    elif may_write and order.view.contact:
        yield Action(words["address"], order.dialog("address"), icon="edit")
    # The addresses of people who have transferred their tickets can be corrected too.
    if may_write:
        for former_holder in order.view.former_holders or ():
            hint = words["former_holder"].format(name=former_holder.name)
            href = order.dialog("address", order=former_holder.order)
            yield Action(words["address"], href, icon="edit", hint=hint)
    has_personal_data = order.view.contact is not None
    if has_personal_data and status_of(order.event, registration) == "confirmed":
        href = f"/console/events/{order.event.id}/print?registrations={registration.id}"
        yield Action(visitor.text["print"]["badge"], href, dialog=False, icon="print")
    if order.view.contact and order.view.contact.email:
        yield Action(words["all_orders"], person_url(order.view.contact.email), dialog=False, icon="people")
    if has_personal_data:
        yield Action(words["data"], f"{order.path}/data", dialog=False, icon="shield")
    if may_write and order.can_cancel:
        yield Action(words["cancel"], post={"action": "cancel"}, icon="close", danger=True)
    if has_personal_data and may_write:
        yield Action(words["erase"], post={"action": "erase"}, icon="trash", danger=True)


def _guest_erasures(visitor: Visitor, order: Order) -> Iterator[Action]:
    """Yield an erase action for each guest with their own address. Erasing the buyer keeps their data."""
    if not visitor.api.may(Scope.WRITE):
        return
    for email, guest in order.guests.items():
        post = {"action": "erase_guest", "guest": email}
        yield Action(visitor.text["person"]["erase"], post=post, icon="trash", hint=guest.name, danger=True)


def _ticket_lines(rows: Iterable[TicketRow]) -> list[TicketLine]:
    """Collect the rows of each group in one line. Add-ons and members must follow their ticket."""
    lines = dict[int, TicketLine]()
    addon_lists = dict[int, list[TicketRow]]()
    for row in rows:
        ticket = row.ticket
        if ticket.addon_to:
            addon_lists[ticket.addon_to].append(row)
        elif ticket.part_of and (group := lines.get(ticket.part_of)):
            group.members.append(row)
            addon_lists[ticket.number] = group.members
        else:
            lines[ticket.number] = TicketLine(row)
            addon_lists[ticket.number] = lines[ticket.number].extras
    return list(lines.values())


def _ticket(visitor: Visitor, order: Order, ticket: TicketOut, answers: QuestionAnswerPairs) -> TicketRow:
    words = visitor.text["person"]
    badge = None
    if ticket.passed_on:
        badge = Badge(words["passed_on"], "plain")
    elif ticket.status != "active":
        badge = status_badge(visitor, "waitlisted" if ticket.status == "waiting" else ticket.status)
    elif kept_days := [
        day for day in order.event.days if day.key in (ticket.kept_days or ()) and not day.cancelled
    ]:
        last_day = visitor.fmt.day(order.event.actual(kept_days[-1].planned_start), order.event.time_zone)
        badge = Badge(words["last_day"].format(day=last_day), "plain")
    elif ticket.checked_in_at:
        at = visitor.fmt.ago(ticket.checked_in_at, order.event.time_zone, with_time=True)
        badge = Badge(f"{words['checked_in']} {at}", "good")
    may_change = visitor.api.may(Scope.WRITE) and order.can_change and ticket.status != "cancelled"
    menu = list(_ticket_menu(visitor, order, ticket)) if may_change else []
    title = order.title_of(ticket)
    if ticket.part_of and not ticket.seat:
        title = visitor.text["applications"]["attendee"].format(number=ticket.number)
    return TicketRow(ticket, title, badge, answers, menu)


def _ticket_menu(visitor: Visitor, order: Order, ticket: TicketOut) -> Iterator[Action]:
    words = visitor.text["person"]
    ticket_types = order.event.ticket_types
    addon_type_count = sum(ticket_type.addon_to is not None for ticket_type in ticket_types)
    # Two types are interchangeable if both or neither are add-ons, and they admit equally many people.
    kind_by_type = {
        ticket_type.key: (ticket_type.addon_to is None, ticket_type.admits) for ticket_type in ticket_types
    }
    # Offer a change if the ticket has a time slot, or another type is interchangeable with its own. Members
    # of a group ticket (`part_of`) cannot be changed or cancelled individually.
    kinds = list(kind_by_type.values())
    if not (ticket.part_of or ticket.kept_days) and (
        ticket.slot or kinds.count(kind_by_type[ticket.ticket_type]) > 1
    ):
        yield Action(words["move"], order.dialog("move", seat=ticket.number), icon="edit")
    if ticket.seat:
        yield Action(visitor.text["seating"]["change_seats"], order.dialog("spots"), icon="ticket")
    if ticket.admits and addon_type_count:
        yield Action(words["add_addon"], order.dialog("addons", seat=ticket.number), icon="plus")
    if ticket.admits and order.registration.status != "entered":
        yield Action(words["transfer"], order.dialog("transfer", seat=ticket.number), icon="arrow")
    has_days = order.event.days and ticket.admits and not (ticket.part_of or ticket.slot)
    if has_days and order.registration.status == "confirmed":
        yield Action(words["end_ticket"], order.dialog("end-ticket", seat=ticket.number), icon="calendar")
    if not ticket.part_of:
        yield Action(
            words["cancel_seat"],
            post={"action": "cancel", "seat": str(ticket.number)},
            icon="close",
            danger=True,
        )


def _history_rows(
    visitor: Visitor, order: Order, invoices: InvoiceList, history: History
) -> Iterator[HistoryRow]:
    """Yield a row for each entry, but one for all check-ins by the same person in the same minute."""

    def occasion(entry: HistoryEntry) -> tuple[str, str | None, float]:
        return entry.kind, entry.name, datetime.fromisoformat(entry.time).timestamp() // 60

    for (kind, _, _), entries in groupby(history.items, occasion):
        rows = [_history_row(visitor, order, invoices, entry) for entry in entries]
        if kind == FactKind.TICKET_CHECKED_IN and len(rows) > 1:
            yield replace(rows[0], text=f"{len(rows)} × {rows[0].text}")
        else:
            yield from rows


def _history_row(visitor: Visitor, order: Order, invoices: InvoiceList, entry: HistoryEntry) -> HistoryRow:
    text = visitor.text
    words = visitor.text["person"]
    colon = texts(visitor.language, "formats")["colon"]
    if entry.kind == "mail":
        is_future = datetime.fromisoformat(entry.time).timestamp() * 1000 > visitor.fmt.now_ms
        state = (
            words["planned"] if entry.status == "pending" and is_future else text["deliveries"][entry.status]
        )
        return HistoryRow(
            time=entry.time,
            text=f"{words['mail']}{colon} {text['mail_kinds'].get(entry.notice, entry.notice)}",
            remark=state,
        )
    parts = [_describe_entry(visitor, invoices, entry)]
    is_addon = any(
        ticket.addon_to for ticket in order.registration.items if ticket.number == entry.ticket_number
    )
    if title := order.join_titles(None if entry.slot and is_addon else entry.ticket_type, entry.slot):
        parts.append(title)
    if entry.iban:
        parts.append(f"{entry.iban} ({words['paid_from'].format(accounts=', '.join(entry.paid_from or ()))})")
    if entry.amount_minor and entry.currency:
        parts.append(visitor.fmt.money(entry.amount_minor, entry.currency))
    actor = words["by_organizer"] if entry.by == "organizer" else ""
    # Show the actor's name, unless it is only the id of an API key, a member or a series.
    if actor and entry.name and not entry.name.startswith(("key_", "mem_", "srs_")):
        actor = entry.name
    note = " · ".join(filter(None, (entry.note or "", *(entry.tags or ()))))
    return HistoryRow(
        time=entry.time,
        text=f"{colon} ".join(parts),
        remark=words["by_system"] if entry.by == "system" else actor,
        note=note,
    )


def _describe_entry(visitor: Visitor, invoices: InvoiceList, entry: HistoryEntry) -> str:
    text = visitor.text
    # One API operation writes both invoices and receipts, so the history can name the kind of document only
    # if the order's documents are all of one kind.
    receipt_flags = {document.receipt for document in invoices.items if document.buyer}
    if entry.operation == "writeInvoice" and len(receipt_flags) == 1:
        return str(text["receipts" if True in receipt_flags else "invoices"]["written"])
    if entry.kind == "request":
        return str(text["changes"].get(entry.operation, entry.operation))
    return str(text["happened"].get(entry.reason or entry.kind, entry.kind))
