"""Frozen steps of rules versions 7 to 10, which issue and correct invoices.

The first invoice is issued on request. After that, each decision that changes the amount to pay cancels the
invoice and usually issues a new one. An invoice for several dates is corrected only on request, because other
processes may decide those dates.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Final
from zoneinfo import ZoneInfo

from msgspec import UNSET, UnsetType

from veltrix.domain.commands import Actor, IssueInvoice
from veltrix.domain.events.event import EventSpec
from veltrix.domain.facts import INVOICE_ISSUED, PAYMENT_REVERSED, Fact, FactKind
from veltrix.domain.orders.registration import (
    LEGACY_INVOICE_DATE_OFFSET,
    EncryptedPayload,
    Invoice,
    InvoiceLine,
    PaymentMethod,
    PaymentState,
    Registration,
    RegistrationStatus,
)
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.rules.legacy import limits, methods
from veltrix.domain.rules.legacy.invoicing import (
    KEPT_IN_PART,
    invoice_lines,
    is_shared,
    open_invoice,
    passed_tickets,
    payload_of,
    says_the_same,
    total_of,
    was_shared,
    without_tickets,
)
from veltrix.domain.rules.legacy.passes import service_time
from veltrix.domain.rules.legacy.steps.common import after_change, find_any_registration
from veltrix.domain.state import EventState
from veltrix.domain.values import replace

INVOICES: Final = 7
"""The first rules version with invoices."""

ALWAYS_DUE: Final = 8
"""The first rules version in which an unpaid invoice has a due date even without a hold."""

CORRECTED_ON_REQUEST: Final = 9
"""The first rules version in which an invoice for several dates is corrected only on request.

A correction that Veltrix itself requests is addressed to the holder of the previous invoice.
"""

IN_PARTS: Final = 9
"""The first rules version in which a transferred ticket's lines are corrected only by its new registration.
"""

AFTER_GIVING_BACK: Final = 10
"""The first rules version in which a cancellation fee keeps the service date of earlier documents.

Since this version, an invoice for several dates also waits for a request after it was cancelled.
"""


@dataclass(frozen=True, slots=True)
class _OtherDates:
    """What an invoice says about other dates, and what was paid for them."""

    lines: tuple[InvoiceLine, ...] = ()
    paid_minor: int = 0


_NO_OTHER_DATES: Final = _OtherDates()


def issue_invoice(context: Context, body: IssueInvoice) -> StepResult:
    """Issue an invoice, even for a cancelled event. A valid earlier invoice is cancelled first."""
    registration = find_any_registration(context, body.registration)
    if isinstance(registration, StepResult):
        return registration
    if context.envelope.ticket_number is not None:
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "a ticket's link does not show what others pay")
    if methods.is_test_mode(registration):
        return refused(Refusal.PAYMENT_REFUSED, "nobody paid for practice tickets")
    corrects = context.envelope.actor is Actor.SYSTEM and context.state.rules_version >= CORRECTED_ON_REQUEST
    if len(registration.invoices or ()) >= limits.INVOICES_ASKED_MAX and not corrects:
        return refused(Refusal.PAYMENT_REFUSED, f"it has {limits.INVOICES_ASKED_MAX} invoices already")
    after = after_change(context, registration)
    others = _OtherDates(body.others or (), body.others_paid_minor or 0)
    header = _Header(body.prefix, body.language, after.holder, body.payload, others, body.elsewhere or ())
    if corrects:
        # Address the holder of the last invoice, or the original buyer (holder 1) if there is no invoice.
        holder = registration.invoices[-1].holder if registration.invoices else 1
        header = replace(header, holder=holder, elsewhere=passed_tickets(registration))
    _issue(context.event_state, after, context.now_ms, header, context.state.rules_version)
    if after.invoices == registration.invoices:
        return refused(
            Refusal.NOT_ACTIVE, f"the registration is {registration.status}, and nothing was paid for it"
        )
    fact = context.fact(FactKind.REGISTRATION_CHANGED, after)
    fact.reason = INVOICE_ISSUED
    return accepted(fact)


def correct_invoice(event: EventState, fact: Fact, now_ms: int, rules_version: int) -> None:
    """Correct the registration's invoice if this fact changed the amount to pay."""
    after = fact.registration
    if after is None:
        return
    stored = event.registrations.get(after.id)
    if stored is not None and len(stored.invoices or ()) > len(after.invoices or ()):
        after.invoices = stored.invoices  # an earlier fact of this decision wrote or corrected it
        after.invoice_wish = UNSET
    if after.invoices is UNSET:
        _issue_requested(event, after, now_ms, rules_version)
        return
    last = after.invoices[-1]
    if rules_version >= CORRECTED_ON_REQUEST and is_shared(after):
        return
    if rules_version >= AFTER_GIVING_BACK and was_shared(after):
        return
    others = _NO_OTHER_DATES if last.cancels or rules_version >= CORRECTED_ON_REQUEST else _copied_lines(last)
    charged = invoice_lines(event.event, after, last.language, rules_version)
    is_up_to_date = says_the_same(() if last.cancels else last.lines, (*charged, *others.lines))
    if not is_up_to_date or (rules_version >= KEPT_IN_PART and _wrongly_says_paid(fact, after, last)):
        header = _Header(
            last.prefix, last.language, last.holder, others=others, elsewhere=passed_tickets(after)
        )
        _issue(event, after, now_ms, header, rules_version)


