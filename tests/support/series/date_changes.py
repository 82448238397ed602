"""Registrations that move to another date."""

from __future__ import annotations

from tests.support.series.series import a_series, dates
from veltrix.domain.notices import addressees

FORM = {"content-type": "application/x-www-form-urlencoded"}
FREE = {"categories": [{"key": "std", "title": "One evening"}]}


async def a_course(house, **changes):
    """A series of free evenings, or others; its id and events."""
    event = await house.open_event(
        starts_at="2031-03-18T19:00", ends_at="2031-03-18T21:00", **(FREE | changes)
    )
    series = await a_series(house, event=event, changeable_until=24)
    return series, [each["event"] for each in await dates(house, series)]


async def take(house, link, event):
    """Send the form on a registration's page."""
    key = "k" * 40
    return await house.public.post(f"/r/{link}/date", content=f"key={key}&date={event}", headers=FORM)


async def registration(house, link):
    """A registration as its contact sees it."""
    return (await house.public.get(f"/v1/registrations/{link}")).json()["registration"]


async def link_of(house, registration_id):
    """The present holder's link."""
    stored = await house.ledger.registration(registration_id)
    return house.signer.link(stored.id, stored.holder)


async def told(house, partitions=1):
    """What the contacts of registrations are told, by event."""
    found = []
    for partition in range(partitions):
        for each in await house.ledger.facts(partition, -1, 1_000):
            found += [(each.fact.event, notice.kind.value) for notice in addressees(each.fact)]
    return found
