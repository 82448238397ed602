"""Rules for issuing the invoice of an order and for keeping it correct.

The buyer requests the first invoice, when registering (`invoice_wish`) or later. An invoice is never edited.
If Ada has invoice 1 for two tickets and cancels one, credit note 2 cancels that invoice, and invoice 3 shows
what she is charged now. Invoice 3 is then the open invoice. With `separate_invoices`, an addition to a paid
invoice gets another open invoice, and a correction replaces only the invoice that has the ticket.

An order is everything that one buyer is charged for, and `order` is its id. After a ticket transfer or a
booking of several dates, an order spans several registrations. Its documents are stored on one of them, the
billing registration, whose new version is `after`. Other processes may own the other registrations, so such
invoices are corrected only by a command from `features/invoices/reconciler.py`, which brings their lines
along.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial
from zoneinfo import ZoneInfo

from msgspec import UNSET, UnsetType

from veltrix.domain import limits
from veltrix.domain.commands import Actor, IssueInvoice
from veltrix.domain.events.event import EventSpec
from veltrix.domain.events.times import known_or
from veltrix.domain.facts import INVOICE_ISSUED, PAYMENT_REVERSED, Fact, FactKind
from veltrix.domain.money.allocation import settle
from veltrix.domain.money.day_refunds import refunded_days
from veltrix.domain.money.invoicing import (
    InvoiceCharges,
    amounts_of,
    invoice_payload,
    is_rebooked,
    is_wrongly_marked_paid,
    total_of,
    transferred_ticket_numbers,
    without_tickets,
)
from veltrix.domain.money.orders import order_of, order_of_holder
from veltrix.domain.money.separate_invoices import corrections
from veltrix.domain.money.vat import corrected_types
from veltrix.domain.orders.holder_versions import earlier_versions
from veltrix.domain.orders.registration import (
    ACTIVE,
    EncryptedPayload,
    Invoice,
    InvoiceLine,
    InvoiceWish,
    PaymentMethod,
    Registration,
    RegistrationStatus,
)
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.passes import service_time
from veltrix.domain.rules.billing import (
    charged_to,
    has_shared_invoice,
    invoiced_orders,
    invoices_of,
    open_invoice,
    open_invoices,
    order_awaiting_invoice,
)
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.rules.lookup import find_any_registration, next_version
from veltrix.domain.rules.restores import invoice_range
from veltrix.domain.state import EventState
from veltrix.domain.values import replace


@dataclass(frozen=True, slots=True)
class _Draft:
    """The inputs for a new invoice, other than the billing registration's own lines."""

    order: str
    prefix: str
    """The prefix of the invoice number."""
    language: str
    recipient: EncryptedPayload | UnsetType = UNSET
    """The encrypted invoice recipient. If unset, the recipient of the previous document is used."""
    other_charges: InvoiceCharges = InvoiceCharges()  # noqa: RUF009 - it is immutable
    """The lines and the paid amount from the order's other registrations."""
    due_ms: int | None = None
    """The payment deadline, if the order has several registrations."""
    omitted_tickets: Sequence[int] = ()
    """Ticket numbers to omit from the credit note, because another registration corrects them."""


