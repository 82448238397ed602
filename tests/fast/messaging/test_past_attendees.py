"""Messages about an event to people of earlier ones, who agreed to that."""

from __future__ import annotations

import pytest

from tests.support.house import person
from tests.support.messaging.office import NOW, an_office

pytestmark = pytest.mark.usefixtures("frequent_polls")

NEWS = {"key": "news", "label": "Write to me about other events", "kind": "permission"}
FORM = {"form": {"questions": [NEWS]}, "pools": [{"key": "main", "capacity": 9}]}
WORDS = {"en": {"subject": "New: {{ title }}", "text": "Hello {{ name }}, come to {{ title }}: {{ link }}"}}


async def two_earlier_events(office):
    """People of last year and of this year: some agreed, and Bob changed his mind."""
    house, made = office.house, []
    years = {
        "2029": {"Ada": True, "Bob": True, "Eve": False, "Kim": True},
        "2030": {"Ada": True, "Bob": False},
    }
    for year, people in years.items():
        times = {"starts_at": f"{year}-05-01T10:00", "ends_at": f"{year}-05-01T18:00"}
        title = {"default": "en", "values": {"en": f"Party {year}"}}
        event = await house.open_event(**FORM, **times, slug=f"y{year}", title=title)
        for name, agrees in people.items():
            answer = await house.register(event, person(name, answers={"news": agrees}))
            assert answer.status_code == 201, answer.text
        made.append(event)
    return made


async def test_people_who_agreed_get_one_message():
    """Not those who did not, who took it back at the next event, who unsubscribed, or who are registered
    already."""
    async with an_office() as office:
        house, earlier = office.house, await two_earlier_events(office)
        await office.register("Kim")
        path = f"/v1/events/{office.event}/earlier-people"
        found = (await house.organizer.get(f"{path}?events={','.join(earlier)}")).json()
        assert [each["id"] for each in found["events"]] == earlier[::-1]
        assert (found["people"], found["complete"]) == (1, True)
        made = await office.write(texts=WORDS, earlier=earlier, send=NOW)
        sent = await office.ended(made["message"]["id"])
        assert (sent["message"]["status"], sent["message"]["people"]) == ("sent", 1)
        told = office.told()
        assert told.keys() == {"ada"}
        assert "come to Party: http" in told["ada"] and f"/e/{office.event}" in told["ada"]
        assert "you agreed to it when you registered for Party 2030" in told["ada"]
        link = next(word for word in told["ada"].split() if "/u/acme/message/" in word)
        one_click = {"content-type": "application/x-www-form-urlencoded"}
        stopped = await house.public.post(
            link[link.index("/u/") :], content=b"List-Unsubscribe=One-Click", headers=one_click
        )
        assert stopped.status_code == 200
        again = await office.write(texts=WORDS, earlier=earlier, send=NOW)
        assert (await office.ended(again["message"]["id"]))["deliveries"]["suppressed"] == 1


async def test_only_events_that_asked_can_be_chosen():
    """And only those of the same organizer."""
    async with an_office(sending=False) as office:
        silent = await office.house.open_event(slug="silent")
        for wrong in (silent, office.event, "evt_" + "0" * 32):
            refused = await office.write(422, earlier=[wrong])
            assert refused["errors"][0]["field"] == "/earlier/0"
            path = f"/v1/events/{office.event}/earlier-people?events={wrong}"
            uncounted = await office.house.organizer.get(path)
            assert uncounted.status_code == 400
            assert uncounted.json()["errors"][0]["field"] == "query:events"


async def test_what_a_title_says_is_no_markup():
    """The event's texts are filled in before the message is written for each person."""
    async with an_office(title="{{ name }} {% if %}") as office:
        earlier = await two_earlier_events(office)
        made = await office.write(texts=WORDS, earlier=earlier, send=NOW)
        assert (await office.ended(made["message"]["id"]))["deliveries"]["delivered"] == 2
