"""Tests for the ticket page that attendees show at the entrance, on the in-memory platform.

`/r/{link}` is the buyer's order page, where `link` is the order's secret token. `/r/{link}/tickets` is the
ticket page.
"""

from __future__ import annotations

import re

import pytest

from tests.support.platform import fast_settings, order_body, running_platform
from tests.support.site.event_times import times

IPHONE = "Mozilla/5.0 (iPhone; CPU iPhone OS 18_0 like Mac OS X) Safari/604.1"
ANDROID = "Mozilla/5.0 (Linux; Android 15; Pixel 9) Chrome/131.0 Mobile Safari/537.36"


@pytest.mark.parametrize(("starts_in_h", "redirects"), [(72, False), (5, True), (-3, True)])
async def test_link_redirects_to_the_tickets_on_the_day_of_the_event(starts_in_h, redirects):
    """There is no redirect with `all=1`, or if a status message must be shown."""
    async with running_platform() as platform:
        event = await platform.open_event(**times(starts_in_h))
        link = (await platform.register(event, order_body("Ada", 2))).json()["link"]
        response = await platform.public.get(f"/r/{link}?lang=de")
        location = response.headers.get("location", "")
        assert location == (f"/r/{link}/tickets?lang=de" if redirects else "")
        page = (await platform.public.get(f"/r/{link}/tickets?lang=de")).text
        assert f"/r/{link}?lang=de&amp;all=1" in page
        for query in ("all=1", "done=register"):
            assert (await platform.public.get(f"/r/{link}?lang=de&{query}")).status_code == 200


async def test_ticket_pages_of_a_cancelled_registration_redirect_to_the_order():
    async with running_platform() as platform:
        link = (await platform.register(await platform.open_event(**times(begins_h=3)))).json()["link"]
        await platform.public.post(f"/v1/registrations/{link}/cancel")
        assert (await platform.public.get(f"/r/{link}")).status_code == 200
        for name in ("tickets", "wallet"):
            response = await platform.public.get(f"/r/{link}/{name}?lang=en")
            assert response.headers["location"] == f"/r/{link}?lang=en&all=1"


class FakeWalletPasses:
    """A stub pass generator for both Apple Wallet and Google Wallet."""

    def write(self, content):
        return b"pass"

    def link(self, content, now_s):
        return "https://wallet.example/"


async def test_phone_is_offered_its_own_wallet_and_other_devices_both():
    async with running_platform(
        fast_settings(apple_passes=FakeWalletPasses(), google_passes=FakeWalletPasses())
    ) as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 9}])
        single_link, double_link = [(await platform.register(event, order_body(name, count))).json()["link"]
                    for name, count in (("Ada", 1), ("Bob", 2))]  # fmt: skip
        for user_agent, expected in ((IPHONE, ["apple"]), (ANDROID, ["google"]), ("", ["apple", "google"])):
            phone = platform.client(**{"user-agent": user_agent})
            assert f"/r/{single_link}/wallet?" in (await phone.get(f"/r/{single_link}")).text
            page = (await phone.get(f"/r/{single_link}/tickets")).text
            assert [name for name in ("apple", "google") if f"{name}-wallet/" in page] == expected
            location = (await phone.get(f"/r/{single_link}/wallet?lang=en")).headers["location"]
            has_one_wallet = len(expected) == 1
            assert (
                location
                == f"/r/{single_link}/{f'{expected[0]}-wallet/1' if has_one_wallet else 'tickets'}?lang=en"
            )
            location = (await phone.get(f"/r/{double_link}/wallet?lang=en")).headers["location"]
            assert location == f"/r/{double_link}/tickets?lang=en"


async def test_day_ticket_shows_only_the_day_it_is_valid_for():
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
    async with running_platform() as platform:
        event = await platform.open_event(**conference)

        async def date_badges(*tickets):
            body = order_body("Ada") | {"seats": [{"category": ticket_type} for ticket_type in tickets]}
            link = (await platform.register(event, body)).json()["link"]
            page = (await platform.public.get(f"/r/{link}/tickets?lang=en")).text.replace("\u00a0", " ")
            return re.findall(r'<time class="badge plain"(?: datetime="([^"]*)")?[^>]*>([^<]*)', page)

        monday = ("2031-06-09", "Mon 9 Jun 2031")
        tuesday = ("2031-06-10", "Tue 10 Jun 2031")
        assert await date_badges("tue") == [tuesday]
        assert await date_badges("mon", "tue") == [monday, tuesday]
        ((day, label),) = await date_badges("both")
        assert (day, label) == ("", "9 and 10 June 2031")


async def test_no_wallet_is_offered_unless_one_is_configured():
    async with running_platform() as platform:
        link = (await platform.register(await platform.open_event())).json()["link"]
        page = (await platform.public.get(f"/r/{link}")).text
        assert f"/r/{link}/tickets?" in page
        assert f"/r/{link}/wallet?" not in page


@pytest.mark.parametrize("path", ["", "/tickets"])
async def test_tickets_keep_their_numbers_after_a_partial_cancellation(path):
    """Dialogs and mails name a ticket by its original position in the order."""
    async with running_platform() as platform:
        event = await platform.open_event(pools=[{"key": "main", "capacity": 9}])
        created = (await platform.register(event, order_body("Ada", 3))).json()
        link = created["link"]
        first = created["registration"]["seats"][0]["number"]

        async def labels() -> set[str]:
            page = await platform.public.get(f"/r/{link}{path}")
            return set(re.findall(r"ticket (\d(?: of \d)?)", page.text, re.IGNORECASE))

        assert await labels() >= {"1 of 3", "2 of 3", "3 of 3"}
        response = await platform.public.post(f"/v1/registrations/{link}/cancel", json={"seat": first})
        assert response.is_success
        assert await labels() - {"1"} == {"2", "3"}  # the order page also lists the cancelled ticket
