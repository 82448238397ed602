"""Creates events with many registrations, as the setup of other benchmarks."""

import json
from collections.abc import Mapping
from typing import Any

from veltrix.lab.load.client import HttpClient

_NDJSON_HEADERS = {"Content-Type": "application/x-ndjson"}
_IMPORT_BATCH = 10_000
_SURNAMES = ("Müller", "Nguyen", "García", "Smith", "Yılmaz", "Kowalski", "Rossi", "Andersson")


async def request_json(organizer: HttpClient, method: str, path: str, body: object = None) -> Any:
    """Send a request, assert that it succeeds, and return the decoded response."""
    response = await organizer.request(method, path, b"" if body is None else json.dumps(body).encode())
    assert response.status < 300, response.body
    return json.loads(response.body)


async def create_filled_event(
    organizer: HttpClient, slug: str, people: int, changes: Mapping[str, object] = {}
) -> str:
    """Create an open event with `people` registrations and return its id. Tickets are free by default."""
    body = {**event_body(slug), **changes}
    event: str = (await request_json(organizer, "POST", "/v1/events", body))["id"]
    await request_json(organizer, "POST", f"/v1/events/{event}/open")
    for start in range(0, people, _IMPORT_BATCH):
        lines = import_lines(range(start, min(people, start + _IMPORT_BATCH)))
        response = await organizer.request("POST", f"/v1/events/{event}/imports", lines, _NDJSON_HEADERS)
        assert response.status < 300, response.body
    return event


def event_body(slug: str) -> dict[str, object]:
    return {
        "slug": slug,
        "title": slug.title(),
        "time_zone": "UTC",
        "starts_at": "2031-05-01T10:00",
        "ends_at": "2031-05-01T18:00",
        "pools": [{"key": "all", "capacity": 1_000_000}],
        "categories": [{"key": "std", "pools": ["all"]}],
    }


def import_lines(people: range) -> bytes:
    return "\n".join(map(_row, people)).encode()


def guest(number: int) -> dict[str, str]:
    """Return the contact of the person with this number."""
    return {"name": f"Guest {number} {_SURNAMES[number % 8]}", "email": f"g{number}@example.org"}


def _row(number: int) -> str:
    return json.dumps({"contact": guest(number), "seats": [{"category": "std"}]})
