"""Sample inputs for the console's "new event" form, for several kinds of event, and helpers that submit
them.
"""

from tests.support.console.forms import form_of
from tests.support.series.series import fetch_dates, wait_for_series

HOSTS = "\n".join(f"Subject {number}, Room {number}" for number in range(1, 41))
"""Forty teachers' subjects and rooms, one per line, each of which offers appointments."""
BLOOD_DRIVE = {
    "kind": "appointments",
    "begins": "2031-01-20",
    "times": "14:00-19:00",
    "capacity": "4",  # per appointment
}
PARENTS_EVENING = BLOOD_DRIVE | {"times": "16:00-19:00", "minutes": "10", "capacity": "1", "titles": HOSTS}
THEATRE = {
    "kind": "performances",
    "begins": "2031-03-08T19:30",
    # Further performances.
    "begins.1": "2031-03-07T19:30",
    "begins.2": "2031-03-09T15:00",
    "rows": "10",
    "row_seats": "18",
    "price": "24",
    "reduced": "12",  # the reduced price
}
# Two tours every Saturday (weekday 6).
TOURS = {"kind": "tours", "begins": "2027-04-05", "weekday.6": "1", "times": "14:00, 11:00", "price": "18"}
ESCAPE_ROOMS = TOURS | {
    "titles": "Lab\nVault",
    "times": "14:00-21:00",
    "minutes": "60",
    "pause": "60",
    "capacity": "6",
    "exclusive": "1",
}
CAMP = {
    "kind": "course",
    "begins": "2031-08-04T09:00",
    "ends": "2031-08-15T16:00",
    "seats": "24",
    "price": "180",
    "children": "1",  # the checkbox for a children's course
    "siblings": "20",  # the discount in percent, from two tickets on
}


async def submit(member, fields):
    """Submit the form for a new event with `fields` over its defaults, and return the next page."""
    initial = form_of(await member.open(f"/console/events/new?kind={fields['kind']}"))
    return await member.send(initial | {"title": "Harbour days", "pay": "at_door"} | fields)


async def create_and_open(platform, member, fields):
    """Create and open an event or a whole series, and return the first event's JSON."""
    page = await submit(member, fields)
    assert member.page.url.query == b"done=created", page
    created = member.page.url.path.rpartition("/")[2]
    events = [created]
    if "series" in member.page.url.path:
        await wait_for_series(platform, created)
        events = [date["event"] for date in await fetch_dates(platform, created)]
    for event in events:
        assert (await platform.organizer.post(f"/v1/events/{event}/open")).is_success
    return (await platform.organizer.get(f"/v1/events/{events[0]}")).json()
