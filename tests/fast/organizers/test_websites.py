"""The public list of events, its calendar, and pages that other websites show in a frame."""

from __future__ import annotations

import icalendar
import pytest

from tests.support.house import a_house, person, quick
from veltrix.organizers.websites import origin_of


def policy(answer) -> str:
    """Who may frame a page."""
    return answer.headers["content-security-policy"].partition("frame-ancestors ")[2]


async def test_the_list_has_only_public_events():
    """No drafts, nothing that was cancelled, none that the organizer keeps out, and nobody else's."""
    async with a_house() as house:
        shown = await house.open_event(
            title="Shown", starts_at="2031-05-02T10:00", ends_at="2031-05-02T12:00"
        )
        await house.open_event(title="Earlier", description="With\nlines, and; signs")
        hidden = await house.open_event(title="Hidden")
        cancelled = await house.open_event(title="Cancelled")
        await house.organizer.post(f"/v1/events/{cancelled}/cancel")
        body = {"slug": "draft", "title": "Draft", "time_zone": "UTC"}
        times = {"starts_at": "2031-05-01T10:00", "ends_at": "2031-05-01T18:00"}
        more = {"pools": [{"key": "a", "capacity": 3}], "categories": [{"key": "a", "title": "A"}]}
        assert (await house.organizer.post("/v1/events", json=body | times | more)).status_code == 201
        await house.organizer.put("/v1/website", json={"unlisted": [hidden]})
        page = (await house.public.get("/e/acme")).text
        titles = ("Earlier", "Shown", "Hidden", "Cancelled", "Draft")
        assert [title for title in titles if f">{title}</a>" in page] == ["Earlier", "Shown"]
        assert page.index("Earlier") < page.index("Shown")
        feed = await house.public.get("/e/acme/calendar.ics")
        assert feed.headers["content-type"] == "text/calendar; charset=utf-8"
        calendar = icalendar.Calendar.from_ical(feed.content)
        entries = calendar.walk("VEVENT")
        assert [str(each["summary"]) for each in entries] == ["Earlier", "Shown"]
        assert str(entries[0]["description"]) == "With\nlines, and; signs"
        assert str(entries[1]["uid"]) == shown
        assert entries[1]["dtstart"].dt.isoformat() == "2031-05-02T08:00:00+00:00"
        for path in ("/e/nobody", "/e/nobody/calendar.ics"):
            assert (await house.public.get(path)).status_code == 404


async def test_only_forms_and_free_seats_can_be_framed():
    """And only on the websites that the organizer lists. Everything else can be framed nowhere."""
    async with a_house() as house:
        event = await house.open_event()
        link = (await house.register(event, person())).json()["link"]
        framed = [f"/embed/{event}", f"/embed/{event}/seats"]
        for path in framed:
            assert policy(await house.public.get(path)) == "'none'"
        saved = await house.organizer.put(
            "/v1/website", json={"sites": ["www.example.org/events", "http://localhost:8000"]}
        )
        assert saved.json()["sites"] == ["https://www.example.org", "http://localhost:8000"]
        for path in framed:
            answer = await house.public.get(path)
            assert policy(answer) == "https://www.example.org http://localhost:8000"
            assert "x-frame-options" not in answer.headers
            assert "set-cookie" not in answer.headers
        for path in (f"/e/{event}", f"/r/{link}", "/e/acme", "/", f"/tickets/{event}"):
            answer = await house.public.get(path)
            assert (policy(answer), answer.headers["x-frame-options"]) == ("'none'", "DENY"), path


@pytest.mark.parametrize(
    ("given", "origin"),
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
def test_a_website_is_one_origin(given, origin):
    """Whatever else stands in the field cannot change the policy."""
    assert origin_of(given) == origin


async def test_a_form_without_script_leads_to_the_page_in_a_new_tab():
    """The frame's own answer has a link, because the private page cannot be framed."""
    async with a_house(quick()) as house:
        event = await house.open_event()
        assert f'action="/embed/{event}"' in (await house.public.get(f"/embed/{event}?lang=en")).text
        page = (await house.public.get(f"/embed/{event}?lang=en&step=details")).text
        assert f'action="/e/{event}?lang=en" target="_blank"' in page
        assert f'formaction="/embed/{event}?lang=en" formtarget="_self"' in page
        fields = {"key": "k" * 32, "name": "Ada", "email": "ada@example.org", "s0.category": "std"}
        answer = await house.public.post(f"/embed/{event}?lang=en", data=fields)
        assert answer.status_code == 200
        assert 'target="_blank" rel="noopener">Open your order</a>' in answer.text
        assert "/r/r1" in answer.text