def _copied_lines(last: Invoice) -> _OtherDates:
    """Return the lines that a correction copied from the previous invoice, up to rules version 8.

    From an event's thousandth ticket on, this wrongly charged a ticket again. Old logs must replay that way.
    """
    lines = tuple(line for line in last.lines if line.ticket_numbers[0] >= LEGACY_INVOICE_DATE_OFFSET)
    return _OtherDates(lines, last.others_paid_minor or 0)


def _wrongly_says_paid(fact: Fact, after: Registration, last: Invoice) -> bool:
    """Whether the invoice says "paid" although the payment has just been reversed."""
    paid_minor = 0 if after.payment is UNSET else after.payment.paid_minor
    says_paid = not last.cancels and last.paid_minor >= methods.invoice_total_minor(last)
    return (
        fact.reason == PAYMENT_REVERSED
        and says_paid
        and paid_minor + (last.others_paid_minor or 0) < methods.invoice_total_minor(last)
    )


def _issue_requested(event: EventState, after: Registration, now_ms: int, rules_version: int) -> None:
    """Issue the invoice that was requested at registration, once the buyer has to pay or has paid.

    An unfinished online payment is not invoiced. A ticket transfer discards the request.
    """
    wish, payment = after.invoice_wish, after.payment
    if wish is UNSET or wish.together:
        return
    if after.is_passed_on:
        after.invoice_wish = UNSET
        return
    if wish.receipt is True and methods.payment_state(after) is PaymentState.DUE:
        return
    awaits_money = payment is not UNSET and payment.method is PaymentMethod.TRANSFER
    if after.status is RegistrationStatus.CONFIRMED or (
        after.status is RegistrationStatus.HELD and awaits_money
    ):
        lines = invoice_lines(event.event, after, wish.language, rules_version)
        if any(line.price_minor for line in lines) and not methods.is_test_mode(after):
            header = _Header(wish.prefix, wish.language, after.holder, wish.payload)
            _issue(event, after, now_ms, header, rules_version)


def pass_on_invoice(result: StepResult) -> None:
    """Give the invoice of a ticket that was passed on to the ticket's new registration, so that it is
    corrected if the new holder gets the money back, and nobody gets another one for the same ticket."""
    given = next((fact for fact in result.facts if fact.kind is FactKind.REGISTRATION_TRANSFERRED), None)
    received = next((fact for fact in result.facts if fact.kind is FactKind.REGISTRATION_RECEIVED), None)
    if given is None or given.previous is None or received is None or received.registration is None:
        return
    before, new_registration = given.previous, received.registration
    invoice, number = open_invoice(before), given.ticket_number
    if invoice is None:
        return
    transferred_items = [item for item in before.items if item.active and item.number == number]
    transferred_items += [
        item for item in before.items if item.active and item.addon and item.addon.ticket == number
    ]
    new_numbers = {
        old.number: ticket.number
        for old, ticket in zip(transferred_items, new_registration.items, strict=True)
    }
    lines = tuple(
        replace(
            line,
            ticket_numbers=tuple(
                new_numbers[ticket_number]
                for ticket_number in line.ticket_numbers
                if ticket_number in new_numbers
            ),
        )
        for line in invoice.lines
        if not new_numbers.keys().isdisjoint(line.ticket_numbers)
    )
    if lines:
        payload = payload_of(before)
        # Holder versions begin at 1, so 0 says that the invoice's buyer never held the new registration.
        new_registration.invoices = (replace(invoice, lines=lines, payload=payload, received=True, holder=0),)


@dataclass(frozen=True, slots=True)
class _Header:
    """The data of an invoice apart from its own lines. A correction copies it from the previous invoice.

    `elsewhere` has the numbers of transferred tickets, whose lines are neither cancelled nor issued again.
    """

    prefix: str
    language: str
    holder: int
    payload: EncryptedPayload | UnsetType = UNSET
    others: _OtherDates = _NO_OTHER_DATES
    elsewhere: Sequence[int] = ()


