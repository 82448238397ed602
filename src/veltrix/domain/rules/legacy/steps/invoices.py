"""The steps of rules versions 7 to 10 for invoices.

Somebody asks for the first one, when they register or later. From then on, a decision that changes what the
registration has to pay also corrects its invoice: by a cancellation, and mostly by a new one. An invoice for
several dates is the exception: other processes may decide them, so whoever knows all asks for its correction.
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
"""The rules version from which on people get invoices."""

ALWAYS_DUE: Final = 8
"""The rules version from which on an invoice says until when to pay, also if nothing is held."""

CORRECTED_ON_REQUEST: Final = 9
"""The rules version from which on an invoice for several dates waits for a request to correct it, and such a
request of Veltrix itself is for whoever had the invoice before."""

IN_PARTS: Final = 9
"""The rules version from which on a correction leaves the lines of tickets that were passed on to their new
registrations. Before, both cancelled them."""

AFTER_GIVING_BACK: Final = 10
"""The rules version from which on what is kept has the day that it had on earlier documents, and an invoice
for several dates waits for a request also after it was cancelled."""


@dataclass(frozen=True, slots=True)
class _Others:
    """What an invoice says about other dates, and what was paid for them."""

    lines: tuple[InvoiceLine, ...] = ()
    paid_minor: int = 0


_NO_OTHERS: Final = _Others()


def issue_invoice(context: Context, body: IssueInvoice) -> StepResult:
    """Write an invoice, also after the event was cancelled. One that holds is cancelled before."""
    found = find_any_registration(context, body.registration)
    if isinstance(found, StepResult):
        return found
    if context.envelope.ticket_number is not None:
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "a ticket's link does not show what others pay")
    if methods.is_test_mode(found):
        return refused(Refusal.PAYMENT_REFUSED, "nobody paid for practice tickets")
    corrects = context.envelope.actor is Actor.SYSTEM and context.state.rules_version >= CORRECTED_ON_REQUEST
    if len(found.invoices or ()) >= limits.INVOICES_ASKED_MAX and not corrects:
        return refused(Refusal.PAYMENT_REFUSED, f"it has {limits.INVOICES_ASKED_MAX} invoices already")
    after = after_change(context, found)
    others = _Others(body.others or (), body.others_paid_minor or 0)
    head = _Head(body.prefix, body.language, after.holder, body.payload, others, body.elsewhere or ())
    if corrects:  # the first one is that of the order
        holder = found.invoices[-1].holder if found.invoices else 1
        head = replace(head, holder=holder, elsewhere=passed_tickets(found))
    _write(context.event_state, after, context.now_ms, head, context.state.rules_version)
    if after.invoices == found.invoices:
        return refused(Refusal.NOT_ACTIVE, f"the registration is {found.status}, and nothing was paid for it")
    fact = context.fact(FactKind.REGISTRATION_CHANGED, after)
    fact.reason = INVOICE_ISSUED
    return accepted(fact)


def correct_invoice(event: EventState, fact: Fact, now_ms: int, rules_version: int) -> None:
    """Let the registration's invoice say what it has to pay after this fact."""
    after = fact.registration
    if after is None:
        return
    known = event.registrations.get(after.id)
    if known is not None and len(known.invoices or ()) > len(after.invoices or ()):
        after.invoices = known.invoices  # an earlier fact of this decision wrote or corrected it
        after.invoice_wish = UNSET
    if after.invoices is UNSET:
        _write_wished(event, after, now_ms, rules_version)
        return
    last = after.invoices[-1]
    if rules_version >= CORRECTED_ON_REQUEST and is_shared(after):
        return
    if rules_version >= AFTER_GIVING_BACK and was_shared(after):
        return
    others = _NO_OTHERS if last.cancels or rules_version >= CORRECTED_ON_REQUEST else _copied(last)
    charged = invoice_lines(event.event, after, last.language, rules_version)
    same = says_the_same(() if last.cancels else last.lines, (*charged, *others.lines))
    if not same or (rules_version >= KEPT_IN_PART and _thanks_for_nothing(fact, after, last)):
        head = _Head(last.prefix, last.language, last.holder, others=others, elsewhere=passed_tickets(after))
        _write(event, after, now_ms, head, rules_version)


def _copied(last: Invoice) -> _Others:
    """What a correction took over from the invoice before, until rules version 8. That was wrong from an
    event's thousandth ticket on, which was charged once more with every change. Old logs replay so."""
    lines = tuple(line for line in last.lines if line.ticket_numbers[0] >= LEGACY_INVOICE_DATE_OFFSET)
    return _Others(lines, last.others_paid_minor or 0)


def _thanks_for_nothing(fact: Fact, after: Registration, last: Invoice) -> bool:
    """Whether the invoice says that it is paid, and that was a mistake."""
    paid_minor = 0 if after.payment is UNSET else after.payment.paid_minor
    said = not last.cancels and last.paid_minor >= methods.invoice_total_minor(last)
    return (
        fact.reason == PAYMENT_REVERSED
        and said
        and paid_minor + (last.others_paid_minor or 0) < methods.invoice_total_minor(last)
    )


