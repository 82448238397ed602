"""Builds the webhook payloads about invoices, refunds, passes, series, disputes and invitations.

An endpoint receives these webhooks only if it subscribes to them by name. Most are derived from a fact, and
one fact can cause several. Series, disputes and invitations are stored outside the log, so
`foundation/records/record_webhooks.py` reports their changes instead. The payload types are part of the
public API.
"""

from __future__ import annotations

from collections.abc import Iterator
from enum import StrEnum
from typing import Final, NamedTuple

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.domain.accounts.account import Account, Refund, RefundStatus
from veltrix.domain.accounts.journal import EntryKind
from veltrix.domain.facts import (
    DATE_CHANGED,
    REFUND,
    REFUND_FAILED,
    REFUND_PROGRESS,
    VISIT_USED,
    VISITS_CORRECTED,
    FactKind,
    NumberedFact,
)
from veltrix.domain.history.accounts import order_of_invoice
from veltrix.domain.orders.registration import Invoice, Registration
from veltrix.formats.encoding.id_ranges import IdRanges
from veltrix.formats.encoding.public_facts import PublicDecision, PublicEvent, PublicRegistration, public_fact
from veltrix.formats.encoding.wire import FACT_VERSION, rfc3339


class ChangeKind(StrEnum):
    """The values are part of the published contract and never change."""

    INVOICE_ISSUED = "invoice.issued"
    """An invoice or a receipt was issued, except in test mode; `data` has `invoice` and `registration`."""
    CREDIT_NOTE_ISSUED = "invoice.credited"
    """A credit note was issued; `data` has `invoice` and `registration`."""
    REFUND_SENT = "refund.sent"
    """A refund was sent by a provider, by a bank or manually; `data` has `refund` and `registration`."""
    REFUND_FAILED = "refund.failed"
    """A refund failed, possibly after it was sent; `data` has `refund` and `registration`."""
    DISPUTE_OPENED = "dispute.opened"
    """A payer disputed an online payment; `data` has `dispute`."""
    DISPUTE_CHANGED = "dispute.changed"
    """A chargeback was made or reversed, or the dispute has another status; `data` has `dispute`."""
    SERIES_CREATED = "series.created"
    """A series was created; `data` has `series`."""
    SERIES_CHANGED = "series.changed"
    """The calendar or the settings of a series changed; `data` has `series`."""
    SERIES_DELETED = "series.deleted"
    """A series was dissolved; `data` has `series`."""
    OCCURRENCE_CHANGED = "series.date_changed"
    """A date was created, changed, opened, closed, cancelled, ended or deleted; `data` has `series`,
    `event_after` and `reason`."""
    PASS_CHANGED = "card.changed"  # noqa: S105 - a pass for several visits
    """A visit was taken from or returned to a pass, or the pass was corrected; `data` has `registration`."""
    INVITATION_SENT = "invitation.sent"
    """An invitation's mail was queued; `data` has `invitation`."""
    INVITATION_ACCEPTED = "invitation.accepted"
    """An invitation was accepted, with or without its link; `data` has `invitation` and `registration`."""
    INVITATION_DECLINED = "invitation.declined"
    """An invitation was declined, or its registration was cancelled or released; `data` has `invitation`."""
    INVITATION_REOPENED = "invitation.reopened"
    """An invitation is unanswered again, such as after its hold expired; `data` has `invitation`."""
    NOTE_CHANGED = "note.changed"
    """A registration's note or tags changed; `subject` is the registration's id."""
    TASKS_WAITING = "tasks.waiting"
    """Tasks are new, have further cases, or are near their deadline; `data` has `tasks`."""


CHANGE_KINDS: Final = frozenset(kind.value for kind in ChangeKind)


class PublicInvoice(msgspec.Struct):
    """An invoice or a credit note. `about` is the number of the document that it cancels or replaces, and
    `url` the address of its PDF in the API."""

    number: str
    order: str
    date: str
    total_minor: int
    currency: str
    about: str | None
    url: str


class PublicRefund(msgspec.Struct):
    """A refund of parts of these `payments`. `source` is how it is sent."""

    id: str
    amount_minor: int
    currency: str
    source: str
    payments: list[str]


class PublicDispute(msgspec.Struct):
    """The dispute of an online payment. The payer's bank holds `withdrawn_minor` of it."""

    payment: str
    registration: str
    disputed: bool
    withdrawn_minor: int
    currency: str
    status: str | None = None


class PublicTask(msgspec.Struct):
    """Something that waits for the organizer, in an event or in the whole organization."""

    id: str
    kind: str
    event: str | None
    count: int
    text: str
    subject: str
    url: str
    role: str
    urgent: bool
    deadline: str | None


class ChangeData(msgspec.Struct, omit_defaults=True):
    """The subject of a change. `series` is the id of a series, and `reason` the kind of fact about its date.
    `invitation` is the number of an invitation."""

    organizer: str
    event: str | UnsetType = UNSET
    registration: PublicRegistration | UnsetType = UNSET
    event_after: PublicEvent | UnsetType = UNSET
    invoice: PublicInvoice | UnsetType = UNSET
    refund: PublicRefund | UnsetType = UNSET
    dispute: PublicDispute | UnsetType = UNSET
    series: str | UnsetType = UNSET
    reason: str | UnsetType = UNSET
    invitation: int | UnsetType = UNSET
    tasks: list[PublicTask] | UnsetType = UNSET
    ticket_number: int | UnsetType = msgspec.field(default=UNSET, name="seat")
    decision: PublicDecision | UnsetType = UNSET


