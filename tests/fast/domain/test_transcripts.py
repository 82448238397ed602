"""Golden tests of the registration rules.

A transcript is a text file in tests/golden/transcripts that lists commands with their expected results.
Running its commands must reproduce the file exactly.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.domain.transcripts import run_transcript
from tests.support.goldens import Goldens
from tests.support.paths import GOLDEN

TRANSCRIPTS = sorted((GOLDEN / "transcripts").glob("*.txt"))


@pytest.mark.parametrize("path", TRANSCRIPTS, ids=lambda path: path.stem)
def test_replay_matches_the_transcript(goldens: Goldens, path: Path):
    goldens.check(f"transcripts/{path.name}", run_transcript(path).encode())


def test_at_least_eight_transcripts_are_found():
    """With a wrong path, the test above would silently run on no files."""
    assert len(TRANSCRIPTS) >= 8
