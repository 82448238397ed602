"""Tests of the event list on the console's start page: search, filters, sale status and sales figures.

`sale_of` returns an event's sale status and the planned opening time, or 0.
"""

from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

from tests.support.console.browsing import running_console
from tests.support.platform import order_body
from tests.support.series.series import create_weekly_series
from veltrix.foundation.schemas.events import WindowOut
from veltrix.pages.console.common.sale_status import sale_of

NOW = datetime(2031, 3, 1, 12, tzinfo=UTC)
NOW_MS = round(NOW.timestamp() * 1000)


def hours_from_now(hours: int) -> str:
    return (NOW + timedelta(hours=hours)).isoformat()


async def test_event_list_is_paginated_and_search_ignores_accents_and_filter(monkeypatch):
    monkeypatch.setattr("veltrix.pages.console.event.event_list.EVENTS_SHOWN", 2)
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        for number, title in enumerate(("Café Noir", "Ball", "Concert")):
            await platform.open_event(title=title, starts_at=f"2031-04-0{number + 1}T10:00")
        await ada.open("/console")
        assert "Café Noir" in ada.page.text and "Concert" not in ada.page.text
        assert "Concert" in await ada.open("/console?q=&page=2")
        results = await ada.open("/console?show=past&q=cafe+no")
        assert "Café Noir" in results and "Ball" not in results
        assert "No event, person or order matches" in await ada.open("/console?q=xyz")


async def test_cancelled_event_is_listed_under_past():
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        await platform.open_event(title="Ball")
        cancelled = await platform.open_event(title="Concert")
        await platform.organizer.post(f"/v1/events/{cancelled}/cancel", headers={"idempotency-key": "k" * 32})
        text = await ada.open("/console")
        assert "Ball" in text and "Concert" not in text
        assert ">Past 1<" in text
        text = await ada.open("/console?show=past")
        assert "Concert" in text and "Ball" not in text


async def test_event_list_shows_places_taken_and_sales_whether_paid_or_not():
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(
            pools=[{"key": "main", "capacity": 3}],
            categories=[
                {"key": "std", "pools": ["main"], "price": {"amount_minor": 1050, "currency": "EUR"}}
            ],
            payment={"at_door": True},
        )
        response = await platform.register(event, order_body("Ada"))
        text = await (ada := await sign_in()).open("/console")
        assert "<b>1</b> of 3" in text and "€10.50" in text
        await ada.open(f"/console/events/{event}/people/{response.json()['registration']['id']}")
        await ada.send({"action": "paid", "amount": "10,50"})
        assert "€10.50" in await ada.open("/console")


async def test_series_is_listed_once_with_cover_recurrence_and_next_date():
    async with running_console() as (platform, _, sign_in):
        series = await create_weekly_series(platform)
        ada = await sign_in()
        text = await ada.open("/console")
        assert text.count('class="cover"') == 1
        assert "Every Tuesday · next on" in text and "<b>0</b> of 3" in text
        await ada.open(f"/console/events/{series}/cover")
        assert ada.page.headers["content-type"].startswith("image/")


def stub_ticket_type(**fields):
    """Return a stub ticket type with the fields that the sale status needs."""
    return SimpleNamespace(**{"is_for_people": True, "opens_at": None, "closes_at": None} | fields)


def test_sale_status_combines_windows_of_event_and_ticket_types():
    """Extras that do not admit a person are ignored."""

    def sale(status="open", windows=(), ticket_types=()):
        event = SimpleNamespace(
            status=status,
            postponed_at=None,
            windows=windows,
            ticket_types=ticket_types or [stub_ticket_type()],
        )
        return sale_of(event, NOW_MS)

    assert sale() == ("open", 0)
    assert sale("closed") == ("closed", 0)
    planned = [WindowOut(hours_from_now(2), hours_from_now(9))]
    assert sale(windows=planned) == ("planned", NOW_MS + 2 * 3_600_000)
    later = [
        stub_ticket_type(opens_at=hours_from_now(5)),
        stub_ticket_type(is_for_people=False),
        stub_ticket_type(closes_at=hours_from_now(1)),
    ]
    assert sale(windows=planned, ticket_types=later) == ("planned", NOW_MS + 5 * 3_600_000)
    assert sale(windows=[WindowOut(opens_at=None, closes_at=hours_from_now(-1))]) == ("over", 0)
