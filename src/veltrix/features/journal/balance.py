"""Checks continuously that a registration's journal rows add up to the account stored in the registration.

The journal records every change of a charge and every movement of money, while the account holds the current
totals. Each process checks the registrations for which it has just stored rows, and reports mismatches in a
metric and the log. `veltrix audit` is the complete check, which also covers money in transit between
registrations.
"""

from __future__ import annotations

from collections import Counter, OrderedDict
from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

from msgspec import UNSET

from veltrix.domain.accounts.account import Pot
from veltrix.domain.accounts.journal import POTS_OUTSIDE_ACCOUNT, Charge, Entry
from veltrix.domain.facts import NumberedFact
from veltrix.domain.history.accounts import derive_account
from veltrix.domain.money.allocation import rates_of
from veltrix.domain.orders.registration import Registration
from veltrix.features.journal.journal import scan_rows
from veltrix.foundation.web.meters import Meters
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import PortError
from veltrix.ports.journal import Cursor, JournalRow, JournalStore, RowFilter

_log = get_logger("registration")

JOURNAL_CHECKS_AT_ONCE: Final = 300  # registrations in each measurement
JOURNAL_UNCHECKED_MAX: Final = 10_000  # beyond that, the oldest are left to the audit

Sums = Counter[tuple[str, str, int, Pot]]
"""Amounts by payment, order, ticket number and pot (journal account). Charges have no payment."""


class _PendingCheck(NamedTuple):
    """A registration to check, as of its newest journal `row`, and the orders that its new rows affect."""

    row: JournalRow
    registration: Registration
    orders: set[str]


class BalanceCheck:
    def __init__(self, store: JournalStore, meters: Meters) -> None:
        self._store = store
        self._meters = meters
        self._pending_checks = OrderedDict[str, _PendingCheck]()

    def rows_stored(self, facts: Sequence[NumberedFact], rows: Sequence[JournalRow]) -> None:
        """Queue a check for each registration that has new rows. The check covers its earlier rows too."""
        registrations = {numbered.seq: numbered.fact.registration for numbered in facts}
        pending_checks = self._pending_checks
        for row in rows:
            if (registration := registrations[row.seq]) is not None:
                orders = (
                    pending_checks[registration.id].orders if registration.id in pending_checks else set()
                )
                pending_checks[registration.id] = _PendingCheck(row, registration, orders | {row.row.order})
        while len(pending_checks) > JOURNAL_UNCHECKED_MAX:
            pending_checks.popitem(last=False)

    async def check_next(self) -> None:
        """Check a limited number of registrations. After a `PortError`, the next call continues."""
        for _ in range(min(len(self._pending_checks), JOURNAL_CHECKS_AT_ONCE)):
            registration_id, pending = self._pending_checks.popitem(last=False)
            try:
                await self._check(pending)
            except PortError:
                self._pending_checks.setdefault(registration_id, pending).orders.update(pending.orders)
                raise

    async def _check(self, pending: _PendingCheck) -> None:
        newest_row = pending.row
        expected = sums_of_account(pending.registration)
        stored = [
            row.row
            for order in sorted(pending.orders | {order for _, order, _, _ in expected})
            async for row in scan_rows(self._store, RowFilter(newest_row.organizer, order))
            if row.registration == newest_row.registration and row.seq <= newest_row.seq
        ]
        if sums_of_rows(stored) == expected:
            self._meters.journal_checked(balanced=True)
            return
        cursor = (await self._store.cursors()).get(newest_row.partition, Cursor())
        if cursor.seq >= newest_row.seq:  # otherwise the partition is being rebuilt
            self._meters.journal_checked(balanced=False)
            _log.error(
                "journal_unbalanced", organizer=newest_row.organizer, registration=newest_row.registration
            )


def sums_of_rows(rows: Iterable[Charge | Entry]) -> Sums:
    """Return the totals of journal rows, in the form that `sums_of_account` returns."""
    sums = Sums()
    for row in rows:
        if isinstance(row, Charge):
            sums["", row.order, row.ticket_number, row.pot] += row.amount_minor
            continue
        for pot, ticket_number, sign in ((row.from_pot, row.from_ticket, -1), (row.to_pot, row.to_ticket, 1)):
            if pot not in POTS_OUTSIDE_ACCOUNT:
                sums[row.payment, row.order, ticket_number, pot] += sign * row.amount_minor
    return sums


def sums_of_account(registration: Registration) -> Sums:
    """Return the totals that the registration's journal rows must add up to."""
    sums = Sums()
    account = registration.account
    if registration.is_test_mode:
        return sums
    if account is UNSET:
        account = derive_account(registration, lambda _ticket: rates_of(None))
    account = account.without_test_payments()
    for charge in account.charges:
        sums["", charge.order, charge.ticket_number, charge.pot] += charge.amount_minor
    for funds in account.funds:
        sums[funds.payment, funds.order, funds.ticket_number, funds.pot] += funds.amount_minor
    return sums