def issue_invoice(context: Context, body: IssueInvoice) -> StepResult:
    """Issue an invoice, even for a cancelled event. If the order has an open invoice, credit it first."""
    registration = _find_for_buyer(context, body)
    if isinstance(registration, StepResult):
        return registration
    if context.envelope.ticket_number is not None:  # the request came through a single ticket's link
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "a ticket's link does not show what others pay")
    if registration.has_sample_invoice:
        return _request_sample_invoice(context, registration, body)
    is_correction = context.envelope.actor is Actor.SYSTEM
    if not is_correction and len(registration.invoices or ()) >= limits.REQUESTED_INVOICES_MAX:
        return refused(Refusal.PAYMENT_REFUSED, f"it has {limits.REQUESTED_INVOICES_MAX} invoices already")
    if body.order is UNSET:
        body = _with_order(body, registration, is_correction=is_correction)
    due_ms = registration.pay_by_ms or body.others_due_ms or None
    if due_ms and body.others_due_ms:
        due_ms = min(due_ms, body.others_due_ms)
    other_charges = InvoiceCharges(
        body.others or (), body.others_paid_minor or 0, body.others_paid_by_ticket or ()
    )
    omitted_tickets = body.elsewhere or ()
    after = next_version(context, registration)
    settle(context.event, after)
    draft = _Draft(
        order=body.order or "",
        prefix=body.prefix,
        language=body.language,
        recipient=body.payload,
        other_charges=other_charges,
        due_ms=due_ms,
        omitted_tickets=omitted_tickets,
    )
    issue = _correct if is_correction else _issue
    issue(context.event_state, after, context.now_ms, draft)
    if after.invoices == registration.invoices:
        # Nothing was issued. Tickets with `covered_minor` were paid for outside Veltrix.
        if registration.status in ACTIVE and any(
            ticket.covered_minor for ticket in registration.active_tickets()
        ):
            return refused(Refusal.PAYMENT_REFUSED, "nothing is charged here for these tickets")
        return refused(
            Refusal.NOT_ACTIVE, f"the registration is {registration.status}, and nothing is charged"
        )
    return accepted(context.fact(FactKind.REGISTRATION_CHANGED, after, reason=INVOICE_ISSUED))


def _request_sample_invoice(context: Context, registration: Registration, body: IssueInvoice) -> StepResult:
    """Store only the invoice's recipient, because test mode must not use up invoice numbers."""
    is_original_buyer = body.order == order_of_holder(registration, holder=1)
    if registration.invoice_wish is not UNSET or not is_original_buyer:
        return refused(Refusal.PAYMENT_REFUSED, "nobody paid for practice tickets")
    # `together` marks an invoice that also covers other registrations.
    request = InvoiceWish(body.prefix, body.language, body.payload, together=bool(body.others) or UNSET)
    after = next_version(context, registration, invoice_wish=request)
    return accepted(context.fact(FactKind.REGISTRATION_CHANGED, after, reason=INVOICE_ISSUED))


def _find_for_buyer(context: Context, body: IssueInvoice) -> Registration | StepResult:
    """Return the billing registration, or a refusal.

    A registrant must use the link of the order's buyer, who may have transferred the tickets since. A link
    carries a holder version (`holder`), which starts at 1 and rises with each transfer.
    """
    stored = context.event_state.registrations.get(body.registration)
    envelope = context.envelope
    former_holders = stored.former_holders if stored is not None else None
    for former in former_holders or ():
        if (former.order, former.holder) == (body.order, envelope.holder):
            # The link matches a former holder, so skip the check against the current holder.
            verified = replace(context, envelope=replace(envelope, holder=None), by_registrant=False)
            return find_any_registration(verified, body.registration)
    registration = find_any_registration(context, body.registration)
    if isinstance(registration, StepResult) or not context.by_registrant:
        return registration
    if body.order not in (UNSET, order_of(registration)):
        return refused(Refusal.ORGANIZER_MUST_CHANGE, "the order is somebody else's")
    return registration


def _with_order(body: IssueInvoice, registration: Registration, *, is_correction: bool) -> IssueInvoice:
    """Add the order id to a command that has none.

    If the invoice has none either, a transferred ticket took its share to its new registration.
    `elsewhere` lists such tickets, so that the credit note omits them.
    """
    order = order_of(registration)
    if is_correction:
        # Correct the last invoiced order, or the first buyer's order if there is no invoice.
        orders = invoiced_orders(registration)
        order = orders[-1] if orders else order_of_holder(registration, holder=1)
    invoice = open_invoice(registration, order)
    may_be_split = invoice is not None and invoice.order is UNSET
    return replace(
        body,
        order=order,
        elsewhere=tuple(transferred_ticket_numbers(registration)) if may_be_split else UNSET,
    )


