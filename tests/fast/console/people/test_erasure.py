"""Erasing a person in the console."""

from tests.support.console.browsing import running_console
from tests.support.payments.shop import eventually
from tests.support.series.bookings import book, booking
from tests.support.series.courses import create_course_series


async def test_person_is_erased_from_all_dates_of_a_course():
    async with running_console() as (platform, _, sign_in):
        _, course = await create_course_series(platform)
        assert (await book(platform, booking(course, "Zenobia", payment="at_door"))).is_success

        async def people(event):
            return (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]

        owner, path = (
            await sign_in(),
            f"/console/events/{course[0]}/people/{(await people(course[0]))[0]['id']}",
        )
        assert "Other e-mails" in await owner.open(f"{path}/data")
        await owner.open(path)
        confirmation = (await owner.client.post(path, data=owner.hidden_fields() | {"action": "erase"})).text
        assert f"This includes {len(course) - 1} other dates" in confirmation
        await owner.open(path)
        assert "The data is erased." in await owner.send({"action": "erase"}, path)

        async def is_erased():
            return "Zenobia" not in str([await people(event) for event in course])

        await eventually(is_erased)
