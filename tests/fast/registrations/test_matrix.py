"""Every way to a ticket, with every feature, whatever happens in between."""

import pytest

from tests.support.matrix.axes import Way
from tests.support.matrix.cells import cells_of
from tests.support.matrix.playing import wrong_cells


@pytest.mark.parametrize("way", Way)
def test_a_way_gives_the_checkouts_verdict_and_price(way, full):
    """Apart from the declared exceptions. Page, order, mail, invoice, refund and door all agree."""
    faults = wrong_cells(cells_of(way, full=full))
    assert not faults, "\n".join(faults)
