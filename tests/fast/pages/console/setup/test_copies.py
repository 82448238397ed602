"""Tests copying an event to a new date in the organizer console."""

import re

from tests.support.console.browsing import running_console
from tests.support.registrations.retention import advance_past_event
from veltrix.pages.console.setup.copies import next_times

MESSAGE_SCHEDULES = ({"when": "before_start", "hours": 24}, {"when": "at", "time": "2031-03-01T08:00:00Z"})


async def test_copy_takes_new_dates_and_codes_and_shifts_other_times():
    """The copy is 21 days and an hour later, and so are sale windows, check-in lists and messages.

    Other settings, such as `passing_on` (allow ticket transfers), are unchanged.
    """
    async with running_console() as (platform, _, sign_in):
        ada = await sign_in()
        event = await platform.open_event(
            starts_at="2031-03-20T19:00",
            ends_at="2031-03-21T01:00",
            time_zone="Europe/Berlin",
            form={"questions": [{"key": "diet", "label": "Diet"}]},
            windows=[{"opens_at": "2031-01-10T09:00:00+01:00"}],
            # `locks: False` keeps the event open to buyers without a code.
            access_codes=[{"code": "OLD", "label": "Friends", "locks": False}, {"code": "x", "locks": False}],
            check_in_lists=[{"key": "door", "title": "Door", "opens_at": "2031-03-20T18:00:00+01:00"}],
            passing_on=False,
        )
        texts = {"en": {"subject": "Soon", "text": "See you"}}
        # The first message has no schedule, so it is not copied.
        for send_options in ({}, *({"send": schedule} for schedule in MESSAGE_SCHEDULES)):
            response = await platform.organizer.post(
                f"/v1/events/{event}/messages", json={"texts": texts} | send_options
            )
            assert response.status_code == 201, response.text
        branding = {"name": "Sea Club", "colour": "#0a7d5a"}
        assert (
            await platform.organizer.put(f"/v1/events/{event}/branding", json=branding)
        ).status_code == 200
        path = f"/console/events/{event}/copy"
        assert "Copy 2 scheduled messages" in await ada.open(path)
        old = (await platform.organizer.get(f"/v1/events/{event}")).json()
        code = f"code.{old['access_codes'][0]['id']}"
        times = {"begins": "2031-04-10T20:00", "ends": "2031-04-11T01:00"}
        await ada.send({"title": "Again", "messages": "1", code: "NEW"} | times, path)
        await ada.confirm_translations()
        assert ada.page.url.query == b"done=copied", ada.page.text
        new = (await platform.organizer.get(f"/v1/events/{ada.page.url.path.split('/')[3]}")).json()
        assert (new["slug"], new["status"], new["starts_at"]) == ("again", "draft", "2031-04-10T20:00")
        assert [(code["label"], code["code"]) for code in new["access_codes"]] == [
            ("Friends", "NEW"),
            ("", "x"),
        ]
        assert new["windows"][0]["opens_at"] == "2031-01-31T09:00:00.000Z"
        assert new["check_in_lists"][0]["opens_at"] == "2031-04-10T17:00:00.000Z", (
            "daylight saving time starts between the two dates"
        )
        unchanged = ("categories", "pools", "form", "passing_on")
        assert [new[name] for name in unchanged] == [old[name] for name in unchanged]
        copied_branding = (await platform.organizer.get(f"/v1/events/{new['id']}/branding")).json()
        assert branding.items() <= copied_branding.items()
        messages = (await platform.organizer.get(f"/v1/events/{new['id']}/messages")).json()["items"]
        assert sorted(message["sends_at"] for message in messages) == [
            "2031-03-22T09:00:00.000Z",
            "2031-04-09T18:00:00.000Z",
        ]


async def test_messages_of_a_past_event_are_copied_only_on_request():
    """They would go out again with last year's dates, places and links."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        texts = {"en": {"subject": "Photos", "text": "The album of 2031 has the password sail."}}
        message = {"texts": texts, "send": {"when": "after_end", "hours": 24}}
        assert (await platform.organizer.post(f"/v1/events/{event}/messages", json=message)).is_success

        async def is_preselected():
            ada = await sign_in()
            assert "Copy 1 scheduled message" in await ada.open(f"/console/events/{event}/copy")
            return bool(re.search(r'name="messages"[^>]*checked', ada.page.text))

        assert await is_preselected()
        await advance_past_event(platform, days=1)
        assert not await is_preselected()


def test_copy_of_past_event_defaults_to_same_weekday_in_a_future_year():
    past = {"starts_at": "2024-02-29T23:30", "ends_at": "2024-03-01T02:00"}
    starts, ends = next_times(**past, now_ms=1_797_000_000_000)  # December 2026
    assert (f"{starts:%Y-%m-%dT%H:%M}", f"{ends:%Y-%m-%dT%H:%M}") == ("2027-02-25T23:30", "2027-02-26T02:00")