def _write_wished(event: EventState, after: Registration, now_ms: int, rules_version: int) -> None:
    """Write the invoice that somebody asked for when they registered, once they have to pay or have paid.

    An online payment that nobody completes needs none. The next holder gets none: they did not ask.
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
            head = _Head(wish.prefix, wish.language, after.holder, wish.payload)
            _write(event, after, now_ms, head, rules_version)


def pass_on_invoice(decided: StepResult) -> None:
    """Give the invoice of a ticket that was passed on to the ticket's new registration, so that it is
    corrected if the new holder gets the money back, and nobody gets another one for the same ticket."""
    given = next((fact for fact in decided.facts if fact.kind is FactKind.REGISTRATION_TRANSFERRED), None)
    received = next((fact for fact in decided.facts if fact.kind is FactKind.REGISTRATION_RECEIVED), None)
    if given is None or given.previous is None or received is None or received.registration is None:
        return
    before, new = given.previous, received.registration
    invoice, ticket = open_invoice(before), given.ticket_number
    if invoice is None:
        return
    going = [item for item in before.items if item.active and item.number == ticket]
    going += [item for item in before.items if item.active and item.addon and item.addon.ticket == ticket]
    numbers = {old.number: ticket.number for old, ticket in zip(going, new.items, strict=True)}
    lines = tuple(
        replace(
            line,
            ticket_numbers=tuple(
                numbers[ticket_number] for ticket_number in line.ticket_numbers if ticket_number in numbers
            ),
        )
        for line in invoice.lines
        if not numbers.keys().isdisjoint(line.ticket_numbers)
    )
    if lines:
        payload = payload_of(before)
        new.invoices = (replace(invoice, lines=lines, payload=payload, received=True, holder=0),)


@dataclass(frozen=True, slots=True)
class _Head:
    """What invoices have apart from what is paid for. A correction has that of the invoice before. The lines
    of the tickets `elsewhere` are neither cancelled nor written again.
    """

    prefix: str
    language: str
    holder: int
    payload: EncryptedPayload | UnsetType = UNSET
    others: _Others = _NO_OTHERS
    elsewhere: Sequence[int] = ()


def _write(event: EventState, after: Registration, now_ms: int, head: _Head, rules_version: int) -> None:
    """Add a cancellation of the invoice that holds, and a new one if there is something to pay for."""
    spec, written, number = event.event.spec, list(after.invoices or ()), event.counters.last_invoice + 1
    date, holds = _local_date(spec, now_ms), open_invoice(after)
    lines, others = invoice_lines(event.event, after, head.language, rules_version), head.others
    before = written if rules_version >= AFTER_GIVING_BACK else []
    lines, starts, ends = _dated(lines, others.lines, service_time(spec, after), before)
    if rules_version >= IN_PARTS:
        lines, holds = without_tickets(lines, head.elsewhere), _part_of(holds, head.elsewhere)
    if holds is not None:
        cancellation = replace(holds, number=number, date=date, cancels=True, about=holds.name)
        cancellation = replace(cancellation, due=UNSET, received=UNSET, payload=UNSET, version=after.version)
        written.append(cancellation)
        number += 1
    replaced = written[-1] if written and written[-1].cancels else None
    if lines and len(written) < limits.INVOICES_MAX:
        paid_minor = 0 if after.payment is UNSET else after.payment.paid_minor
        due_ms = after.hold_deadline_ms if methods.total_minor(after) > paid_minor else None
        paid_minor += others.paid_minor
        owes = total_of(lines) > paid_minor
        if due_ms is None and owes and rules_version >= ALWAYS_DUE:
            due_ms = _due_ms(spec, after, now_ms)
        written.append(
            Invoice(
                number,
                head.prefix,
                date,
                after.items[0].currency,
                lines,
                spec.title.best(head.language),
                starts,
                ends,
                head.language,
                head.holder,
                paid_minor,
                UNSET if due_ms is None else _local_date(spec, due_ms),
                about=UNSET if replaced is None else replaced.about,
                payload=head.payload,
                version=after.version,
                others_paid_minor=others.paid_minor or UNSET,
                partly=UNSET if replaced is None else replaced.partly,
            )
        )
    after.invoices = tuple(written) or UNSET
    if written:
        after.invoice_wish = UNSET


def _dated(
    own: tuple[InvoiceLine, ...],
    others: tuple[InvoiceLine, ...],
    service: tuple[str, str],
    before: Sequence[Invoice],
) -> tuple[tuple[InvoiceLine, ...], str, str]:
    """All lines, and when the service starts and ends. What is kept stays at its time in the documents
    `before`: a date may have moved since somebody gave it back."""
    had = {
        ticket_number: line.day
        for each in before
        for line in each.lines
        for ticket_number in line.ticket_numbers
    }

    def day_of(line: InvoiceLine, present: str) -> str:
        return (had.get(line.ticket_numbers[0]) if line.kept else None) or present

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


def _part_of(holds: Invoice | None, elsewhere: Sequence[int]) -> Invoice | None:
    """What a registration cancels of the invoice that holds; None if all of it is left to others."""
    lines = () if holds is None else without_tickets(holds.lines, elsewhere)
    if holds is None or not lines:
        return None
    return replace(holds, lines=lines, partly=holds.received is True or lines != holds.lines or UNSET)


def _due_ms(spec: EventSpec, found: Registration, now_ms: int) -> int | None:
    """Until when to pay for places that are not held. None if they are paid at the door."""
    if found.payment is UNSET or found.payment.method is PaymentMethod.AT_DOOR:
        return None
    transfer, starts_ms = None if spec.payment is None else spec.payment.transfer, spec.planned_start_ms()
    return max(now_ms, starts_ms) if transfer is None else methods.due_ms(transfer, now_ms, starts_ms)


def _local_date(spec: EventSpec, at_ms: int) -> str:
    moment = datetime.fromtimestamp(at_ms / 1000, UTC)
    return moment.astimezone(ZoneInfo(spec.time_zone)).date().isoformat()
