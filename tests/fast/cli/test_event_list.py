"""Tests of `veltrix event list`, with a stub in place of the ledger."""

from __future__ import annotations

from contextlib import nullcontext


def test_events_of_every_organizer_are_read(run_in_process, monkeypatch, tmp_path):
    names = [f"club-{number}" for number in range(300)]
    queried = []

    class Queries:
        async def organizers(self, limit):
            return names[:limit]

        async def events(self, query, after, limit):
            queried.append(query.organizer)
            return []

    stores = nullcontext((None, Queries(), None, None))
    monkeypatch.setattr("veltrix.ops.stores.opened_trace_stores", lambda config: stores)
    for name in ("log.db", "ledger.db"):
        (tmp_path / name).touch()
    result = run_in_process("event", "list", "--data", str(tmp_path))
    assert result.returncode == 0, result.stderr
    assert queried == names
