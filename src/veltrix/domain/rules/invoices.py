"""Rules for issuing invoices and for keeping them correct.

The buyer asks for the first invoice, when registering or later. From then on, every fact that changes what is
charged also issues a credit note, and usually a new invoice. An invoice for several occurrences is corrected
only by a command, because other processes may decide those occurrences.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from zoneinfo import ZoneInfo

from msgspec import UNSET, UnsetType

from veltrix.domain import limits
from veltrix.domain.commands import Actor, IssueInvoice
from veltrix.domain.event import EventSpec
from veltrix.domain.facts import INVOICE_ISSUED, MISTAKEN, Fact, FactKind
from veltrix.domain.money.invoicing import (
    box_of,
    invoice_lines,
    is_shared,
    open_invoice,
    passed_seats,
    says_the_same,
    total_of,
    was_shared,
    without_seats,
)
from veltrix.domain.outcomes import Decided, Refusal
from veltrix.domain.passes import service_time
from veltrix.domain.registration import (
    EncryptedPayload,
    Invoice,
    InvoiceLine,
    PaymentMethod,
    PaymentState,
    Registration,
    RegistrationStatus,
)
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.rules.lookup import find_any_registration, next_version, payment_of
from veltrix.domain.state import EventState


@dataclass(frozen=True, slots=True)
class _Draft:
    """What a new invoice has apart from the registration's own lines.

    `other_lines` and `others_paid_minor` are those of other occurrences. The lines of `excluded_seats` are
    neither credited nor invoiced again: the registrations that these were transferred to correct them.
    """

    prefix: str
    language: str
    holder: int
    box: EncryptedPayload | UnsetType = UNSET
    other_lines: tuple[InvoiceLine, ...] = ()
    others_paid_minor: int = 0
    excluded_seats: Sequence[int] = ()


def issue_invoice(context: Context, body: IssueInvoice) -> Decided:
    """Issue an invoice, even for a cancelled event. An existing one is credited first.

    A command from the system is a correction, which stays with the recipient of the previous invoice.
    """
    registration = find_any_registration(context, body.registration)
    if isinstance(registration, Decided):
        return registration
    if context.envelope.seat is not None:
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "a ticket's link does not show what others pay")
    if registration.is_practice:
        return refused(Refusal.PAYMENT_REFUSED, "nobody paid for practice tickets")
    excluded: Sequence[int]
    if context.envelope.actor is Actor.SYSTEM:
        holder = registration.invoices[-1].holder if registration.invoices else 1
        excluded = passed_seats(registration)
    elif len(registration.invoices or ()) >= limits.INVOICES_ASKED_MAX:
        return refused(Refusal.PAYMENT_REFUSED, f"it has {limits.INVOICES_ASKED_MAX} invoices already")
    else:
        holder, excluded = registration.holder, body.elsewhere or ()
    draft = _Draft(
        body.prefix, body.language, holder, body.box, body.others or (), body.others_paid_minor or 0, excluded
    )
    after = next_version(context, registration)
    _issue(context.event, after, context.now_ms, draft)
    if after.invoices == registration.invoices:
        detail = f"the registration is {registration.status}, and nothing was paid for it"
        return refused(Refusal.NOT_ACTIVE, detail)
    return accepted(context.fact(FactKind.REGISTRATION_CHANGED, after, reason=INVOICE_ISSUED))


def update_invoice(event: EventState, fact: Fact, now_ms: int) -> None:
    """Issue or correct the invoice of a fact's registration, so that it shows what is charged now."""
    after = fact.registration
    if after is None or after.invoices is after.invoice_wish is UNSET:
        return
    stored = event.registrations.get(after.id)
    if stored is not None and len(stored.invoices or ()) > len(after.invoices or ()):
        after.invoices = stored.invoices  # an earlier fact of this decision issued them
        after.invoice_wish = UNSET
    if after.invoices is UNSET:
        _issue_requested(event, after, now_ms)
        return
    if is_shared(after) or was_shared(after):
        return
    last = after.invoices[-1]
    charged = invoice_lines(event.event, after, last.language)
    is_outdated = not says_the_same(() if last.cancels else last.lines, charged)
    if is_outdated or (fact.reason == MISTAKEN and _is_wrongly_marked_paid(last, after)):
        draft = _Draft(last.prefix, last.language, last.holder, excluded_seats=passed_seats(after))
        _issue(event, after, now_ms, draft)


def _is_wrongly_marked_paid(invoice: Invoice, registration: Registration) -> bool:
    paid_minor = payment_of(registration).paid_minor + (invoice.others_paid_minor or 0)
    return not invoice.cancels and paid_minor < invoice.total_minor() <= invoice.paid_minor


def _issue_requested(event: EventState, after: Registration, now_ms: int) -> None:
    """Issue the invoice that the buyer asked for when registering, once they have to pay or have paid.

    An online payment that is never completed needs none. A new holder gets none, as they did not ask.
    """
    request, payment = after.invoice_wish, after.payment
    if request is UNSET or request.together:
        return
    if after.is_passed_on:
        after.invoice_wish = UNSET
        return
    if after.is_practice or (request.receipt is True and after.payment_state() is PaymentState.DUE):
        return
    awaits_bank_transfer = (
        after.status is RegistrationStatus.HELD
        and payment is not UNSET
        and payment.method is PaymentMethod.TRANSFER
    )
    if after.status is not RegistrationStatus.CONFIRMED and not awaits_bank_transfer:
        return
    if any(line.price_minor for line in invoice_lines(event.event, after, request.language)):
        _issue(event, after, now_ms, _Draft(request.prefix, request.language, after.holder, request.box))