def update_invoice(event: EventState, fact: Fact, now_ms: int) -> None:
    """Issue or correct the invoices of a fact's registration, so that they show what is charged now."""
    after = fact.registration
    if after is None or (after.invoices is UNSET and after.invoice_wish is UNSET):
        return  # no invoice was issued or requested
    stored = event.registrations.get(after.id)
    if stored is not None and len(stored.invoices or ()) > len(after.invoices or ()):
        after.invoices = stored.invoices  # an earlier fact of this decision issued them
        after.invoice_wish = stored.invoice_wish
    for order in invoiced_orders(after):
        if has_shared_invoice(after, order):
            continue
        last_document = invoices_of(after, order)[-1]
        invoices = open_invoices(after, order)
        charged = charged_to(order, event.event, after, last_document.language)
        amounts = partial(amounts_of, by_rate=corrected_types(event.event, after))
        invoiced_lines = (line for invoice in invoices for line in invoice.lines)
        is_outdated = amounts(invoiced_lines) != amounts(charged.lines)
        # `PAYMENT_REVERSED` marks the reversal of a wrongly recorded payment.
        shows_reversed_payment = fact.reason == PAYMENT_REVERSED and any(
            is_wrongly_marked_paid(invoice, charged.paid_for(invoice, invoices)) for invoice in invoices
        )
        draft = _Draft(order, last_document.prefix, last_document.language)
        # A sale is undone if nothing is charged after a reversal, a credit note, or a test key's payment.
        may_be_undone = fact.reason == PAYMENT_REVERSED or not invoices or after.is_test
        is_sale_undone = may_be_undone and not total_of(charged.lines)
        # An undone sale gets only a credit note.
        if is_sale_undone:
            for invoice in invoices:
                _add_credit_note(event, after, now_ms, draft, invoice)
        elif is_outdated or shows_reversed_payment:
            _correct(event, after, now_ms, draft)
    _issue_requested(event, after, now_ms)


def is_billable(registration: Registration) -> bool:
    """Return whether the registration can be invoiced: it is confirmed, or held for a bank transfer.

    A hold for an online payment is not invoiced, because the payment may never be completed.
    """
    if registration.status is RegistrationStatus.HELD and registration.payment is not UNSET:
        return registration.payment.method is PaymentMethod.TRANSFER
    return registration.status is RegistrationStatus.CONFIRMED


def _issue_requested(event: EventState, after: Registration, now_ms: int) -> None:
    """Issue the invoice requested at registration, if all of the order's tickets are in `after`."""
    request = after.invoice_wish
    order = order_awaiting_invoice(after)
    if request is UNSET or order is None or after.has_sample_invoice or not is_billable(after):
        return
    if request.together or request.withheld or is_rebooked(after) or transferred_ticket_numbers(after):
        return
    lines, paid_minor, _ = charged_to(order, event.event, after, request.language)
    # A buyer who asked for a receipt gets it only once everything is paid.
    if total_of(lines) and not (request.receipt and paid_minor < total_of(lines)):
        _issue(event, after, now_ms, _Draft(order, request.prefix, request.language, request.payload))


def _issue(event: EventState, after: Registration, now_ms: int, draft: _Draft) -> None:
    """Add credit notes for the order's open invoices, and one new invoice if anything is charged."""
    for invoice in open_invoices(after, draft.order):
        _add_credit_note(event, after, now_ms, draft, invoice)
    _add_invoice(event, after, now_ms, draft)


def _correct(event: EventState, after: Registration, now_ms: int, draft: _Draft) -> None:
    """Replace the order's outdated invoices, and invoice the tickets that were added."""
    invoices = open_invoices(after, draft.order)
    # An invoice without an `order` is always replaced as a whole.
    corrects_separately = event.event.spec.separate_invoices and invoices and invoices[0].order
    if not corrects_separately or draft.omitted_tickets:
        _issue(event, after, now_ms, draft)
        return
    charged = charged_to(draft.order, event.event, after, draft.language).plus(draft.other_charges)
    for replaced, other_tickets in corrections(event.event.id, invoices, charged):
        if replaced is not None:
            _add_credit_note(event, after, now_ms, draft, replaced)
        if total_of(charged.without(other_tickets).lines):
            _add_invoice(event, after, now_ms, draft, other_tickets, is_addition=replaced is None)


