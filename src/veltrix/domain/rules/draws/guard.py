"""Protects the entry list of a draw whose winners are publicly verifiable.

Before closing, removals from the list are recorded for publication; after closing, entries are locked. The
decider passes each rule's result through `guard_entries`. The guard inspects the resulting facts instead of
the command, so a new rule cannot bypass it.
"""

from __future__ import annotations

from dataclasses import replace

from msgspec import UNSET

from veltrix.domain import limits
from veltrix.domain.commands import ErasePerson
from veltrix.domain.draws.model import DrawPhase, Entry
from veltrix.domain.draws.protocol import EntryOutcome, Removal
from veltrix.domain.facts import (
    ADDRESS_CORRECTED,
    CONSENT_WITHDRAWN,
    ERASURE,
    WITHDRAWAL_DEFERRED,
    Fact,
    FactKind,
)
from veltrix.domain.orders.registration import Registration, RegistrationStatus
from veltrix.domain.outcomes import Refusal, StepResult
from veltrix.domain.rules.admission import is_on_sale
from veltrix.domain.rules.context import Context, accepted, refused
from veltrix.domain.rules.lookup import next_version


def guard_entries(context: Context, decided: StepResult) -> StepResult:
    """Refuse a decision that changes a locked entry; otherwise update the draw entries in its facts."""
    event = context.event
    if event.spec.draw is None or not event.has_pending_draw:
        return decided
    publishes_removals = event.spec.draw.publishes_removals
    # `spec.draw` holds the draw's settings. `event.draw` holds its progress, and exists once the list is
    # final.
    is_list_frozen = event.draw is not None
    for fact in decided.facts:
        after = fact.registration
        # Only entries that are on the list and have no outcome yet need protection.
        if after is None or not after.entry or after.entry.outcome:
            continue
        before = context.event_state.registrations.get(after.id)
        if before is None or not before.entry or not (before.entry.listed or after.entry.listed):
            continue
        if after.status is not RegistrationStatus.ENTERED:
            # The entry was withdrawn, cancelled or erased. A frozen list cannot lose entries, so there it
            # stays listed, with an outcome that says why the draw skips it.
            outcome = _why_skipped(context)
            has_closed = event.draw_phase(context.now_ms) is not DrawPhase.OPEN
            if publishes_removals and has_closed and outcome is EntryOutcome.WITHDRAWN:
                return _defer_withdrawal(context, before, before.entry)
            after.entry = replace(
                after.entry,
                listed=is_list_frozen,
                outcome=outcome if is_list_frozen else UNSET,
                withdrew_late=UNSET,
            )
        elif reason := _why_locked(context, fact, before, after):
            return refused(Refusal.ENTRY_LOCKED, reason)
        elif fact.reason == ADDRESS_CORRECTED:
            # The entry leaves the list until its new address is confirmed.
            after.status = RegistrationStatus.UNVERIFIED
            after.entry = Entry(before.entry.mailbox, before.entry.arrival)
        else:
            # The tickets may have changed, so recompute the seats needed from each pool.
            after.entry = replace(after.entry, need=context.event_state.need_of(_ticket_types(after)))
        if publishes_removals and not is_list_frozen and (removal := _removal(context, before, after)):
            after.entry = replace(after.entry, removal=removal)
    return decided


def _defer_withdrawal(context: Context, registration: Registration, entry: Entry) -> StepResult:
    """Postpone a withdrawal until the entry's turn, so that withdrawing cannot make another entry win."""
    if entry.withdrew_late:
        return accepted()
    after = next_version(context, registration, entry=replace(entry, withdrew_late=True))
    return accepted(context.fact(FactKind.REGISTRATION_CHANGED, after, reason=WITHDRAWAL_DEFERRED))


def _removal(context: Context, before: Registration, after: Registration) -> Removal | None:
    """Return the removal to publish, if any.

    A changed address or tickets changed by the organizer count too, because they can also cost an entrant
    their chance.
    """
    if after.status is RegistrationStatus.UNVERIFIED:
        return Removal.CHANGED
    if after.status is not RegistrationStatus.ENTERED:
        return Removal(_why_skipped(context))
    has_same_types = _ticket_types(after) == _ticket_types(before)
    return None if context.by_registrant or has_same_types else Removal.CHANGED


def _why_skipped(context: Context) -> EntryOutcome:
    if isinstance(context.envelope.body, ErasePerson):
        return EntryOutcome.ERASED
    return EntryOutcome.WITHDRAWN if context.by_registrant else EntryOutcome.CANCELLED


def _why_locked(context: Context, fact: Fact, before: Registration, after: Registration) -> str | None:
    """Return why this change to a listed entry is forbidden, or None if it is allowed."""
    event = context.event_state
    if event.event.draw_phase(context.now_ms) is not DrawPhase.OPEN:
        only_removes_data = fact.reason in (ERASURE, CONSENT_WITHDRAWN)
        is_changed = not only_removes_data and _locked_fields(after) != _locked_fields(before)
        return "entries have closed" if is_changed else None
    # `held_mailboxes` counts the mailboxes reserved for entries whose corrected address is unconfirmed.
    if fact.reason == ADDRESS_CORRECTED and event.counters.held_mailboxes >= limits.DRAW_CORRECTIONS_MAX:
        return f"{limits.DRAW_CORRECTIONS_MAX} corrected addresses are not confirmed yet"
    if context.by_registrant:
        return None
    # The organizer must not favour an entrant with a ticket type that is hidden, needs an access code
    # (`event.locked`) or is not on sale.
    for key in _ticket_types(after):
        ticket_type = event.event.spec.ticket_type(key)
        if ticket_type is None or key in _ticket_types(before):
            continue
        if ticket_type.hidden or key in event.locked or not is_on_sale(context, ticket_type):
            return f"other entrants cannot choose category {key!r}"
    return None


def _locked_fields(registration: Registration) -> tuple[object, ...]:
    """Return the fields that are locked once entries close: the entrant and the tickets, but not payments."""
    # `person` is the hash of the address, and `holder` rises with a transfer.
    tickets = [(ticket.ticket_type, ticket.payload) for ticket in registration.active_tickets()]
    return registration.person, registration.holder, registration.payload, tickets


def _ticket_types(registration: Registration) -> tuple[str, ...]:
    return tuple(ticket.ticket_type for ticket in registration.tickets())
