"""API tests that background exports of registrations contain the results of a search, are stored encrypted,
and are deleted when a person's data is erased.

An export is a job. Its `order` holds its parameters, including the search filter `people`.
"""

from __future__ import annotations

import io

from python_calamine import CalamineWorkbook

from tests.support.bulk_actions import PAID, register_people
from tests.support.platform import parse_ndjson, running_platform
from veltrix.domain import limits
from veltrix.foundation.jobs import files as job_files


async def run_export(platform, event, **body):
    """Run an export and return its finished job."""
    response = await platform.organizer.post(f"/v1/events/{event}/exports", json=body)
    assert response.status_code == 201, response.text
    assert response.json()["status"] == "done"
    return response.json()


async def test_export_has_the_search_results_and_is_private_to_its_organizer(monkeypatch):
    monkeypatch.setattr(job_files, "_PART_BYTES", 100)
    async with running_platform() as platform:
        event = await platform.open_event(**PAID)
        await register_people(platform, event, "Ada", "Bob", "Adam")
        job = await run_export(platform, event, people={"q": "ada"}, format="ndjson")
        path = f"/v1/jobs/{job['id']}/file"
        rows = parse_ndjson((await platform.organizer.get(path)).text)
        assert [row["contact"]["name"] for row in rows] == ["Ada", "Adam"]
        assert (job["done"], job["total"]) == (2, 2)
        assert job["order"]["people"] == {}, "the name that was searched for is forgotten"
        assert not any(b'"Ada' in document.content for document in platform.documents._documents.values())
        job = await run_export(platform, event, by="seat")
        workbook = (await platform.organizer.get(f"/v1/jobs/{job['id']}/file")).content
        sheet = CalamineWorkbook.from_filelike(io.BytesIO(workbook)).get_sheet_by_index(0)
        assert len(sheet.to_python()) == 4  # a header and three tickets
        other_organizer = platform.client(await platform.new_key("read", organizer="other"))
        assert (await other_organizer.get(path)).status_code == 404


async def test_files_are_deleted_when_somebody_is_erased(monkeypatch):
    """A file that is being written during an erasure is written again.

    Each attempt reads the erasure count before and after writing, so four reads mean two attempts.
    """
    async with running_platform() as platform:
        event = await platform.open_event(**PAID)
        await register_people(platform, event, "Ada", "Bob")
        job = await run_export(platform, event, format="csv")
        erased = await platform.organizer.post(
            f"/v1/events/{event}/erasures", json={"email": "ada@example.org"}
        )
        assert erased.status_code == 200
        gone = await platform.organizer.get(f"/v1/jobs/{job['id']}/file")
        assert (gone.status_code, gone.json()["type"]) == (404, "urn:veltrix:problem:unknown_file")
        monkeypatch.setattr(limits, "RETRY_MIN_S", 0.0)
        monkeypatch.setattr("veltrix.foundation.jobs.due_times.JOB_POLL_S", 0.01)
        files = platform.service.features.jobs.files
        erasure_count = files.erasure_count
        calls = []

        async def erased_meanwhile(organizer, event_id):
            calls.append(event_id)
            if len(calls) == 2:
                await files.delete_for_event(organizer, event_id)
            return await erasure_count(organizer, event_id)

        monkeypatch.setattr(files, "erasure_count", erased_meanwhile)
        await run_export(platform, event, format="csv")
        assert len(calls) == 4