def _add_invoice(
    event: EventState,
    after: Registration,
    now_ms: int,
    draft: _Draft,
    other_tickets: Collection[int] = (),
    *,
    is_addition: bool = False,  # whether the invoice joins the open ones instead of replacing a credited one
) -> None:
    """Add an invoice for the order's charges, except those for the tickets of other invoices."""
    spec = event.event.spec
    order = draft.order
    earlier_documents = invoices_of(after, order)
    charged = charged_to(order, event.event, after, draft.language).without(other_tickets)
    other_charges = draft.other_charges.without(other_tickets)
    undated = not spec.has_date() or UNSET
    period = service_time(spec, after)
    lines, starts, ends = _with_service_days(
        charged.lines, other_charges.lines, period, earlier_documents, undated
    )
    if end_before_pause := _end_before_pause(spec, lines, starts, ends):
        ends, undated = end_before_pause, UNSET
    if not lines or len(earlier_documents) >= limits.INVOICES_MAX:
        return
    is_replacement = earlier_documents and earlier_documents[-1].cancels and not is_addition
    credit_note = earlier_documents[-1] if is_replacement else None
    paid_minor = charged.paid_minor + other_charges.paid_minor
    due_ms = None
    if paid_minor < total_of(lines):
        due_ms = draft.due_ms or after.pay_by_ms or _due_ms(spec, after, now_ms)
    invoice = Invoice(
        number=_next_number(event, after),
        prefix=draft.prefix,
        date=_local_date(spec, now_ms),
        currency=after.items[0].currency,
        lines=lines,
        title=spec.title.best(draft.language),
        starts=starts,
        ends=ends,
        language=draft.language,
        holder=_holder_of(after, order),
        paid_minor=paid_minor,
        due=UNSET if due_ms is None else _local_date(spec, due_ms),
        about=UNSET if credit_note is None else credit_note.about,  # the number of the replaced invoice
        payload=draft.recipient or _inherited_payload(after, earlier_documents[-1]),
        version=after.version,
        others_paid_minor=other_charges.paid_minor or UNSET,
        partly=UNSET if credit_note is None else credit_note.partly,
        order=order,
        range=_number_range(event),
        refunded_dates=tuple(day.starts_local[:10] for day in refunded_days(spec, after)) or UNSET,
        separate=bool(other_tickets and open_invoices(after, order)) or UNSET,
        undated=any(line.undated for line in lines) or undated,
    )
    _append_document(after, invoice)
    if order == order_awaiting_invoice(after):
        after.invoice_wish = UNSET


def _add_credit_note(
    event: EventState, after: Registration, now_ms: int, draft: _Draft, invoice: Invoice
) -> None:
    """Add a credit note for an open invoice, without `draft.omitted_tickets`."""
    if not (lines := without_tickets(invoice.lines, draft.omitted_tickets)):
        return
    credit_note = replace(
        invoice,
        number=_next_number(event, after),
        date=_local_date(event.event.spec, now_ms),
        lines=lines,
        due=UNSET,
        cancels=True,
        about=invoice.name,
        payload=_inherited_payload(after, invoice),
        received=UNSET,
        version=after.version,
        # `received` marks the new holder's part of an invoice that a ticket transfer has split.
        partly=invoice.received is True or lines != invoice.lines or UNSET,
        order=draft.order,
        range=_number_range(event),
        separate=len(open_invoices(after, draft.order)) > 1 or UNSET,
    )
    _append_document(after, credit_note)


def _append_document(after: Registration, document: Invoice) -> None:
    if document.undated:
        document = replace(document, postponement_in_xml=True)
    after.invoices = (*(after.invoices or ()), document)


def _next_number(event: EventState, after: Registration) -> int:
    """Return the next document number. The event's counter lacks the documents just added to `after`."""
    return max(event.counters.last_invoice, after.invoices[-1].number if after.invoices else 0) + 1


def _number_range(event: EventState) -> str | UnsetType:
    """Return the invoice number range that began with the last restore from a backup, if any."""
    return invoice_range(event.counters.restored_ms) if event.counters.restored_ms else UNSET


