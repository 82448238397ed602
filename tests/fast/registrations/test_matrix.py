"""Run every way of obtaining a ticket against a matrix of features and intervening changes."""

import pytest

from tests.support.matrix.axes import Way
from tests.support.matrix.cells import cells_of
from tests.support.matrix.playing import wrong_cells


@pytest.mark.parametrize("way", Way)
def test_every_way_to_a_ticket_matches_the_checkout_outcome_and_price(way, full):
    """Page, order, mail, invoice, refund and check-in agree, apart from the declared exceptions."""
    faults = wrong_cells(cells_of(way, full=full))
    assert not faults, "\n".join(faults)
