"""Changes of later dates, and their mails."""

from __future__ import annotations

from tests.support.console.browsing import mails
from tests.support.series.series import dates, settled


async def moved_later(house, series, place, **changes):
    """Change the date at this place as a single event, and then all later ones; the preview."""
    event = (await dates(house, series))[place]["event"]
    changed = await house.organizer.patch(f"/v1/events/{event}", json=changes)
    assert changed.status_code == 200, changed.text
    path = f"/v1/series/{series}/changes"
    shown = (await house.organizer.get(path, params={"event": event})).json()
    begun = await house.organizer.post(path, json={"event": event})
    assert begun.status_code == 201, begun.text
    await settled(house, series)
    return shown


def letters(house):
    """The mails about a series: recipient, subject and text."""
    return [(to, mail["subject"], mail.get_body(("plain",)).get_content()) for to, mail in mails(house)]
