"""Spreadsheets that expand to a huge size are refused on import, while registrations continue."""

from __future__ import annotations

import asyncio
import tempfile

import psutil
import pytest

from tests.support.imports.files import import_file
from tests.support.imports.sheets import XLSX, bomb_xlsx, sparse_xlsx
from tests.support.platform import order_body, running_platform
from veltrix.adapters.isolation import Processes

MIB = 1024**2
PEOPLE = 200


@pytest.mark.parametrize(
    "build_file",
    [lambda: bomb_xlsx(300 * MIB), lambda: bomb_xlsx(300 * MIB, declared=False), sparse_xlsx],
    ids=["zip bomb", "zip bomb that hides its size", "sparse sheet"],
)
async def test_a_file_that_unpacks_to_too_much_is_refused(build_file, tmp_path, monkeypatch):
    """The error has a remedy, and no process or temporary file is left behind."""
    content = build_file()
    earlier_children = psutil.Process().children()
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    async with running_platform(isolation=Processes(max_concurrent=1)) as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": PEOPLE}])
        importing = asyncio.create_task(import_file(platform, event, content, XLSX))
        registered = 0
        while not importing.done() and registered < PEOPLE:
            response = await platform.register(event, order_body(f"P{registered}"))
            assert response.status_code == 201
            registered += 1
        _, problem = await importing
        assert problem["status"] == 422
        assert problem["errors"][0]["remedy"]
        assert registered > 1
    assert [child for child in psutil.Process().children() if child not in earlier_children] == []
    assert list(tmp_path.iterdir()) == []
