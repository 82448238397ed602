"""Sales by VAT rate follow from the rows of the journal."""

from veltrix.domain.account import MoneySource, Pot
from veltrix.domain.journal import Charge, Entry, EntryKind
from veltrix.invoices.uninvoiced_sales import SalesFold

DAY = "2031-03-04"
OUTSIDE, PRICE, OWED, FEE = (Pot.OUTSIDE, 0), (Pot.PRICE, 1), (Pot.OWED, 1), (Pot.FEE, 1)


def charge(amount_minor, tax_bp, pot=Pot.PRICE):
    return Charge("ada", 1, "std", pot, tax_bp, amount_minor, DAY)


def entry(amount_minor, origin, target, kind=EntryKind.ALLOCATION):
    return Entry("ada", kind, "pay_1", "ada", MoneySource.BY_HAND, amount_minor, *origin, *target, DAY)


def sales(*facts):
    """What each fact sells, by rate."""
    fold, changes = SalesFold(), []
    for rows in facts:
        charges, entries = ([row for row in rows if isinstance(row, kind)] for kind in (Charge, Entry))
        changes.append({sale.tax_bp: sale.amount_minor for sale in fold.apply("reg_1", charges, entries)})
    return changes


def test_a_sale_lasts_until_its_refund_is_sent():
    """It is reversed at the rates at which it was sold, and is a sale again if the refund fails."""
    assert sales(
        [charge(3000, 1900), charge(1000, 700)],
        [entry(4000, OUTSIDE, PRICE, EntryKind.PAYMENT)],
        [charge(-3000, 1900), charge(-1000, 700), entry(4000, PRICE, OWED)],
        [entry(4000, OWED, OUTSIDE, EntryKind.REFUND)],
        [entry(4000, OUTSIDE, OWED, EntryKind.REFUND_FAILED)],
    ) == [{}, {700: 1000, 1900: 3000}, {}, {700: -1000, 1900: -3000}, {700: 1000, 1900: 3000}]


def test_another_category_changes_the_rate_of_all_money_on_the_seat():
    """The refund of the difference then has the new rate."""
    assert sales(
        [charge(4000, 1900), entry(4000, OUTSIDE, PRICE, EntryKind.PAYMENT)],
        [charge(-4000, 1900), charge(2500, 700), entry(1500, PRICE, OWED)],
        [entry(1500, OWED, OUTSIDE, EntryKind.REFUND)],
    ) == [{1900: 4000}, {1900: -4000, 700: 4000}, {700: -1500}]


def test_the_rounding_of_a_fee_changes_no_rate():
    """A fee of one cent has only one of the seat's rates."""
    cancellation = [charge(-3000, 1900), charge(-1000, 700), charge(1, 1900, Pot.FEE)]
    assert sales(
        [charge(3000, 1900), charge(1000, 700), entry(4000, OUTSIDE, PRICE, EntryKind.PAYMENT)],
        [*cancellation, entry(1, PRICE, FEE), entry(3999, PRICE, OWED)],
    ) == [{700: 1000, 1900: 3000}, {}]


def test_money_for_a_cancelled_seat_is_a_sale_only_if_it_is_retained():
    """Rows that are converted from old rules put it on the seat."""
    undecided = Pot.UNDECIDED, 1
    assert sales(
        [charge(4000, 1900)],
        [charge(-4000, 1900)],
        [charge(4000, 1900, Pot.UNDECIDED), entry(4000, OUTSIDE, undecided, EntryKind.PAYMENT)],
        [entry(1000, undecided, FEE), entry(3000, undecided, OWED)],
        [entry(3000, OWED, OUTSIDE, EntryKind.REFUND)],
    ) == [{}, {}, {}, {1900: 1000}, {}]
