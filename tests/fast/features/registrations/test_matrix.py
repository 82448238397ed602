"""Tests that every way to get a ticket (waitlist, import, box office and so on) matches the normal checkout.

A cell of the matrix combines one way with event features and a change made in the meantime. `find_mismatches`
runs the cells and compares them with the independent model in tests/support/matrix. Without pytest's `--full`
option, only a sample runs.
"""

import pytest

from tests.support.matrix.axes import Way, WayOut
from tests.support.matrix.cells import cells_ending_with, cells_of
from tests.support.matrix.playing import find_mismatches

pytestmark = pytest.mark.extended


@pytest.mark.parametrize("way", Way)
def test_every_way_to_a_ticket_matches_the_checkout_outcome_and_price(way, full):
    """Page, order, mail, invoice, refund and check-in agree, apart from the declared exceptions."""
    faults = find_mismatches(cells_of(way, full=full))
    assert not faults, "\n".join(faults)


@pytest.mark.parametrize("way_out", WayOut)
def test_every_way_out_refunds_what_the_model_and_its_preview_say(way_out, full):
    faults = find_mismatches(cells_ending_with(way_out, full=full))
    assert not faults, "\n".join(faults)