class ChangeEvent(msgspec.Struct, omit_defaults=True):
    """A change as a CloudEvent. If a fact caused it, it has that fact's `partitionkey` and `sequence`."""

    specversion: str
    id: str
    source: str
    type: str
    time: str
    subject: str
    datacontenttype: str
    data: ChangeData
    partitionkey: str | UnsetType = UNSET
    sequence: str | UnsetType = UNSET
    traceparent: str | UnsetType = UNSET


class RecordChange(msgspec.Struct):
    """A change of a record outside the log, as it is stored until it is sent."""

    id: str
    kind: ChangeKind
    subject: str
    data: ChangeData


class FactChange(NamedTuple):
    """A change derived from a fact. `subject` is the id or number of the changed object."""

    kind: ChangeKind
    subject: str
    detail: Invoice | Refund | None = None


def changes_of(numbered_fact: NumberedFact) -> list[FactChange]:
    """Return the changes derived from a fact.

    Queued webhooks refer to a change by its position in this list, so new kinds must be appended.
    """
    fact = numbered_fact.fact
    registration = numbered_fact.fact.registration
    if registration is None:
        spec = None if fact.event_after is None else fact.event_after.spec
        sends_no_webhook = fact.kind in (FactKind.EVENT_REMINDED, FactKind.EVENT_RESTORED)
        if spec is None or spec.series is None or spec.sells_passes or sends_no_webhook:
            return []
        return [FactChange(ChangeKind.OCCURRENCE_CHANGED, spec.series.id)]
    changes = [] if registration.account is UNSET else [*_refund_changes(numbered_fact, registration.account)]
    for invoice in registration.invoices or ():
        # Only documents issued by this change count, not copies that came with a transferred ticket.
        if invoice.version == registration.version and not invoice.received:
            kind = ChangeKind.CREDIT_NOTE_ISSUED if invoice.cancels else ChangeKind.INVOICE_ISSUED
            changes.append(FactChange(kind, invoice.name, invoice))
    if fact.reason in (VISIT_USED, VISITS_CORRECTED):
        changes.append(FactChange(ChangeKind.PASS_CHANGED, registration.id))
    return changes


def invitation_subject(event: str, number: int) -> str:
    return f"{event}/{number}"


def _refund_changes(numbered_fact: NumberedFact, account: Account) -> Iterator[FactChange]:
    """Yield a change if this fact completed or failed a refund, which is always the last of its account.

    The fact's reason alone is not enough, because other changes use some of the same reasons. Where no
    journal entry shows the refund (test mode has none), the refund's time must equal the fact's.
    """
    if not account.refunds:
        return
    fact = numbered_fact.fact
    refund = account.refunds[-1]
    has_just_ended = refund.at_ms == numbered_fact.log_time_ms
    if refund.status is RefundStatus.FAILED:
        if fact.reason == REFUND_FAILED or (fact.reason == REFUND_PROGRESS and has_just_ended):
            yield FactChange(ChangeKind.REFUND_FAILED, refund.id, refund)
    elif refund.status is RefundStatus.SENT and fact.kind is FactKind.REGISTRATION_PAYMENT_RECORDED:
        if fact.entries:
            is_sent = any(entry.kind is EntryKind.REFUND for entry in fact.entries)
        else:
            is_sent = fact.reason in (REFUND, DATE_CHANGED) and has_just_ended
        if is_sent:
            yield FactChange(ChangeKind.REFUND_SENT, refund.id, refund)


def encode_fact_change(
    numbered_fact: NumberedFact, position: int, base_url: str, id_ranges: IdRanges
) -> bytes:
    """Encode the webhook body for the change at the 1-based `position` in `changes_of(numbered_fact)`."""
    change = changes_of(numbered_fact)[position - 1]
    fact = public_fact(numbered_fact, base_url, id_ranges)
    registration = numbered_fact.fact.registration
    data = ChangeData(fact.data.organizer, fact.data.event, fact.data.registration, fact.data.event_after)
    if registration is None:
        data.series, data.reason = change.subject, numbered_fact.fact.kind.value
    elif isinstance(change.detail, Invoice):
        data.invoice = _public_invoice(registration, change.detail, base_url)
    elif isinstance(change.detail, Refund):
        data.refund = _public_refund(registration, change.detail)
    event = _cloud_event(f"{fact.id}-{position}", change.kind, change.subject, fact.time, data, base_url)
    event.partitionkey, event.sequence, event.traceparent = fact.partitionkey, fact.sequence, fact.traceparent
    return msgspec.json.encode(event)


def encode_record_change(change: RecordChange, at_ms: int, base_url: str) -> bytes:
    event = _cloud_event(change.id, change.kind, change.subject, rfc3339(at_ms), change.data, base_url)
    return msgspec.json.encode(event)


def _cloud_event(
    change_id: str, kind: ChangeKind, subject: str, time: str, data: ChangeData, base_url: str
) -> ChangeEvent:
    type_ = f"veltrix.{kind}.v{FACT_VERSION}"
    return ChangeEvent("1.0", change_id, base_url, type_, time, subject, "application/json", data)


def _public_invoice(registration: Registration, invoice: Invoice, base_url: str) -> PublicInvoice:
    return PublicInvoice(
        invoice.name,
        order_of_invoice(registration, invoice),
        invoice.date,
        invoice.total_minor(),
        invoice.currency,
        invoice.about or None,
        f"{base_url}/v1/registrations/{registration.id}/invoices/{invoice.number}/pdf",
    )


def _public_refund(registration: Registration, refund: Refund) -> PublicRefund:
    payments = list(dict.fromkeys(part.payment for part in refund.parts))
    currency = registration.items[0].currency
    return PublicRefund(refund.id, refund.amount_minor, currency, refund.source.value, payments)
