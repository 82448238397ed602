"""Tests for an organizer's public event list (`/e/acme`), its calendar feed, and the `/embed/` pages that
the organizer's own websites may show in an iframe.
"""

from __future__ import annotations

import icalendar
import pytest

from tests.support.platform import fast_settings, order_body, running_platform
from veltrix.features.organizers.websites import origin_of


def frame_ancestors(response) -> str:
    return response.headers["content-security-policy"].partition("frame-ancestors ")[2]


async def test_list_and_calendar_omit_draft_cancelled_and_unlisted_events():
    async with running_platform() as platform:
        shown = await platform.open_event(
            title="Shown", starts_at="2031-05-02T10:00", ends_at="2031-05-02T12:00"
        )
        await platform.open_event(title="Earlier", description="With\nlines, and; signs")
        hidden = await platform.open_event(title="Hidden")
        cancelled = await platform.open_event(title="Cancelled")
        await platform.organizer.post(f"/v1/events/{cancelled}/cancel")
        body = {"slug": "draft", "title": "Draft", "time_zone": "UTC"}
        times = {"starts_at": "2031-05-01T10:00", "ends_at": "2031-05-01T18:00"}
        tickets = {"pools": [{"key": "a", "capacity": 3}], "categories": [{"key": "a", "title": "A"}]}
        assert (await platform.organizer.post("/v1/events", json=body | times | tickets)).status_code == 201
        await platform.organizer.put("/v1/website", json={"unlisted": [hidden]})
        page = (await platform.public.get("/e/acme")).text
        titles = ("Earlier", "Shown", "Hidden", "Cancelled", "Draft")
        assert [title for title in titles if f">{title}</a>" in page] == ["Earlier", "Shown"]
        assert page.index("Earlier") < page.index("Shown")
        feed = await platform.public.get("/e/acme/calendar.ics")
        assert feed.headers["content-type"] == "text/calendar; charset=utf-8"
        calendar = icalendar.Calendar.from_ical(feed.content)
        entries = calendar.walk("VEVENT")
        assert [str(entry["summary"]) for entry in entries] == ["Earlier", "Shown"]
        assert str(entries[0]["description"]) == "With\nlines, and; signs"
        assert str(entries[1]["uid"]) == shown
        assert entries[1]["dtstart"].dt.isoformat() == "2031-05-02T08:00:00+00:00"
        for path in ("/e/nobody", "/e/nobody/calendar.ics"):
            assert (await platform.public.get(path)).status_code == 404


async def test_only_embed_pages_can_be_framed_and_only_by_listed_sites():
    async with running_platform() as platform:
        event = await platform.open_event()
        link = (await platform.register(event, order_body())).json()["link"]
        framed = [f"/embed/{event}", f"/embed/{event}/seats"]
        for path in framed:
            assert frame_ancestors(await platform.public.get(path)) == "'none'"
        saved = await platform.organizer.put(
            "/v1/website", json={"sites": ["www.example.org/events", "http://localhost:8000"]}
        )
        assert saved.json()["sites"] == ["https://www.example.org", "http://localhost:8000"]
        for path in framed:
            response = await platform.public.get(path)
            assert frame_ancestors(response) == "https://www.example.org http://localhost:8000"
            assert "x-frame-options" not in response.headers
            assert "set-cookie" not in response.headers
        for path in (f"/e/{event}", f"/r/{link}", "/e/acme", "/", f"/tickets/{event}"):
            response = await platform.public.get(path)
            assert (frame_ancestors(response), response.headers["x-frame-options"]) == ("'none'", "DENY"), (
                path
            )


@pytest.mark.parametrize(
    ("website", "origin"),
    [
        ("https://www.Example.org/a?b", "https://www.example.org"),
        ("müller.example:443", "https://xn--mller-kva.example"),
        ("http://[::1]:8000", "http://[::1]:8000"),
        ("*", ""),
        ("https://*.example.org", ""),
        ("https://a.example;script-src", ""),
        ("https://me:secret@a.example", ""),
        ("javascript:alert(1)", ""),
        ("https://a.example:99999", ""),
        ("", ""),
    ],
)
def test_website_is_reduced_to_its_origin_or_rejected(website, origin):
    """The origin goes into the Content-Security-Policy header, so nothing else may pass."""
    assert origin_of(website) == origin


async def test_embedded_form_without_javascript_opens_the_order_in_a_new_tab():
    """The framed response contains a link, because the private order page cannot be framed."""
    async with running_platform(fast_settings()) as platform:
        event = await platform.open_event()
        assert f'action="/embed/{event}"' in (await platform.public.get(f"/embed/{event}?lang=en")).text
        page = (await platform.public.get(f"/embed/{event}?lang=en&step=details")).text
        assert f'action="/e/{event}?lang=en" target="_blank"' in page
        assert f'formaction="/embed/{event}?lang=en" formtarget="_self"' in page
        fields = {"key": "k" * 32, "name": "Ada", "email": "ada@example.org", "s0.category": "std"}
        response = await platform.public.post(f"/embed/{event}?lang=en", data=fields)
        assert response.status_code == 200
        assert 'target="_blank" rel="noopener">Open your order</a>' in response.text
        assert "/r/r1" in response.text  # the start of a private order link
