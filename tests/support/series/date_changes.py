"""Helpers for moving a registration to another date of its series (a recurring event, with one event per
date).

A "link" is the secret token with which the holder accesses the registration.
"""

from __future__ import annotations

from tests.support.series.series import create_weekly_series, fetch_dates
from veltrix.domain.notices import addressees

FORM = {"content-type": "application/x-www-form-urlencoded"}
FREE = {"categories": [{"key": "std", "title": "One evening"}]}


async def create_rebookable_series(platform, **changes):
    """Create a series that allows date changes, free by default. Return its id and event ids."""
    event = await platform.open_event(
        starts_at="2031-03-18T19:00", ends_at="2031-03-18T21:00", **(FREE | changes)
    )
    series = await create_weekly_series(platform, event=event, changeable_until=24)
    return series, [date["event"] for date in await fetch_dates(platform, series)]


async def submit_date_change(platform, link, event):
    """Submit the form that moves a registration to `event`."""
    key = "k" * 40
    return await platform.public.post(f"/r/{link}/date", content=f"key={key}&date={event}", headers=FORM)


async def fetch_registration(platform, link):
    """Fetch a registration through its holder's link."""
    return (await platform.public.get(f"/v1/registrations/{link}")).json()["registration"]


async def link_of(platform, registration_id):
    """Return the current holder's link."""
    stored = await platform.ledger.registration(registration_id)
    return platform.signer.link(stored.id, stored.holder)


async def notice_kinds(platform, partitions=1):
    """Return (event id, kind of mail) for each mail that the stored facts call for."""
    kinds = []
    for partition in range(partitions):
        for numbered in await platform.ledger.facts(partition, after_seq=-1, limit=1_000):
            kinds += [(numbered.fact.event, notice.kind.value) for notice in addressees(numbered.fact)]
    return kinds
