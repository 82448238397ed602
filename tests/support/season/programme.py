"""What the three organizers sell, when they sell it, and which steps each kind of sale has.

To add a step, write a function that takes a `Sale`, and enter it in a table with how often it is played.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from functools import partial
from typing import Any, NamedTuple

from tests.support.season import owed, series_steps, ticket_steps
from tests.support.season.law import OWED_MAX_S, BrokenLaw
from tests.support.season.owed import PASS_VISITS
from tests.support.season.timekeeper import DAY_S, date_of, time_of
from tests.support.season.world import Event, Sale, StepNotPossible
from veltrix.features.events import copies

Step = Callable[..., Awaitable[None]]

CONCERT_SALES: Mapping[Step, int] = {
    ticket_steps.buy: 2,
    ticket_steps.buy_two: 1,
    ticket_steps.buy_by_transfer: 1,
    ticket_steps.leave_unpaid: 1,
}
CONCERT_CHANGES: Mapping[Step, int] = {
    ticket_steps.add_to_wallet: 2,
    ticket_steps.change_venue: 1,
    ticket_steps.send_message: 1,
    ticket_steps.return_one_ticket: 1,
    ticket_steps.return_order: 2,
    ticket_steps.fail_refund: 1,
}
COURSE_SALES: Mapping[Step, int] = {ticket_steps.buy: 3, ticket_steps.buy_two: 1}
COURSE_CHANGES: Mapping[Step, int] = {ticket_steps.cancel_day: 3, ticket_steps.return_order: 1}
CLASS_SALES: Mapping[Step, int] = {
    series_steps.buy_pass: 2,
    series_steps.book_visit: 4,
    series_steps.book_dates: 2,
}
CLASS_CHANGES: Mapping[Step, int] = {
    series_steps.book_visit: 3,
    series_steps.cancel_visit: 2,
    series_steps.return_date: 2,
    series_steps.cancel_class: 3,
}
FESTIVAL_CHANGES: Mapping[Step, int] = {ticket_steps.return_order: 3, ticket_steps.send_message: 1}

EVENT_HOUR = 16
CLASSES, WAITLIST = 7, 6
SUMMER_BREAK_DAYS = 92
BANK_ACCOUNT = {"account_holder": "Acme", "iban": "DE02120300000000202051", "days": 7}


class Entry(NamedTuple):
    """A sale that `script` plays. The days count from the beginning of the season."""

    organizer: str
    script: Callable[[Sale, int], Awaitable[None]]
    opening_day: int
    event_day: int


def step_time(day: int) -> float:
    """Return when all sales play their steps of a day, so that these overlap.

    The time differs from day to day, or an hourly or daily poll would find forgotten work just in time.
    """
    return time_of(day, 9) + day * 37 % 180 * 60


async def play_step(sale: Sale, step: Step, *arguments: Any, **options: Any) -> None:
    """Play a step under a random fault. Raises `StepNotPossible`."""
    season = sale.season
    season.narrate(f"{sale.slug}: {step.__name__}")
    try:
        with season.faults.aimed_at_step():
            await step(sale, *arguments, **options)
    except StepNotPossible:
        season.lines.pop()
        raise
    season.steps[step.__name__] += 1


async def _play_at(sale: Sale, time_s: float, step: Step) -> None:
    await sale.season.timekeeper.sleep_until(time_s)
    with suppress(StepNotPossible):
        await play_step(sale, step)


async def _play_until(sale: Sale, last_day: int, table: Mapping[Step, int]) -> None:
    """Play a table's steps in random order on random days. A step that is not possible gets a later turn."""
    steps = list(Counter(table).elements())
    sale.random.shuffle(steps)
    for day in sorted(sale.random.choices(range(_today(sale), last_day + 1), k=len(steps))):
        await sale.season.timekeeper.sleep_until(step_time(day) + sale.random.random())
        for step in steps:
            with suppress(StepNotPossible):
                await play_step(sale, step)
                steps.remove(step)
                break


