"""Oversized ZIP archives of bank statements are refused with advice, using little memory and CPU."""

import io
import zipfile

import pytest

from tests.support.platform import running_platform
from veltrix.adapters.isolation import Processes
from veltrix.features.payments.bank import statement_import
from veltrix.ports.isolation import Limits, TaskFailed


class StrictProcesses(Processes):
    """A task runner that fails the test if a task reaches a resource limit."""

    async def run(self, task, content, limits):
        try:
            return await super().run(task, content, limits)
        except TaskFailed as error:
            pytest.fail(str(error))


@pytest.mark.parametrize(
    ("files", "rows", "advice"),
    [(400, 1_000, "statements that do not overlap"), (401, 1, "at most 400 statements")],
)
async def test_a_large_archive_is_refused_before_it_is_parsed(monkeypatch, files, rows, advice):
    """The refusal must need at most 400 MiB and four seconds of CPU."""
    monkeypatch.setattr(
        statement_import,
        "_PARSER_LIMITS",
        Limits(memory_bytes=400 * 2**20, file_bytes=2**20, cpu_s=4, total_s=60.0),
    )
    statement = "Date,Amount,Purpose\n" + "".join(f"2031-01-02,25.00,Gift {row}\n" for row in range(rows))
    archive = io.BytesIO()
    with zipfile.ZipFile(archive, "w", zipfile.ZIP_DEFLATED) as writer:
        for number in range(files):
            writer.writestr(f"{number}.csv", statement)
    async with running_platform(isolation=StrictProcesses(max_concurrent=1)) as platform:
        response = await platform.organizer.post(
            "/v1/bank-statements", content=archive.getvalue(), headers={"content-type": "application/zip"}
        )
    assert response.status_code == 422, response.text
    assert advice in response.text, response.text
