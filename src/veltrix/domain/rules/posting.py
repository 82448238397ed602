"""Adds derived data to each fact about a registration.

After a rule has produced a fact, `complete_fact` assigns reserved seats, updates the account, computes the
rows for the accounting journal and corrects the invoice. Individual rules therefore need not do so.
"""

from __future__ import annotations

from datetime import datetime
from functools import lru_cache
from typing import Final
from zoneinfo import ZoneInfo

from msgspec import UNSET

from veltrix.domain.accounts.account import Account
from veltrix.domain.accounts.journal import charges_between, entries_between
from veltrix.domain.facts import SEATS_CHANGED, SLOT_CANCELLED, Fact
from veltrix.domain.history.accounts import account_of, open_account
from veltrix.domain.money.allocation import settle
from veltrix.domain.money.entry_delays import record_entry_delays
from veltrix.domain.money.refunds import grant_terms
from veltrix.domain.money.vat import with_corrected_rates
from veltrix.domain.orders.registration import Registration, RegistrationStatus
from veltrix.domain.rules.deadlines import limit_holds
from veltrix.domain.rules.invoices import update_invoice
from veltrix.domain.rules.lookup import mark_account
from veltrix.domain.rules.seats.assigning import assign_seats
from veltrix.domain.slots.notes import note_for
from veltrix.domain.slots.private import record_smallest_groups
from veltrix.domain.state import EventState

_EMPTY_ACCOUNT: Final = Account("")
_MINUTE_MS: Final = 60_000


def complete_fact(event: EventState, fact: Fact, now_ms: int) -> None:
    """Complete a fact before it is applied.

    Free orders get no account, and test-mode orders no journal rows.
    """
    after = fact.registration
    if after is None:
        return
    # A ticket for a day or time slot lapses when that time has passed, and its hold (temporary reservation)
    # must not last longer.
    if event.lapses.are_possible and after.hold_deadline_ms:
        limit_holds(event, after, after.tickets(), now_ms)
    spec = event.event.spec
    before = event.registrations.get(after.id)
    # Tickets that get their place after the event has moved store the refund terms that apply now.
    if spec.refund_cutoffs or event.event.moves.rescheduled_ms:
        grant_terms(spec, before, after, now_ms)
    if spec.programme and after.payment:
        record_entry_delays(spec, before, after)
    if event.exclusive_slots:
        record_smallest_groups(spec, before, after)
    if before is not None and fact.reason == SLOT_CANCELLED:
        fact.note = note_for(event.event, before.places()) or None
    if after.invitation:
        _free_donors_invitation(after)
    # `occupancy` exists only for an event with a seating plan.
    if event.occupancy is not None:
        if fact.reason != SEATS_CHANGED:
            assign_seats(event, before, after)
    elif before is not None and before.status is RegistrationStatus.EXPIRED:
        assign_seats(event, before, after)  # it may name seats of a plan that was removed
    if before is not None:
        # A stored registration may have no account yet.
        open_account(spec, before, after)
    mark_account(after)
    if after.account is not UNSET:
        after.account = with_corrected_rates(event.event, after.account)
    # Recompute the account: what each ticket costs, and which payment covers it.
    settle(event.event, after)
    if after.account is not UNSET:
        old = _EMPTY_ACCOUNT if before is None or before.is_test_mode else account_of(spec, before)
        new = _EMPTY_ACCOUNT if after.is_test_mode else after.account
        today = _local_day(now_ms // _MINUTE_MS, spec.time_zone)
        # The journal gets the difference: `charges` are changes in what is owed, and `entries` are movements
        # of money.
        fact.charges, fact.entries = charges_between(old, new, today), entries_between(old, new, today)
    update_invoice(event, fact, now_ms)


def _free_donors_invitation(after: Registration) -> None:
    """Let an invitee who has returned all tickets, but not the donation, accept again."""
    if after.is_donation and not any(item.passed_on for item in after.items):
        after.invitation, after.donor_invitation = UNSET, after.invitation


@lru_cache(maxsize=64)
def _local_day(minute: int, zone: str) -> str:
    return datetime.fromtimestamp(minute * 60, ZoneInfo(zone)).date().isoformat()
