"""Tests that a restore finds the erasures of personal data logged after the restore point, even if older
parts of the SQLite command log are damaged.

These erasures must be repeated, or the restore would bring the data back.
"""

import shutil
import sqlite3
from contextlib import closing

import pytest

from tests.support.wire.examples import ENVELOPES
from veltrix.adapters.sqlite import SqliteLog
from veltrix.domain.commands import ErasePerson
from veltrix.formats.encoding.wire import encode_command
from veltrix.ops.restoring.later_erasures import later_erasures
from veltrix.ports.errors import Mismatch

ERASURE = encode_command(
    next(envelope for envelope in ENVELOPES.values() if isinstance(envelope.body, ErasePerson))
)
"""A sample `ErasePerson` command, encoded as a log record."""


def append(path, first_id, values):
    with closing(sqlite3.connect(path)) as log, log:
        log.executemany("INSERT INTO records VALUES (?, 0, ?, '', '')", enumerate(values, first_id))


def damage_page_with(path, value):
    """Corrupt the SQLite page that contains `value` by zeroing its first byte, the page type."""
    content = bytearray(path.read_bytes())
    page_size = int.from_bytes(content[16:18])
    content[content.rindex(value) // page_size * page_size] = 0
    path.write_bytes(content)


async def test_only_damage_among_the_later_records_is_an_error(tmp_path):
    """An erasure is never skipped silently.

    The 99 filler records put the old record and the erasure on different pages.
    """
    restored = tmp_path / "log.db"
    latest = tmp_path / "latest.db"
    await (await SqliteLog.open(restored, partitions=1)).close()
    append(restored, 0, [b"old record", *[bytes(1_000)] * 99])
    shutil.copy(restored, latest)
    append(latest, 100, [ERASURE])
    damage_page_with(latest, b"old record")
    assert later_erasures(restored, latest) == (ERASURE,)
    damage_page_with(latest, ERASURE)
    with pytest.raises(Mismatch, match="erasures cannot be read"):
        later_erasures(restored, latest)
