"""The start page: which events it shows, and what it says about them."""

from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

from tests.support.console.browsing import a_console
from tests.support.house import person
from tests.support.series.series import a_series
from veltrix.console.common.sale_status import room_of, sale_of
from veltrix.domain import limits
from veltrix.schemas.events import PoolSeats, WindowOut

NOW = datetime(2031, 3, 1, 12, tzinfo=UTC)
NOW_MS = round(NOW.timestamp() * 1000)


def at(hours: int) -> str:
    """A time so many hours from now."""
    return (NOW + timedelta(hours=hours)).isoformat()


async def test_many_events_have_pages_and_a_search(monkeypatch):
    """Words are found in names and places, however they are typed, and in all events."""
    monkeypatch.setattr(limits, "EVENTS_SHOWN", 2)
    async with a_console() as (house, _, browser):
        ada = await browser()
        for number, title in enumerate(("Café Noir", "Ball", "Concert")):
            await house.open_event(title=title, starts_at=f"2031-04-0{number + 1}T10:00")
        await ada.open("/console")
        assert "Café Noir" in ada.page.text and "Concert" not in ada.page.text
        assert "Concert" in await ada.open("/console?q=&page=2")
        found = await ada.open("/console?show=past&q=cafe+no")
        assert "Café Noir" in found and "Ball" not in found
        assert "No event, person or order matches" in await ada.open("/console?q=xyz")


async def test_events_are_shown_by_what_became_of_them():
    """Coming ones first. Each filter says how many it has."""
    async with a_console() as (house, _, browser):
        ada = await browser()
        await house.open_event(title="Ball")
        cancelled = await house.open_event(title="Concert")
        await house.organizer.post(f"/v1/events/{cancelled}/cancel", headers={"idempotency-key": "k" * 32})
        text = await ada.open("/console")
        assert "Ball" in text and "Concert" not in text
        assert ">Past 1<" in text
        text = await ada.open("/console?show=past")
        assert "Concert" in text and "Ball" not in text


async def test_an_event_says_what_was_sold():
    """Places taken of all, and the money that came."""
    async with a_console() as (house, _, browser):
        event = await house.open_event(
            pools=[{"key": "main", "capacity": 3}],
            categories=[
                {"key": "std", "pools": ["main"], "price": {"amount_minor": 1050, "currency": "EUR"}}
            ],
            payment={"at_door": True},
        )
        made = await house.register(event, person("Ada"))
        text = await (ada := await browser()).open("/console")
        assert "<b>1</b> of 3" in text and "€0" in text
        await ada.open(f"/console/events/{event}/people/{made.json()['registration']['id']}")
        await ada.send({"action": "paid", "amount": "10,50"})
        assert "€10.50" in await ada.open("/console")


async def test_a_series_is_one_card():
    """With a picture, how it repeats, and the seats of its next date."""
    async with a_console() as (house, _, browser):
        series, ada = await a_series(house), await browser()
        text = await ada.open("/console")
        assert text.count('class="cover"') == 1
        assert "Every Tuesday · next on" in text and "<b>0</b> of 3" in text
        await ada.open(f"/console/events/{series}/cover")
        assert ada.page.headers["content-type"].startswith("image/")


def ticket(**fields):
    """What the sale's status reads of a category."""
    return SimpleNamespace(**{"is_for_people": True, "opens_at": None, "closes_at": None} | fields)


def test_a_planned_sale_is_not_open():
    """It says when it opens. The event and its tickets each have their times; extras do not count."""

    def sale(status="open", windows=(), categories=()):
        event = SimpleNamespace(status=status, windows=windows, categories=categories or [ticket()])
        return sale_of(event, NOW_MS)

    assert sale() == ("open", 0)
    assert sale("closed") == ("closed", 0)
    planned = [WindowOut(at(2), at(9))]
    assert sale(windows=planned) == ("planned", NOW_MS + 2 * 3_600_000)
    later = [ticket(opens_at=at(5)), ticket(is_for_people=False), ticket(closes_at=at(1))]
    assert sale(windows=planned, categories=later) == ("planned", NOW_MS + 5 * 3_600_000)
    assert sale(windows=[WindowOut(None, at(-1))]) == ("over", 0)


def test_places_are_counted_once():
    """If a pool limits all tickets, it has their places. Otherwise those of several pools add up."""
    pools = [PoolSeats("all", 100, 5, 95), PoolSeats("vip", 10, 2, 8), PoolSeats("dinner", 30, 3, 27)]

    def room(*categories):
        return room_of(SimpleNamespace(categories=categories), SimpleNamespace(pools=pools))

    assert room(ticket(pools=["all"]), ticket(pools=["all", "vip"])) == (5, 100)
    assert room(ticket(pools=["all"]), ticket(pools=["vip"])) == (7, 110)
    assert room(ticket(pools=["all"]), ticket(pools=["dinner"], is_for_people=False)) == (5, 100)
