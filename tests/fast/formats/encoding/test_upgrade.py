"""Tests that an old process rejects commands and facts in a newer format.

It can meet them during a rolling upgrade. The tests raise the version number in the golden sample files.
"""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.support.paths import GOLDEN
from veltrix.domain.outcomes import Refusal
from veltrix.formats.encoding.wire import (
    COMMAND_VERSION,
    FACT_VERSION,
    WireError,
    decode_command,
    decode_fact,
)


@pytest.mark.parametrize("path", sorted((GOLDEN / "commands").glob("v1/*.json")), ids=lambda path: path.stem)
def test_newer_command_is_refused_as_an_unknown_version(path: Path):
    newer = {
        **json.loads(path.read_text(encoding="utf-8")),
        "v": COMMAND_VERSION + 1,
        "body": ["new", "shape"],
    }
    with pytest.raises(WireError) as raised:
        decode_command(json.dumps(newer).encode())
    assert raised.value.refusal is Refusal.UNKNOWN_VERSION


def test_newer_fact_is_rejected():
    """A consumer treats the rejected fact as missing, and reads it from the database instead."""
    for path in (GOLDEN / "facts").glob("v1/*.json"):
        fact = json.loads(path.read_text(encoding="utf-8"))
        fact["type"] = fact["type"].replace(f".v{FACT_VERSION}", f".v{FACT_VERSION + 1}")
        with pytest.raises(WireError):
            decode_fact(json.dumps(fact).encode())


def test_every_version_that_was_ever_written_has_its_golden_files():
    for kind, newest in (("commands", COMMAND_VERSION), ("facts", FACT_VERSION)):
        versions = {path.name for path in (GOLDEN / kind).iterdir()}
        assert versions == {f"v{number}" for number in range(1, newest + 1)}
