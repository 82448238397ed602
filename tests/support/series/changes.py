"""Helpers that apply a change to the later dates of a series, and read the resulting mails."""

from __future__ import annotations

from tests.support.console.browsing import mails
from tests.support.series.series import fetch_dates, wait_for_series


async def change_later_dates(platform, series, index, **changes):
    """Change the date at `index`, apply the change to all later dates, and return the preview."""
    event = (await fetch_dates(platform, series))[index]["event"]
    changed = await platform.organizer.patch(f"/v1/events/{event}", json=changes)
    assert changed.status_code == 200, changed.text
    path = f"/v1/series/{series}/changes"
    preview = (await platform.organizer.get(path, params={"event": event})).json()
    started = await platform.organizer.post(path, json={"event": event})
    assert started.status_code == 201, started.text
    await wait_for_series(platform, series)
    return preview


def series_mails(platform):
    """Return the recipient, subject and text of each mail."""
    return [(to, mail["subject"], mail.get_body(("plain",)).get_content()) for to, mail in mails(platform)]
