"""A course with a card for it, to see whether both are the same after data was moved or put back."""

from __future__ import annotations

import asyncio
from typing import Any, NamedTuple

import httpx

from tests.support.e2e.running import Platform, key_of, person


class Course(NamedTuple):
    """What is known of it: the series as the API shows it, its dates, the links of two dates that were booked
    together, and that of a card with one visit left."""

    series: dict[str, Any]
    dates: list[dict[str, Any]]
    links: list[str]
    card: str


async def a_course(platform: Platform, key: str) -> Course:
    """Three evenings, of which somebody books two, and somebody else one with a card."""
    times = {"starts_at": "2031-03-18T19:00", "ends_at": "2031-03-18T21:00"}
    event = await platform.open_event(key, slug="pottery", payment={"at_door": True}, **times)
    async with platform.organizer(key) as client, platform.public() as http:
        rule = {"event": event, "rule": "FREQ=WEEKLY;COUNT=3", "changeable_until": 24}
        series = _good(await client.post("/v1/series", json=rule))["id"]
        while _good(await client.get(f"/v1/series/{series}"))["unmade"]:  # noqa: ASYNC110 - another process
            await asyncio.sleep(0.1)
        dates = _good(await client.get(f"/v1/series/{series}/dates"))["items"]
        booked = [{"event": each["event"], "seats": [{"category": "std"}]} for each in dates[:2]]
        body = {"contact": person(1)["contact"], "dates": booked}
        made = _good(await http.post("/v1/bookings", json=body, headers={"idempotency-key": key_of(900)}))
        offer = {"visits": 2, "months": 60, "price": {"amount_minor": 3000, "currency": "EUR"}}
        sale = _good(await client.post(f"/v1/series/{series}/cards", json=offer))
        wanted = person(2) | {
            "seats": [{"category": sale["offers"][0]["category"]}],
            "answers": {"begin": True},
        }
        path = f"/v1/events/{sale['event']}/registrations"
        card = _good(await http.post(path, json=wanted, headers={"idempotency-key": key_of(901)}))
        paid = f"/v1/registrations/{card['registration']['id']}/payments"
        _good(await client.post(paid, json={"amount_minor": 3000}))
        await _visit(http, card["link"], dates[0]["event"], 902)
        series_now = _good(await client.get(f"/v1/series/{series}"))
        dates = _good(await client.get(f"/v1/series/{series}/dates"))["items"]
    return Course(series_now, dates, [each["link"] for each in made["dates"]], card["link"])


async def goes_on(course: Course, client: httpx.AsyncClient, http: httpx.AsyncClient) -> None:
    """Everything is as before: the dates belong together, one can be given back, and the card has a visit."""
    series = _good(await client.get(f"/v1/series/{course.series['id']}"))
    assert {**series, "url": "", "calendar_url": ""} == {**course.series, "url": "", "calendar_url": ""}
    assert _good(await client.get(f"/v1/series/{series['id']}/dates"))["items"] == course.dates
    together = _good(await http.get(f"/v1/registrations/{course.links[1]}/dates"))
    assert [each["link"] for each in together["dates"]] == course.links
    await _visit(http, course.card, course.dates[2]["event"], 903)
    assert _good(await http.get(f"/v1/registrations/{course.card}/visits"))["left"] == 0
    path = f"/v1/registrations/{course.links[0]}/dates/cancel"
    gone = _good(await http.post(path, headers={"idempotency-key": key_of(904)}))
    assert {each["status"] for each in gone["dates"]} == {"cancelled"}


async def _visit(http: httpx.AsyncClient, card: str, event: str, number: int) -> None:
    path, headers = f"/v1/registrations/{card}/visits", {"idempotency-key": key_of(number)}
    _good(await http.post(path, json={"event": event}, headers=headers))


def _good(answer: httpx.Response) -> Any:
    assert answer.is_success, answer.text
    return answer.json()