def _issue(event: EventState, after: Registration, now_ms: int, header: _Header, rules_version: int) -> None:
    """Cancel the valid invoice, if any, and issue a new one if there is something to charge."""
    spec = event.event.spec
    documents = list(after.invoices or ())
    number = event.counters.last_invoice + 1
    date = _local_date(spec, now_ms)
    valid_invoice = open_invoice(after)
    lines = invoice_lines(event.event, after, header.language, rules_version)
    others = header.others
    documents_with_fee_dates = documents if rules_version >= AFTER_GIVING_BACK else []
    lines, starts, ends = _dated(lines, others.lines, service_time(spec, after), documents_with_fee_dates)
    if rules_version >= IN_PARTS:
        lines = without_tickets(lines, header.elsewhere)
        valid_invoice = _part_of(valid_invoice, header.elsewhere)
    if valid_invoice is not None:
        cancellation = replace(
            valid_invoice, number=number, date=date, cancels=True, about=valid_invoice.name
        )
        cancellation = replace(cancellation, due=UNSET, received=UNSET, payload=UNSET, version=after.version)
        documents.append(cancellation)
        number += 1
    replaced = documents[-1] if documents and documents[-1].cancels else None
    if lines and len(documents) < limits.INVOICES_MAX:
        paid_minor = 0 if after.payment is UNSET else after.payment.paid_minor
        due_ms = after.hold_deadline_ms if methods.total_minor(after) > paid_minor else None
        paid_minor += others.paid_minor
        owes = total_of(lines) > paid_minor
        if due_ms is None and owes and rules_version >= ALWAYS_DUE:
            due_ms = _due_ms(spec, after, now_ms)
        documents.append(
            Invoice(
                number,
                header.prefix,
                date,
                after.items[0].currency,
                lines,
                spec.title.best(header.language),
                starts,
                ends,
                header.language,
                header.holder,
                paid_minor,
                UNSET if due_ms is None else _local_date(spec, due_ms),
                about=UNSET if replaced is None else replaced.about,
                payload=header.payload,
                version=after.version,
                others_paid_minor=others.paid_minor or UNSET,
                partly=UNSET if replaced is None else replaced.partly,
            )
        )
    after.invoices = tuple(documents) or UNSET
    if documents:
        after.invoice_wish = UNSET


def _dated(
    own: tuple[InvoiceLine, ...],
    others: tuple[InvoiceLine, ...],
    service: tuple[str, str],
    before: Sequence[Invoice],
) -> tuple[tuple[InvoiceLine, ...], str, str]:
    """Return all lines, and the start and end of the service period.

    A fee keeps its date from the documents `before`, because the event may have moved since the cancellation.
    """
    earlier_days = {
        ticket_number: line.day
        for each in before
        for line in each.lines
        for ticket_number in line.ticket_numbers
    }

    def day_of(line: InvoiceLine, present: str) -> str:
        return (earlier_days.get(line.ticket_numbers[0]) if line.kept else None) or present

    if others:
        lines = (*(replace(line, day=service[0][: len("2031-03-18")]) for line in own), *others)
        days = [day_of(line, line.day or "") for line in lines]
        return (
            tuple(replace(each, day=day) for each, day in zip(lines, days, strict=True)),
            min(days),
            max(days),
        )
    if before and own and all(line.kept for line in own):
        return own, day_of(own[0], before[-1].starts), day_of(own[0], before[-1].ends)
    return own, *service


def _part_of(invoice: Invoice | None, elsewhere: Sequence[int]) -> Invoice | None:
    """Return the part of the valid invoice that this registration cancels, or None if no line is its own."""
    lines = () if invoice is None else without_tickets(invoice.lines, elsewhere)
    if invoice is None or not lines:
        return None
    return replace(invoice, lines=lines, partly=invoice.received is True or lines != invoice.lines or UNSET)


def _due_ms(spec: EventSpec, registration: Registration, now_ms: int) -> int | None:
    """Until when to pay for places that are not held. None if they are paid at the door."""
    if registration.payment is UNSET or registration.payment.method is PaymentMethod.AT_DOOR:
        return None
    transfer = None if spec.payment is None else spec.payment.transfer
    starts_ms = spec.planned_start_ms()
    return max(now_ms, starts_ms) if transfer is None else methods.due_ms(transfer, now_ms, starts_ms)


def _local_date(spec: EventSpec, at_ms: int) -> str:
    moment = datetime.fromtimestamp(at_ms / 1000, UTC)
    return moment.astimezone(ZoneInfo(spec.time_zone)).date().isoformat()
