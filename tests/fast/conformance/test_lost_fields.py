"""The stories, the matrix and the season fail if the ledger does not store a field."""

from functools import partial

import pytest

from tests.support.matrix.axes import Way
from tests.support.matrix.cells import Cell
from tests.support.matrix.playing import find_mismatches
from tests.support.money_stories import story
from tests.support.money_stories.in_process import run_in_process
from tests.support.platform import running_platform
from tests.support.season import play as season
from tests.support.season.mutants import CONCERT
from tests.support.storage import reloading_decider
from veltrix.formats.encoding import wire

pytestmark = pytest.mark.extended

LOSS = "the ledger loses changes.events.event.vat"


@pytest.fixture(autouse=True)
def _vat_is_not_stored(monkeypatch):
    monkeypatch.setattr(wire, "_EVENT_STATE", [field for field in wire._EVENT_STATE if field[0] != "vat"])


def test_a_story_finds_the_loss():
    stories = (run_in_process(seed, partial(story.play, seed=seed)) for seed in story.INVOICE_SEEDS[:6])
    assert any(LOSS in str(played) for played in stories)


def test_the_matrix_finds_the_loss():
    assert LOSS in str(find_mismatches([Cell(Way.CHECKOUT, (), "VAT is corrected")]))


def test_a_season_finds_the_loss():
    assert LOSS in str(season.play(1, [CONCERT], {None: 1}))


@pytest.mark.parametrize("reloads", [False, True])
async def test_the_ledger_forgets_the_field_and_so_does_a_decider_that_reloads(monkeypatch, reloads):
    monkeypatch.setattr("tests.support.storage.RELOAD_SHARE", int(reloads))
    with reloading_decider(seed=0):
        async with running_platform() as platform:
            event = await platform.open_event()
            await platform.organizer.patch(f"/v1/events/{event}/categories/std", json={"tax_percent": 7})
            await platform.organizer.post(f"/v1/events/{event}/close")
            *_, closed = await platform.ledger.facts(0, 0, 100)
            assert (await platform.ledger.event(event)).event.vat.corrected == ()
            assert closed.fact.event_after.vat.corrected == (() if reloads else ("std",))
