"""Asserts the invariants of a registration's account, and that its accounting journal rows add up to it.

An account holds charges (amounts owed) and funds (money received). A pot says what money is assigned to, such
as a price or a fee. If a stored registration has no account (`UNSET`), the account is derived.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from copy import copy

from msgspec import UNSET

from veltrix.domain.accounts.account import Account, Pot, RefundStatus
from veltrix.domain.accounts.journal import charges_between, entries_between
from veltrix.domain.events.event import EventStatus
from veltrix.domain.history.accounts import _full_account, account_of
from veltrix.domain.money.allocation import rates_of, settle

EXTERNAL_POTS = (Pot.OUTSIDE, Pot.TRANSIT)
"""Money outside any account: with the payer, or on its way between two registrations."""


def check_account(event, registration):
    """Assert the invariants that every account must satisfy."""
    account = account_of(event.spec, registration)
    assert sum(funds.amount_minor for funds in account.funds) == (
        registration.payment.paid_minor if registration.payment else 0
    )
    if event.status is not EventStatus.CANCELLED:
        assert account.total_minor() == registration.total_minor()
    assert all(row.amount_minor > 0 for row in (*account.funds, *account.charges))
    # Money may be `UNASSIGNED` only while a command is being decided.
    assert {funds.pot for funds in account.funds}.isdisjoint({*EXTERNAL_POTS, Pot.UNASSIGNED})
    # Subtract from each charge the funds that pay for it.
    unpaid = Counter(
        {(charge.ticket_number, charge.order, charge.pot): charge.amount_minor for charge in account.charges}
    )
    for funds in account.funds:
        if funds.pot in (Pot.PRICE, Pot.FEE):
            unpaid[funds.ticket_number, funds.order, funds.pot] -= funds.amount_minor
    assert min(unpaid.values(), default=0) >= 0, "no charge is paid more than once"
    # The money set aside for refunds equals the refunds that are under way.
    sending = [refund for refund in account.refunds if refund.status is RefundStatus.SENDING]
    assert account.funds_minor(Pot.SENDING) == sum(refund.amount_minor for refund in sending)
    if account.due_minor():
        assert account.spendable_minor() == account.funds_minor(Pot.PRICE, Pot.FEE), (
            "funds are unused despite a debt"
        )
    if registration.account is UNSET:
        derived = _full_account(
            registration, lambda ticket: rates_of(event.spec.ticket_type(ticket.ticket_type))
        )
        assert (account.charges, set(account.funds), account.payments, account.refunds) == (
            derived.charges, set(derived.funds), derived.payments, derived.refunds,
        ), "account_of must match the full derivation"  # fmt: skip
    else:
        # `settle` updates the charges and assigns funds to them. A stored account is already settled.
        resettled = copy(registration)
        settle(event, resettled)
        assert set(resettled.account.funds) == set(account.funds), "settling again moves nothing"
        assert set(resettled.account.charges) == set(account.charges), "settling again charges nothing"


class JournalSums:
    """Running totals of journal rows. Facts without an account have no rows, so theirs are derived."""

    def __init__(self):
        self.sums = defaultdict(Counter)  # the totals of charges and funds, by registration id
        self.transit = Counter()  # the money between two registrations, by payment id
        self.accounts = {}  # the latest account, by registration id

    def add(self, event, fact):
        """Assert that the registration's rows so far add up to its account."""
        registration, charges, entries = fact.registration, fact.charges, fact.entries
        check_account(event, registration)
        account = (
            Account(order="")
            if registration.is_test_mode
            else account_of(event.spec, registration).without_test_payments()
        )
        if registration.account is UNSET:
            before = self.accounts.get(registration.id, Account(order=""))
            charges = charges_between(before, account, today="")
            entries = entries_between(before, account, today="")
        self.accounts[registration.id] = account
        sums = self.sums[registration.id]
        for charge in charges:
            sums["charge", charge.order, charge.ticket_number, charge.pot] += charge.amount_minor
        for entry in entries:
            assert entry.amount_minor > 0
            for pot, ticket_number, sign in (
                (entry.from_pot, entry.from_ticket, -1),
                (entry.to_pot, entry.to_ticket, 1),
            ):
                if pot is Pot.TRANSIT:
                    self.transit[entry.payment] += sign * entry.amount_minor
                elif pot is not Pot.OUTSIDE:
                    sums[entry.payment, entry.order, ticket_number, pot] += sign * entry.amount_minor
        expected = Counter()
        for charge in account.charges:
            expected["charge", charge.order, charge.ticket_number, charge.pot] += charge.amount_minor
        for funds in account.funds:
            expected[funds.payment, funds.order, funds.ticket_number, funds.pot] += funds.amount_minor
        assert sums == expected