def _inherited_payload(after: Registration, previous: Invoice) -> EncryptedPayload | UnsetType:
    """Return the encrypted recipient for a document that succeeds `previous`.

    Return `UNSET` if `previous` is the registration's latest document, whose recipient applies implicitly.
    """
    return UNSET if previous is (after.invoices or ())[-1] else invoice_payload(after, previous)


def _holder_of(registration: Registration, order: str) -> int:
    """Return the holder version under which the order's buyer held this registration, or 0 if never."""
    if order == order_of(registration):
        return registration.holder
    for former in registration.former_holders or ():
        if former.order == order:
            return former.holder
    versions = map(registration.held_since, earlier_versions(registration.holder, registration.holder_skips))
    return next((holder for holder in versions if order_of_holder(registration, holder) == order), 0)


def _end_before_pause(spec: EventSpec, lines: Sequence[InvoiceLine], starts: str, ends: str) -> str:
    """Return the end of the last day that took place, if a paused course's invoice has only fees.

    Return "" if the invoice's period of service needs no shortening.
    """
    ends_as_scheduled = spec.has_date() and ends == spec.ends_local
    has_only_fees_without_day = all(line.kept and not line.day for line in lines)
    if ends_as_scheduled or not has_only_fees_without_day:
        return ""
    return max((day.ends_local for day in spec.held_days() if starts < day.ends_local <= ends), default="")


def _with_service_days(
    own_lines: tuple[InvoiceLine, ...],
    other_lines: tuple[InvoiceLine, ...],
    service_period: tuple[str, str],
    earlier_documents: Sequence[Invoice],
    undated: bool | UnsetType,
) -> tuple[tuple[InvoiceLine, ...], str, str]:
    """Return all invoice lines, and the start and end of the service period.

    If some lines belong to other occurrences of a series, every line is dated. A cancellation fee keeps its
    date from `earlier_documents`, because the occurrence may have been rescheduled since.
    """
    lines = (*own_lines, *other_lines)
    earlier_days = {
        (ticket_number, line.event): line.day
        for invoice in earlier_documents
        for line in invoice.lines
        for ticket_number in line.ticket_numbers
    }

    def day_of(line: InvoiceLine, default: str) -> str:
        """Return the earlier date of a cancellation fee (`line.kept`), or else the default."""
        if not line.kept:
            return default
        ticket_number = line.ticket_numbers[0]
        # `line.event` is unset on the billing registration's own lines and on those of old invoices.
        day_without_event = earlier_days.get((ticket_number, UNSET))
        return earlier_days.get((ticket_number, line.event), day_without_event) or default

    if any(line.day for line in other_lines):
        days = [day_of(line, line.day or service_period[0].partition("T")[0]) for line in lines]
        dated = tuple(
            replace(line, day=day, undated=line.undated if line.day else undated)
            for line, day in zip(lines, days, strict=True)
        )
        return dated, min(days), max(days)
    # If only cancellation fees remain, the invoice keeps its earlier service period.
    if earlier_documents and lines and all(line.kept for line in lines):
        return (
            lines,
            day_of(lines[0], earlier_documents[-1].starts),
            day_of(lines[0], earlier_documents[-1].ends),
        )
    return lines, *service_period


def _due_ms(spec: EventSpec, registration: Registration, now_ms: int) -> int | None:
    """Return the due time of an invoice without a hold deadline, or None if it is paid at the door."""
    if registration.payment is UNSET or registration.payment.method is PaymentMethod.AT_DOOR:
        return None
    transfer = None if spec.payment is None else spec.payment.transfer
    starts_ms = known_or(spec.remainder().starts_ms(), now_ms + limits.POSTPONED_HOLD_MS)
    return max(now_ms, starts_ms) if transfer is None else transfer.due_ms(now_ms, starts_ms)


def _local_date(spec: EventSpec, at_ms: int) -> str:
    moment = datetime.fromtimestamp(at_ms / 1000, UTC)
    return moment.astimezone(ZoneInfo(spec.time_zone)).date().isoformat()
