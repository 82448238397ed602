"""API tests of background imports: uploading a guest list, mapping its columns, previewing and running the
job.

The sample list has unusual German headings (who, contact, ticket, food, internal) and one invalid address.
"""

from __future__ import annotations

from dataclasses import replace

from tests.support.bulk_actions import run_bulk_job
from tests.support.imports.sheets import XLSX, delimited, xlsx
from tests.support.platform import running_platform
from veltrix.domain import limits

SMALL_EVENT = {
    "pools": [{"key": "main", "capacity": 3}],
    "form": {"version": 1, "questions": [{"key": "diet", "label": "Diet", "required": False}]},
}
GUEST_LIST = [
    ["Wer", "Erreichbar", "Karte", "Essen", "Intern"],
    ["Jürgen Groß", "j@example.org", "Standard", "vegan", "x"],
    ["Zoé Lefèvre", "z@example.org", "vip", "", ""],
    ["Nobody", "no address", "Standard", "", ""],
    ["Ada", "ada@example.org", "Standard", "", ""],
    ["Bob", "bob@example.org", "Standard", "", ""],
]


async def post_upload(platform, event, content, kind="text/csv"):
    return await platform.organizer.post(
        f"/v1/events/{event}/uploads", content=content, headers={"content-type": kind}
    )


async def test_list_with_unusual_headings_is_imported_with_a_column_mapping():
    """Columns are also guessed from their cells. The preview registers nobody."""
    async with running_platform() as platform:
        event = await platform.open_event(**SMALL_EVENT)
        upload = (await post_upload(platform, event, xlsx(GUEST_LIST), XLSX)).json()
        assert (upload["rows"], [column["heading"] for column in upload["columns"]]) == (5, GUEST_LIST[0])
        assert [column["field"] for column in upload["columns"]] == [
            "name",
            "email",
            "categories",
            None,
            None,
        ]
        assert upload["columns"][0]["samples"] == ["Jürgen Groß", "Zoé Lefèvre", "Nobody"]
        path = f"/v1/events/{event}/uploads/{upload['id']}"
        assert (await platform.organizer.get(path)).json() == upload
        body = {"columns": {"A": "name", "B": "email", "C": "categories", "D": "answers.diet"}}
        job = (await platform.organizer.post(f"{path}/import", json=body)).json()
        assert (job["status"], job["total"]) == ("preview", 5)
        assert job["counts"] == {"accepted": 3, "invalid": 1, "waitlisted": 1}
        report = await platform.organizer.get(f"/v1/jobs/{job['id']}/report?result=invalid")
        (invalid_row,) = report.json()["items"]
        assert invalid_row["row"] == 4
        assert invalid_row["explanation"].startswith("Erreichbar: ")
        assert (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"] == []
        finished, report = await run_bulk_job(platform, job)
        assert (finished["status"], finished["counts"]) == ("done", job["counts"])
        assert [row["name"] for row in report if "name" in row] == [
            "Jürgen Groß",
            "Zoé Lefèvre",
            "Ada",
            "Bob",
        ]
        people = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert people[0]["answers"] == {"diet": "vegan"}


async def test_job_retried_after_a_crash_registers_nobody_twice(monkeypatch):
    monkeypatch.setattr(limits, "RETRY_MIN_S", 0.0)
    monkeypatch.setattr("veltrix.foundation.jobs.due_times.JOB_POLL_S", 0.01)
    async with running_platform() as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 9}])
        upload = (await post_upload(platform, event, delimited(GUEST_LIST).encode())).json()
        body = {"columns": {"A": "name", "B": "email"}, "category": "std"}
        response = await platform.organizer.post(
            f"/v1/events/{event}/uploads/{upload['id']}/import", json=body
        )
        jobs = platform.service.jobs
        pending_crashes = [True]
        kind = jobs.kinds["import"]

        async def crash_once(context):
            next_step = await kind.step(context)
            if context.job.begun and pending_crashes:
                pending_crashes.pop()
                raise RuntimeError("the process dies before the step is saved")
            return next_step

        jobs.register(replace(kind, step=crash_once))
        finished, _ = await run_bulk_job(platform, response.json())
        assert not pending_crashes
        assert finished["counts"] == {"accepted": 4, "invalid": 1}
        assert len((await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]) == 4


async def test_bad_column_mapping_unreadable_file_and_erased_upload_are_rejected():
    """Erasing a person's data also deletes the uploaded file."""
    async with running_platform(deciding=True) as platform:
        event = await platform.open_event(**SMALL_EVENT)
        upload = (await post_upload(platform, event, delimited(GUEST_LIST).encode())).json()
        path = f"/v1/events/{event}/uploads/{upload['id']}/import"
        for columns, faulty in (
            ({"A": "name"}, {"/email", "/category"}),
            (
                {"A": "email", "B": "email", "C": "hat"},
                {"/columns/A", "/columns/B", "/columns/C", "/name", "/category"},
            ),
        ):
            response = await platform.organizer.post(path, json={"columns": columns})
            assert {error["field"] for error in response.json()["errors"]} == faulty
        assert (await post_upload(platform, event, b"%PDF-1.7")).status_code == 422
        await platform.organizer.post(f"/v1/events/{event}/erasures", json={"email": "j@example.org"})
        after_erasure = await platform.organizer.post(
            path, json={"columns": {"A": "name", "B": "email", "C": "categories"}}
        )
        assert after_erasure.json()["type"] == "urn:veltrix:problem:unknown_file"
