"""Creates a series with a booking and a multi-visit pass, to check them after a migration or a restore."""

from __future__ import annotations

import asyncio
from typing import Any, NamedTuple

import httpx

from tests.support.e2e.running import ServerProcess, key_of, person


class Course(NamedTuple):
    """A series and its dates, the links of two dates booked together, and a pass with one visit left."""

    series: dict[str, Any]
    dates: list[dict[str, Any]]
    links: list[str]
    pass_link: str
    """The link token of the pass's order."""


async def create_course(platform: ServerProcess, key: str) -> Course:
    """Create three dates. One person books two of them, and another books one with a pass."""
    times = {"starts_at": "2031-03-18T19:00", "ends_at": "2031-03-18T21:00"}
    event = await platform.open_event(key, slug="pottery", payment={"at_door": True}, **times)
    async with platform.organizer(key) as organizer, platform.public() as public:
        # Buyers may change their date until 24 hours before it starts.
        rule = {"event": event, "rule": "FREQ=WEEKLY;COUNT=3", "changeable_until": 24}
        series = _checked_json(await organizer.post("/v1/series", json=rule))["id"]
        # `unmade` counts the dates whose events the server has not created yet.
        while _checked_json(await organizer.get(f"/v1/series/{series}"))["unmade"]:  # noqa: ASYNC110 - another process
            await asyncio.sleep(0.1)
        dates = _checked_json(await organizer.get(f"/v1/series/{series}/dates"))["items"]
        booked = [{"event": date["event"], "seats": [{"category": "std"}]} for date in dates[:2]]
        body = {"contact": person(1)["contact"], "dates": booked}
        booking = _checked_json(
            await public.post("/v1/bookings", json=body, headers={"idempotency-key": key_of(900)})
        )
        # A pass is sold through an event of its own, which this request creates.
        offer = {"visits": 2, "months": 60, "price": {"amount_minor": 3000, "currency": "EUR"}}
        sale = _checked_json(await organizer.post(f"/v1/series/{series}/cards", json=offer))
        order = person(2) | {
            "seats": [{"category": sale["offers"][0]["category"]}],
            "answers": {"begin": True},  # the buyer wants to use the pass within the withdrawal period
        }
        path = f"/v1/events/{sale['event']}/registrations"
        visit_pass = _checked_json(
            await public.post(path, json=order, headers={"idempotency-key": key_of(901)})
        )
        payments_path = f"/v1/registrations/{visit_pass['registration']['id']}/payments"
        _checked_json(await organizer.post(payments_path, json={"amount_minor": 3000}))
        await _book_visit(public, visit_pass["link"], dates[0]["event"], key_number=902)
        series_now = _checked_json(await organizer.get(f"/v1/series/{series}"))
        dates = _checked_json(await organizer.get(f"/v1/series/{series}/dates"))["items"]
    return Course(series_now, dates, [date["link"] for date in booking["dates"]], visit_pass["link"])


async def assert_course_works(
    course: Course, organizer: httpx.AsyncClient, public: httpx.AsyncClient
) -> None:
    """Assert that the series is unchanged, the pass can be used and the booking can be cancelled."""
    series = _checked_json(await organizer.get(f"/v1/series/{course.series['id']}"))
    assert {**series, "url": "", "calendar_url": ""} == {**course.series, "url": "", "calendar_url": ""}
    assert _checked_json(await organizer.get(f"/v1/series/{series['id']}/dates"))["items"] == course.dates
    booking = _checked_json(await public.get(f"/v1/registrations/{course.links[1]}/dates"))
    assert [date["link"] for date in booking["dates"]] == course.links
    await _book_visit(public, course.pass_link, course.dates[2]["event"], key_number=903)
    assert _checked_json(await public.get(f"/v1/registrations/{course.pass_link}/visits"))["left"] == 0
    path = f"/v1/registrations/{course.links[0]}/dates/cancel"
    cancelled = _checked_json(await public.post(path, headers={"idempotency-key": key_of(904)}))
    assert {date["status"] for date in cancelled["dates"]} == {"cancelled"}


async def _book_visit(public: httpx.AsyncClient, pass_link: str, event: str, key_number: int) -> None:
    path = f"/v1/registrations/{pass_link}/visits"
    headers = {"idempotency-key": key_of(key_number)}
    _checked_json(await public.post(path, json={"event": event}, headers=headers))


def _checked_json(response: httpx.Response) -> Any:
    assert response.is_success, response.text
    return response.json()
