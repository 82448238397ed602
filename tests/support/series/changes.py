"""Helpers that apply a change to the later dates of a series, and read the resulting mails."""

from __future__ import annotations

from tests.support.console.browsing import mails
from tests.support.series.series import dates, settled


async def moved_later(house, series, index, **changes):
    """Change the date at `index`, apply the change to all later dates, and return the preview."""
    event = (await dates(house, series))[index]["event"]
    changed = await house.organizer.patch(f"/v1/events/{event}", json=changes)
    assert changed.status_code == 200, changed.text
    path = f"/v1/series/{series}/changes"
    preview = (await house.organizer.get(path, params={"event": event})).json()
    started = await house.organizer.post(path, json={"event": event})
    assert started.status_code == 201, started.text
    await settled(house, series)
    return preview


def letters(house):
    """Return the recipient, subject and text of each mail."""
    return [(to, mail["subject"], mail.get_body(("plain",)).get_content()) for to, mail in mails(house)]
