"""The page for the entrance: it comes first on the day of the event, and opens without a network."""

from __future__ import annotations

import re

import pytest

from tests.support.house import a_house, person, quick
from tests.support.site.event_times import times

IPHONE = "Mozilla/5.0 (iPhone; CPU iPhone OS 18_0 like Mac OS X) Safari/604.1"
ANDROID = "Mozilla/5.0 (Linux; Android 15; Pixel 9) Chrome/131.0 Mobile Safari/537.36"


@pytest.mark.parametrize(("begins_h", "first"), [(72, False), (5, True), (-3, True)])
async def test_on_the_day_tickets_come_first(begins_h, first):
    """The link of the mail leads to them, and from there to the rest. A message about something that was just
    done is never skipped."""
    async with a_house() as house:
        event = await house.open_event(**times(begins_h))
        link = (await house.register(event, person("Ada", 2))).json()["link"]
        answer = await house.public.get(f"/r/{link}?lang=de")
        found = answer.headers.get("location", "")
        assert found == (f"/r/{link}/tickets?lang=de" if first else "")
        page = (await house.public.get(f"/r/{link}/tickets?lang=de")).text
        assert f"/r/{link}?lang=de&amp;all=1" in page
        for more in ("all=1", "done=register"):
            assert (await house.public.get(f"/r/{link}?lang=de&{more}")).status_code == 200


async def test_without_a_valid_ticket_the_registration_comes_first():
    """After a cancellation there is nothing to show at the entrance."""
    async with a_house() as house:
        link = (await house.register(await house.open_event(**times(3)))).json()["link"]
        await house.public.post(f"/v1/registrations/{link}/cancel")
        assert (await house.public.get(f"/r/{link}")).status_code == 200
        for name in ("tickets", "wallet"):
            answer = await house.public.get(f"/r/{link}/{name}?lang=en")
            assert answer.headers["location"] == f"/r/{link}?lang=en&all=1"


class Passes:
    """Makes passes for both wallets."""

    def write(self, content):
        """A file."""
        return b"pass"

    def link(self, content, now_s):
        """An address."""
        return "https://wallet.example/"


async def test_a_phone_is_offered_its_own_wallet():
    """On the pages, and where the link in the mail leads. Computers are offered both."""
    async with a_house(quick(apple_passes=Passes(), google_passes=Passes())) as house:
        event = await house.open_event(pools=[{"key": "main", "capacity": 9}])
        one, two = [(await house.register(event, person(name, count))).json()["link"]
                    for name, count in (("Ada", 1), ("Bob", 2))]  # fmt: skip
        for browser_, expected in ((IPHONE, ["apple"]), (ANDROID, ["google"]), ("", ["apple", "google"])):
            phone = house.client(**{"user-agent": browser_})
            assert (f"/r/{one}/wallet?" in (await phone.get(f"/r/{one}")).text) is bool(expected)
            page = (await phone.get(f"/r/{one}/tickets")).text
            assert [name for name in ("apple", "google") if f"{name}-wallet/" in page] == expected
            found = (await phone.get(f"/r/{one}/wallet?lang=en")).headers["location"]
            alone = len(expected) == 1
            assert found == f"/r/{one}/{f'{expected[0]}-wallet/1' if alone else 'tickets'}?lang=en"
            found = (await phone.get(f"/r/{two}/wallet?lang=en")).headers["location"]
            assert found == f"/r/{two}/tickets?lang=en"


async def test_a_ticket_has_its_own_day():
    """Of a longer event, it may be for one day. Nobody who comes on Tuesday reads the time of Monday."""
    days = [
        {"key": key, "title": key, "categories": [key], "opens_at": f"2031-06-{number}T07:00:00Z"}
        for key, number in (("mon", "09"), ("tue", "10"))
    ]
    conference = {
        "starts_at": "2031-06-09T09:00",
        "ends_at": "2031-06-10T17:00",
        "categories": [{"key": key} for key in ("mon", "tue", "both")],
        "check_in_lists": days,
        "pools": [{"key": "main", "capacity": 9}],
    }
    async with a_house() as house:
        event = await house.open_event(**conference)

        async def shown(*tickets):
            body = person("Ada") | {"seats": [{"category": each} for each in tickets]}
            link = (await house.register(event, body)).json()["link"]
            page = (await house.public.get(f"/r/{link}/tickets?lang=en")).text.replace("\u00a0", " ")
            return re.findall(r'<time class="badge plain"(?: datetime="([^"]*)")?[^>]*>([^<]*)', page)

        monday, tuesday = ("2031-06-09", "Mon 9 Jun 2031"), ("2031-06-10", "Tue 10 Jun 2031")
        assert await shown("tue") == [tuesday]
        assert await shown("mon", "tue") == [monday, tuesday]
        ((day, words),) = await shown("both")
        assert (day, words) == ("", "9 and 10 June 2031")
