"""Unit tests of `SalesAccumulator`, which derives sales by VAT rate from the rows of the money journal.

A charge records what a buyer owes. An entry moves money between pots (accounts), written here as (pot, ticket
number): `OUTSIDE` is the payer, `PRICE` pays for a ticket, `OWED` awaits a refund, `FEE` is kept after a
cancellation, and `UNDECIDED` awaits the organizer's decision. Amounts are in cents, and the rate 1900 is 19%.
"""

from veltrix.domain.accounts.account import MoneySource, Pot
from veltrix.domain.accounts.journal import Charge, Entry, EntryKind
from veltrix.features.invoices.uninvoiced_sales import SalesAccumulator

DAY = "2031-03-04"
OUTSIDE, PRICE, OWED, FEE = (Pot.OUTSIDE, 0), (Pot.PRICE, 1), (Pot.OWED, 1), (Pot.FEE, 1)


def charge(amount_minor, tax_bp, pot=Pot.PRICE):
    return Charge(
        "ada", ticket_number=1, ticket_type="std", pot=pot, tax_bp=tax_bp, amount_minor=amount_minor, day=DAY
    )


def entry(amount_minor, origin, target, kind=EntryKind.ALLOCATION):
    (from_pot, from_ticket), (to_pot, to_ticket) = origin, target
    return Entry(
        order="ada",
        kind=kind,
        payment="pay_1",
        payer="ada",
        source=MoneySource.BY_HAND,
        amount_minor=amount_minor,
        from_pot=from_pot,
        from_ticket=from_ticket,
        to_pot=to_pot,
        to_ticket=to_ticket,
        day=DAY,
    )


def sales_per_step(*steps):
    """Apply each list of rows in turn, and return the change in sales by VAT rate for each list."""
    fold = SalesAccumulator()
    changes = []
    for rows in steps:
        charges, entries = ([row for row in rows if isinstance(row, kind)] for kind in (Charge, Entry))
        changes.append({sale.tax_bp: sale.amount_minor for sale in fold.apply("reg_1", charges, entries)})
    return changes


def test_refund_reverses_a_sale_and_a_failed_refund_restores_it():
    assert sales_per_step(
        [charge(3000, 1900), charge(1000, 700)],
        [entry(4000, OUTSIDE, PRICE, EntryKind.PAYMENT)],
        [charge(-3000, 1900), charge(-1000, 700), entry(4000, PRICE, OWED)],
        [entry(4000, OWED, OUTSIDE, EntryKind.REFUND)],
        [entry(4000, OUTSIDE, OWED, EntryKind.REFUND_FAILED)],
    ) == [{}, {700: 1000, 1900: 3000}, {}, {700: -1000, 1900: -3000}, {700: 1000, 1900: 3000}]


def test_changing_ticket_type_moves_the_paid_amount_to_the_new_rate():
    assert sales_per_step(
        [charge(4000, 1900), entry(4000, OUTSIDE, PRICE, EntryKind.PAYMENT)],
        [charge(-4000, 1900), charge(2500, 700), entry(1500, PRICE, OWED)],
        [entry(1500, OWED, OUTSIDE, EntryKind.REFUND)],
    ) == [{1900: 4000}, {1900: -4000, 700: 4000}, {700: -1500}]


def test_the_rounding_of_a_fee_changes_no_rate():
    """A fee of one cent can carry only one of the ticket's two VAT rates."""
    cancellation = [charge(-3000, 1900), charge(-1000, 700), charge(1, 1900, Pot.FEE)]
    assert sales_per_step(
        [charge(3000, 1900), charge(1000, 700), entry(4000, OUTSIDE, PRICE, EntryKind.PAYMENT)],
        [*cancellation, entry(1, PRICE, FEE), entry(3999, PRICE, OWED)],
    ) == [{700: 1000, 1900: 3000}, {}]


def test_payment_for_a_cancelled_ticket_is_a_sale_only_if_retained():
    """Rows converted from data that predates the journal allocate such a payment to the ticket."""
    undecided = Pot.UNDECIDED, 1
    assert sales_per_step(
        [charge(4000, 1900)],
        [charge(-4000, 1900)],
        [charge(4000, 1900, Pot.UNDECIDED), entry(4000, OUTSIDE, undecided, EntryKind.PAYMENT)],
        [entry(1000, undecided, FEE), entry(3000, undecided, OWED)],
        [entry(3000, OWED, OUTSIDE, EntryKind.REFUND)],
    ) == [{}, {}, {}, {1900: 1000}, {}]