def transferred_invoices(origin: Registration, new_numbers: Mapping[int, int]) -> tuple[Invoice] | UnsetType:
    """The part of an invoice that goes along with transferred seats, under their new numbers.

    So it is corrected if the ticket is refunded, and nobody gets a second invoice for the same ticket.
    """
    invoice = open_invoice(origin)
    if invoice is None:
        return UNSET
    lines = tuple(
        replace(line, seats=tuple(new_numbers[seat] for seat in line.seats if seat in new_numbers))
        for line in invoice.lines
        if not new_numbers.keys().isdisjoint(line.seats)
    )
    return (replace(invoice, lines=lines, box=box_of(origin), received=True, holder=0),) if lines else UNSET


def _issue(event: EventState, after: Registration, now_ms: int, draft: _Draft) -> None:
    """Add a credit note for the open invoice, and a new invoice if anything is charged."""
    spec, documents, number = event.event.spec, list(after.invoices or ()), event.invoices + 1
    date = _local_date(spec, now_ms)
    own_lines = invoice_lines(event.event, after, draft.language)
    lines, starts, ends = _with_service_days(
        own_lines, draft.other_lines, service_time(spec, after), documents
    )
    lines = without_seats(lines, draft.excluded_seats)
    if credit_note := _credit_note(after, number, date, draft.excluded_seats):
        documents.append(credit_note)
        number += 1
    credited = documents[-1] if documents and documents[-1].cancels else None
    if lines and len(documents) < limits.INVOICES_MAX:
        paid_minor = payment_of(after).paid_minor + draft.others_paid_minor
        due_ms = _due_ms(spec, after, now_ms, is_paid=total_of(lines) <= paid_minor)
        documents.append(
            Invoice(
                number=number,
                prefix=draft.prefix,
                date=date,
                currency=after.seats[0].currency,
                lines=lines,
                title=spec.title.best(draft.language),
                starts=starts,
                ends=ends,
                language=draft.language,
                holder=draft.holder,
                paid_minor=paid_minor,
                due=UNSET if due_ms is None else _local_date(spec, due_ms),
                about=UNSET if credited is None else credited.about,
                box=draft.box,
                version=after.version,
                others_paid_minor=draft.others_paid_minor or UNSET,
                partly=UNSET if credited is None else credited.partly,
            )
        )
    after.invoices = tuple(documents) or UNSET
    if documents:
        after.invoice_wish = UNSET


def _credit_note(
    after: Registration, number: int, date: str, excluded_seats: Sequence[int]
) -> Invoice | None:
    """The credit note for this registration's part of the open invoice; None if there is no such part."""
    invoice = open_invoice(after)
    if invoice is None or not (lines := without_seats(invoice.lines, excluded_seats)):
        return None
    return replace(
        invoice,
        number=number,
        date=date,
        lines=lines,
        due=UNSET,
        cancels=True,
        about=invoice.name,
        box=UNSET,
        received=UNSET,
        version=after.version,
        partly=invoice.received is True or lines != invoice.lines or UNSET,
    )


def _with_service_days(
    own_lines: tuple[InvoiceLine, ...],
    other_lines: tuple[InvoiceLine, ...],
    service: tuple[str, str],
    earlier: Sequence[Invoice],
) -> tuple[tuple[InvoiceLine, ...], str, str]:
    """All lines, and when the service starts and ends.

    A fee keeps the day that it has on the `earlier` documents, because the occurrence may have moved since.
    """
    earlier_days = {seat: line.day for invoice in earlier for line in invoice.lines for seat in line.seats}

    def day_of(line: InvoiceLine, default: str) -> str:
        return (earlier_days.get(line.seats[0]) if line.kept else None) or default

    if other_lines:
        own_day = service[0].partition("T")[0]
        lines = (*(replace(line, day=own_day) for line in own_lines), *other_lines)
        days = [day_of(line, line.day or "") for line in lines]
        dated = tuple(replace(line, day=day) for line, day in zip(lines, days, strict=True))
        return dated, min(days), max(days)
    if earlier and own_lines and all(line.kept for line in own_lines):
        return own_lines, day_of(own_lines[0], earlier[-1].starts), day_of(own_lines[0], earlier[-1].ends)
    return own_lines, *service


def _due_ms(spec: EventSpec, registration: Registration, now_ms: int, *, is_paid: bool) -> int | None:
    """When an invoice is due: with the hold, if there is one. None if it is paid, or is paid at the door."""
    payment = payment_of(registration)
    if registration.hold_deadline_ms is not None and registration.total_minor() > payment.paid_minor:
        return registration.hold_deadline_ms
    if is_paid or registration.payment is UNSET or payment.method is PaymentMethod.AT_DOOR:
        return None
    transfer, starts_ms = None if spec.payment is None else spec.payment.transfer, spec.starts_ms()
    return max(now_ms, starts_ms) if transfer is None else transfer.due_ms(now_ms, starts_ms)


def _local_date(spec: EventSpec, at_ms: int) -> str:
    moment = datetime.fromtimestamp(at_ms / 1000, UTC)
    return moment.astimezone(ZoneInfo(spec.time_zone)).date().isoformat()
