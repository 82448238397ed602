"""Helpers that import attendee lists through the API."""

from __future__ import annotations

import json

from tests.support.platform import parse_ndjson


async def import_file(platform, event, content, kind="text/csv", query="", **headers):
    """Import a file. Return the report's rows and its last line, or no rows and the error body."""
    response = await platform.organizer.post(
        f"/v1/events/{event}/imports{query}", content=content, headers={"content-type": kind} | headers
    )
    if response.status_code != 200:
        return [], response.json()
    *rows, last = parse_ndjson(response.text)
    return rows, last


async def registered_people(platform, event):
    """Return the name, first ticket type and answers of each registration."""
    rows = (await platform.organizer.get(f"/v1/events/{event}/registrations?limit=500")).json()["items"]
    return [(row["contact"]["name"], row["seats"][0]["category"], row["answers"]) for row in rows]


CAPACITY_100 = {"pools": [{"key": "main", "capacity": 100}]}
TWO_ATTENDEES_CSV = b"Name,Email,Ticket\nAda,a@example.org,std\nByron,b@example.org,std\n"


def ndjson(*rows):
    """Encode rows as newline-delimited JSON, leaving strings as they are."""
    return "\n".join(row if isinstance(row, str) else json.dumps(row) for row in rows)


async def preview(platform, event, content, kind="text/csv", **options):
    """Upload a file and preview its import with the suggested columns. Return both response bodies."""
    path = f"/v1/events/{event}/uploads"
    upload = (await platform.organizer.post(path, content=content, headers={"content-type": kind})).json()
    columns = {column["column"]: column["field"] for column in upload["columns"] if column["field"]}
    body = {"columns": columns, "category": "std"} | options
    return upload, (await platform.organizer.post(f"{path}/{upload['id']}/import", json=body)).json()


async def report_of(platform, job):
    """Return the rows of an import job's report."""
    return (await platform.organizer.get(f"/v1/jobs/{job['id']}/report")).json()["items"]