def _today(sale: Sale) -> int:
    return int(sale.season.now_s() // DAY_S)


def _times(day: int) -> dict[str, str]:
    date = date_of(time_of(day, EVENT_HOUR)).date()
    return {"starts_at": f"{date}T{EVENT_HOUR}:00", "ends_at": f"{date}T23:00"}


async def publish(sale: Sale, day: int, rule: str = "", **settings: Any) -> None:
    """Open the sale of an event, which has several days if `rule` repeats the first."""
    price = {"amount_minor": ticket_steps.PRICE_MINOR, "currency": "EUR"}
    body = {
        "slug": sale.slug,
        "title": sale.slug,
        "time_zone": "UTC",
        "venue": "Hall",
        **({"days": _times(day) | {"rule": rule}} if rule else _times(day)),
        "pools": [{"key": "main", "capacity": 99}],
        "categories": [{"key": "std", "price": price, "tax_percent": 19}],
        "payment": {"online": {"minutes": ticket_steps.HOLD_S // 60}, "transfer": BANK_ACCOUNT},
        "refund_steps": [{"hours": 0, "percent": 100}],
        "reminders": [24],
    }
    created = await sale.organizer.post("/v1/events", body | settings)
    sale.event = Event(created["id"], day, days=[each["key"] for each in created.get("days") or ()])
    await sale.organizer.post(f"{sale.event.path}/open")


async def create_series(sale: Sale) -> None:
    """Repeat the event weekly, and offer a pass."""
    organizer, season, first = sale.organizer, sale.season, sale.event
    body = {"event": first.id, "rule": f"FREQ=WEEKLY;COUNT={CLASSES}", "open": True}
    path = f"/v1/series/{(await organizer.post('/v1/series', body))['id']}"
    began_s = season.now_s()
    while len(sale.dates) < CLASSES:
        if season.now_s() > max(began_s, season.debts.available_since_s()) + OWED_MAX_S:
            raise BrokenLaw(f"only {len(sale.dates)} of {CLASSES} dates are open")
        await asyncio.sleep(5)
        listed = enumerate((await organizer.get(f"{path}/dates"))["items"])
        sale.dates = [
            Event(date["event"], first.day + 7 * week) for week, date in listed if date["status"] == "open"
        ]
    offer = {"visits": PASS_VISITS, "months": 12, "price": {"amount_minor": 20_000, "currency": "EUR"}}
    sale.event = Event((await organizer.post(f"{path}/cards", offer))["event"], first.day)


async def _take_place(sale: Sale) -> None:
    await _play_at(sale, time_of(sale.event.day - 1, EVENT_HOUR), ticket_steps.await_reminders)
    await _play_at(sale, time_of(sale.event.day, EVENT_HOUR), ticket_steps.admit)


async def concert(sale: Sale, day: int, *, is_cancelled: bool = False) -> None:
    await play_step(sale, publish, day)
    await _play_until(sale, _today(sale) + 5, CONCERT_SALES)
    await play_step(sale, ticket_steps.change_vat)
    await _play_until(sale, day - 4, CONCERT_CHANGES)
    if is_cancelled:
        await _play_at(sale, step_time(sale.event.day - 3), ticket_steps.cancel_event)
    else:
        await _take_place(sale)
    await _play_at(sale, step_time(sale.event.day + 2), ticket_steps.erase_buyer)


cancelled_concert = partial(concert, is_cancelled=True)


async def set_new_date(sale: Sale) -> None:
    if (status := (await sale.organizer.get(sale.event.path))["status"]) != "closed":
        raise BrokenLaw(f"a postponed event is {status}")
    sale.event.day = _today(sale) + 3
    await sale.organizer.post(f"{sale.event.path}/reschedule", _times(sale.event.day))
    await sale.owes(*(owed.mail(sale, order, "New time") for order in sale.orders))


async def publish_copy(sale: Sale) -> None:
    """Continue with a copy of the event, whose request is built as in the console."""
    day, sale.slug, sale.orders = _today(sale) + 3, f"{sale.slug}-again", []
    original = await sale.organizer.get(sale.event.path)
    body = copies.moved_body(copies.copy_request_body(original), **_times(day))
    await publish(sale, day, **body | {"slug": sale.slug})


async def postponed_concert(sale: Sale, day: int) -> None:
    """The concert gets its new date after the planned one, and is then copied."""
    await play_step(sale, publish, day)
    await _play_until(sale, day - 4, {ticket_steps.buy: 2, ticket_steps.sell_with_added_codes: 1})
    await _play_at(sale, step_time(day - 3), ticket_steps.add_to_wallet)
    await _play_at(sale, step_time(day - 2), ticket_steps.postpone)
    await _play_at(sale, step_time(day + 1), ticket_steps.return_order)
    await play_step(sale, set_new_date)
    await _take_place(sale)
    await _play_at(sale, step_time(sale.event.day + 1), publish_copy)
    await play_step(sale, ticket_steps.sell_with_added_codes)
    await _take_place(sale)


async def course(sale: Sale, day: int) -> None:
    await play_step(sale, publish, day, "FREQ=WEEKLY;COUNT=5")
    await _play_until(sale, _today(sale) + 5, COURSE_SALES)
    await _play_until(sale, day - 3, COURSE_CHANGES)
    await _take_place(sale)


async def classes(sale: Sale, day: int) -> None:
    await play_step(sale, publish, day)
    await play_step(sale, create_series)
    await _play_until(sale, _today(sale) + 5, CLASS_SALES)
    await _play_until(sale, day + 14, CLASS_CHANGES)


async def begin_term(sale: Sale) -> None:
    """Add three weekly dates to a series whose sale of passes has ended, and wait until both are on sale."""
    organizer, season = sale.organizer, sale.season
    ended = await organizer.get(sale.event.path)
    if ended["status"] != "ended":
        raise BrokenLaw(f"during the break, the sale of passes is {ended['status']}")
    path, days = f"/v1/series/{ended['series']}", [_today(sale) + 7 * week for week in (2, 3, 4)]
    before = await organizer.get(f"{path}/cards")
    await organizer.request("PATCH", path, {"dates": [_times(day)["starts_at"] for day in days]})
    began_s = season.now_s()
    while True:
        await asyncio.sleep(5)
        added, passes = (
            (await organizer.get(f"{path}/dates"))["items"][CLASSES:],
            await organizer.get(f"{path}/cards"),
        )
        if [date["status"] for date in added] == ["open"] * len(days) and passes == before | {"open": True}:
            break
        if season.now_s() > max(began_s, season.debts.available_since_s()) + OWED_MAX_S:
            raise BrokenLaw(f"after the break, the passes are {passes}, and the dates {added}")
    sale.dates += [Event(date["event"], day) for date, day in zip(added, days, strict=True)]


async def studio(sale: Sale, day: int) -> None:
    """The classes have a summer break, after which old and new passes book the added dates."""
    await classes(sale, day)
    await _play_at(sale, step_time(day + 7 * CLASSES + SUMMER_BREAK_DAYS), begin_term)
    await _play_until(sale, _today(sale) + 5, CLASS_SALES)
    await _play_until(sale, _today(sale) + 5, CLASS_CHANGES)


async def festival(sale: Sale, day: int, *, seats: int = 40) -> None:
    settings = {
        "pools": [{"key": "main", "capacity": seats}],
        "waitlist": {"size": WAITLIST},
        "payment": {"online": {"minutes": 600}},
    }
    await play_step(sale, publish, day, "FREQ=DAILY;COUNT=3", **settings)
    await play_step(sale, ticket_steps.rush, seats + WAITLIST)
    await _play_until(sale, day - 8, FESTIVAL_CHANGES)
    await _play_at(sale, step_time(sale.event.day - 3), ticket_steps.cancel_day)
    await _take_place(sale)
    await _play_at(sale, step_time(sale.event.day + 4), ticket_steps.erase_buyer)


SEASON = (
    *(Entry("venue", concert, day, day + 40) for day in (0, 55, 138)),
    *(Entry("venue", cancelled_concert, day, day + 40) for day in (25, 100)),
    *(Entry("school", course, day, day + 35) for day in (0, 55, 110)),
    Entry("school", studio, 0, 21),
    Entry("school", classes, 110, 131),
    Entry("festival", festival, 55, 165),
    Entry("venue", postponed_concert, 70, 110),
)
"""180 days."""
SHORT_SEASON = (
    Entry("venue", cancelled_concert, 0, 19),
    Entry("school", classes, 0, 7),
    Entry("festival", partial(festival, seats=4), 0, 17),
    Entry("venue", postponed_concert, 1, 8),
)
"""21 days."""
