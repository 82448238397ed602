"""Long scenarios as readable transcripts, in tests/golden/transcripts."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.domain.transcripts import played
from tests.support.goldens import Goldens
from tests.support.paths import GOLDEN

TRANSCRIPTS = sorted((GOLDEN / "transcripts").glob("*.txt"))


@pytest.mark.parametrize("path", TRANSCRIPTS, ids=lambda path: path.stem)
def test_the_evening_goes_as_it_is_told(goldens: Goldens, path: Path):
    """Every command of the transcript leads to what stands below it."""
    goldens.check(f"transcripts/{path.name}", played(path).encode())


def test_there_are_transcripts():
    """None was lost."""
    assert len(TRANSCRIPTS) >= 8
