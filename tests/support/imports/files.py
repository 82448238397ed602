"""Uploads lists of people."""

from __future__ import annotations

import json

from tests.support.house import lines


async def send(house, event, content, kind="text/csv", query="", **headers):
    """The rows of an import's report, and its last line; or the problem."""
    answer = await house.organizer.post(
        f"/v1/events/{event}/imports{query}", content=content, headers={"content-type": kind} | headers
    )
    if answer.status_code != 200:
        return [], answer.json()
    *rows, last = lines(answer.text)
    return rows, last


async def people(house, event):
    """Who is registered: name, category, answers."""
    found = (await house.organizer.get(f"/v1/events/{event}/registrations?limit=500")).json()["items"]
    return [(row["contact"]["name"], row["seats"][0]["category"], row["answers"]) for row in found]


ROOM = {"pools": [{"key": "main", "capacity": 100}]}
LIST = b"Name,Email,Ticket\nAda,a@example.org,std\nByron,b@example.org,std\n"


def ndjson(*rows):
    """Rows as they are sent."""
    return "\n".join(row if isinstance(row, str) else json.dumps(row) for row in rows)


async def preview(house, event, content, kind="text/csv", **options):
    """The upload and the response to its preview, with the columns as suggested."""
    path = f"/v1/events/{event}/uploads"
    seen = (await house.organizer.post(path, content=content, headers={"content-type": kind})).json()
    columns = {column["column"]: column["field"] for column in seen["columns"] if column["field"]}
    body = {"columns": columns, "category": "std"} | options
    return seen, (await house.organizer.post(f"{path}/{seen['id']}/import", json=body)).json()


async def report_of(house, job):
    """The rows of a job's report."""
    return (await house.organizer.get(f"/v1/jobs/{job['id']}/report")).json()["items"]
