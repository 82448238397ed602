"""Tests of background imports: uploading a list, mapping its columns, previewing and running the job."""

from __future__ import annotations

from dataclasses import replace

from tests.support.house import a_house
from tests.support.imports.sheets import XLSX, delimited, xlsx
from tests.support.organizers.bulk_actions import carried_out
from veltrix.domain import limits

ROOM = {
    "pools": [{"key": "main", "capacity": 3}],
    "form": {"version": 1, "questions": [{"key": "diet", "label": "Diet", "required": False}]},
}
LIST = [
    ["Wer", "Erreichbar", "Karte", "Essen", "Intern"],
    ["Jürgen Groß", "j@example.org", "Standard", "vegan", "x"],
    ["Zoé Lefèvre", "z@example.org", "vip", "", ""],
    ["Nobody", "no address", "Standard", "", ""],
    ["Ada", "ada@example.org", "Standard", "", ""],
    ["Bob", "bob@example.org", "Standard", "", ""],
]


async def uploaded(house, event, content, kind="text/csv"):
    return await house.organizer.post(
        f"/v1/events/{event}/uploads", content=content, headers={"content-type": kind}
    )


async def test_a_foreign_list_is_imported_by_chosen_columns():
    """Columns are also guessed from their cells. The preview registers nobody."""
    async with a_house() as house:
        event = await house.open_event(**ROOM)
        upload = (await uploaded(house, event, xlsx(LIST), XLSX)).json()
        assert (upload["rows"], [column["heading"] for column in upload["columns"]]) == (5, LIST[0])
        assert [column["field"] for column in upload["columns"]] == [
            "name",
            "email",
            "categories",
            None,
            None,
        ]
        assert upload["columns"][0]["samples"] == ["Jürgen Groß", "Zoé Lefèvre", "Nobody"]
        path = f"/v1/events/{event}/uploads/{upload['id']}"
        assert (await house.organizer.get(path)).json() == upload
        body = {"columns": {"A": "name", "B": "email", "C": "categories", "D": "answers.diet"}}
        job = (await house.organizer.post(f"{path}/import", json=body)).json()
        assert (job["status"], job["total"]) == ("preview", 5)
        assert job["counts"] == {"accepted": 3, "invalid": 1, "waitlisted": 1}
        report = await house.organizer.get(f"/v1/jobs/{job['id']}/report?result=invalid")
        (invalid_row,) = report.json()["items"]
        assert invalid_row["row"] == 4
        assert invalid_row["explanation"].startswith("Erreichbar: ")
        assert (await house.organizer.get(f"/v1/events/{event}/registrations")).json()["items"] == []
        finished, report = await carried_out(house, job)
        assert (finished["status"], finished["counts"]) == ("done", job["counts"])
        assert [row["name"] for row in report if "name" in row] == [
            "Jürgen Groß",
            "Zoé Lefèvre",
            "Ada",
            "Bob",
        ]
        people = (await house.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert people[0]["answers"] == {"diet": "vegan"}


async def test_job_retried_after_a_crash_registers_nobody_twice(monkeypatch):
    monkeypatch.setattr(limits, "RETRY_MIN_S", 0.0)
    monkeypatch.setattr(limits, "JOB_POLL_S", 0.01)
    async with a_house() as house:
        event = await house.open_event(pools=[{"key": "main", "capacity": 9}])
        upload = (await uploaded(house, event, delimited(LIST).encode())).json()
        body = {"columns": {"A": "name", "B": "email"}, "category": "std"}
        response = await house.organizer.post(f"/v1/events/{event}/uploads/{upload['id']}/import", json=body)
        jobs, pending_crashes = house.service.jobs, [True]
        kind = jobs.kinds["import"]

        async def crash_once(context):
            await kind.step(context)
            if context.job.begun and pending_crashes:
                pending_crashes.pop()
                raise RuntimeError("the process dies before the step is saved")

        jobs.register(replace(kind, step=crash_once))
        finished, _ = await carried_out(house, response.json())
        assert not pending_crashes
        assert finished["counts"] == {"accepted": 4, "invalid": 1}
        assert len((await house.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]) == 4


async def test_bad_column_mapping_unreadable_file_and_erased_upload_are_rejected():
    async with a_house(deciding=True) as house:
        event = await house.open_event(**ROOM)
        upload = (await uploaded(house, event, delimited(LIST).encode())).json()
        path = f"/v1/events/{event}/uploads/{upload['id']}/import"
        for columns, faulty in (
            ({"A": "name"}, {"/email", "/category"}),
            (
                {"A": "email", "B": "email", "C": "hat"},
                {"/columns/A", "/columns/B", "/columns/C", "/name", "/category"},
            ),
        ):
            response = await house.organizer.post(path, json={"columns": columns})
            assert {error["field"] for error in response.json()["errors"]} == faulty
        assert (await uploaded(house, event, b"%PDF-1.7")).status_code == 422
        await house.organizer.post(f"/v1/events/{event}/erasures", json={"email": "j@example.org"})
        after_erasure = await house.organizer.post(
            path, json={"columns": {"A": "name", "B": "email", "C": "categories"}}
        )
        assert after_erasure.json()["type"] == "urn:veltrix:problem:unknown_file"
