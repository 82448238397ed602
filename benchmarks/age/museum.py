"""Builds the data directory of a museum that has sold tickets for the last five calendar years.

Each year has a daily series and some single evenings. An order is placed in the week before its date, has one
to five tickets of three types, and is usually paid. A visitor has five orders on average, under one name and
e-mail address, which `benchmarks.events.guest` returns. The same sizes give the same orders.
"""

import asyncio
import json
from datetime import UTC, date, datetime, timedelta
from pathlib import Path
from random import Random
from typing import Any

import httpx

from benchmarks.age.past import api_headers
from benchmarks.events import event_body, guest
from tests.support.filling.served import FULL_SCOPES, URL, AdjustableClock, config_of, moved_clock, new_key
from veltrix.app.embedded import embedded
from veltrix.services.registration.service import RegistrationService

MUSEUM = "museum"
YEARS = 5
_ORDERS_PER_VISITOR = 5
_DAILY_DATES_MAX = 365
_IMPORTS_AT_ONCE = 3  # the server limits concurrent imports
_PRICES_MINOR = {"adult": 1200, "reduced": 800, "child": 0}
_REFERRALS = (None, None, None, "newsletter", "instagram", "poster")
_PAID_SHARE = 0.9


async def build_museum(directory: Path, dates: int, orders: int) -> None:
    config, this_year = config_of(directory), datetime.now(UTC).year
    async with moved_clock() as clock:
        _set_day(clock, date(this_year - YEARS - 1, 12, 1))
        key = await new_key(config, MUSEUM, FULL_SCOPES)
        async with embedded(config, 8080) as platform:
            await platform.start()
            assert isinstance(platform.registration, RegistrationService)
            transport = httpx.ASGITransport(platform.registration.app)
            async with httpx.AsyncClient(transport=transport, base_url=URL, headers=api_headers(key)) as api:
                shop = _Shop(api, orders // dates, visitors=orders // _ORDERS_PER_VISITOR)
                for year in range(this_year - YEARS, this_year):
                    await shop.sell_year(clock, year, dates // YEARS)
            await platform.stop()


class _Shop:
    def __init__(self, api: httpx.AsyncClient, orders_per_date: int, visitors: int) -> None:
        self._api = api
        self._orders_per_date = orders_per_date
        self._visitors = visitors
        self._random = Random(1)
        self._imports = asyncio.Semaphore(_IMPORTS_AT_ONCE)

    async def sell_year(self, clock: AdjustableClock, year: int, dates: int) -> None:
        first_day = date(year, 1, 1)
        events = await self._open_series(first_day, min(dates, _DAILY_DATES_MAX))
        for number in range(dates - len(events)):
            day = first_day + timedelta(days=10 * number % _DAILY_DATES_MAX)
            events.append((day, await self._open_event(f"evening-{year}-{number}", day)))
        for week in range(53):
            first_of_week = first_day + timedelta(weeks=week)
            _set_day(clock, min(first_of_week, date(year, 12, 24)) - timedelta(days=3))
            due = [event for day, event in events if 0 <= (day - first_of_week).days < 7]
            await asyncio.gather(*(self._sell(event, self._orders()) for event in due))

    async def _open_series(self, first_day: date, dates: int) -> list[tuple[date, str]]:
        """Open a daily series, and return the day and the event of each date."""
        event = await self._open_event(f"entry-{first_day.year}", first_day)
        series = await self._call("POST", "/v1/series", {"event": event, "rule": f"FREQ=DAILY;COUNT={dates}"})
        path = f"/v1/series/{series['id']}"
        while True:
            await asyncio.sleep(1)
            listed = (await self._call("GET", f"{path}/dates?limit={dates}"))["items"]
            if len(listed) == dates and all(item["status"] == "open" for item in listed):
                return [(date.fromisoformat(item["starts_at"][:10]), item["event"]) for item in listed]

    async def _open_event(self, slug: str, day: date) -> str:
        ticket_types = [
            {"key": key, "title": key.title(), "price": {"amount_minor": price_minor, "currency": "EUR"}}
            for key, price_minor in _PRICES_MINOR.items()
        ]
        body = event_body(slug) | {
            "starts_at": f"{day}T10:00",
            "ends_at": f"{day}T18:00",
            "categories": ticket_types,
            "payment": {"at_door": True},
            "reminders": [],
        }
        event: str = (await self._call("POST", "/v1/events", body))["id"]
        await self._call("POST", f"/v1/events/{event}/open")
        return event

    def _orders(self) -> list[dict[str, Any]]:
        random = self._random
        return [
            {
                "contact": guest(random.randrange(self._visitors)),
                "seats": [
                    {"category": key} for key in ["adult", *random.choices([*_PRICES_MINOR], k=others)]
                ],
                "paid": random.random() < _PAID_SHARE,
                "referral": random.choice(_REFERRALS),
            }
            for others in random.choices(range(5), k=self._orders_per_date)
        ]

    async def _sell(self, event: str, orders: list[dict[str, Any]]) -> None:
        async with self._imports:
            response = await self._api.post(
                f"/v1/events/{event}/imports?mail=false",
                content="\n".join(map(json.dumps, orders)),
                headers={"content-type": "application/x-ndjson"},
            )
        assert response.text.count('"result":"accepted"') == len(orders), response.text

    async def _call(self, method: str, path: str, body: object = None) -> Any:
        response = await self._api.request(method, path, json=body)
        assert response.is_success, response.text
        return response.json()


def _set_day(clock: AdjustableClock, day: date) -> None:
    clock.set(round(datetime(day.year, day.month, day.day, 12, tzinfo=UTC).timestamp() * 1000))
