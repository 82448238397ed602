"""Text copied from other programs, with invisible characters and the like."""

from __future__ import annotations

import json

import pytest

from tests.support.house import a_house, person, strong_key
from veltrix.spreadsheets.csv_writer import csv_line

FORM = {"questions": [{"key": "note", "label": "Any\u200bthing?\n"}]}


async def test_nobody_is_turned_away_for_what_they_cannot_see():
    """Names, answers, metadata, consents and keys are cleaned, and registered."""
    async with a_house() as house:
        event = await house.open_event(form=FORM)
        body = person()
        body["contact"]["name"] = "\u202aAda\u00a0Love\u00adlace\u202c\t"
        body["seats"] = [{"category": "std\u200b ", "attendee": {"name": "نمی\u200cخواهم\r\n"}}]
        body |= {
            "answers": {"note\ufeff": "one\r\ntwo\u2028th\u200bree\x07"},
            "metadata": {"t\u200bable": "7\u200b"},
            "consents": [{"key": "terms\u200b", "version": "1\t"}],
        }
        made = await house.register(event, body)
        assert made.status_code == 201, made.text
        shown = (await house.organizer.get(f"/v1/registrations/{made.json()['registration']['id']}")).json()
        assert shown["contact"]["name"] == "Ada\u00a0Lovelace"
        assert shown["registration"]["seats"][0]["category"] == "std"
        assert shown["registration"]["seats"][0]["attendee"]["name"] == "نمی\u200cخواهم"
        assert shown["answers"] == {"note": "one\ntwo\nthree"}
        assert shown["metadata"] == {"table": "7"}


async def test_a_request_is_the_same_however_it_is_cleaned():
    """Sent again under its key, a body with invisible characters is answered as before."""
    async with a_house() as house:
        event = await house.open_event()
        headers = {"idempotency_key": strong_key()}
        first, again = [await house.register(event, person("A\u200bda\u00ad"), **headers) for _ in range(2)]
        assert (first.status_code, again.status_code) == (201, 201)
        assert first.json()["registration"]["id"] == again.json()["registration"]["id"]


async def test_broken_text_is_refused_by_its_field():
    """NUL is in no text that people write: whoever sends it reads something wrongly, and is told where."""
    async with a_house() as house:
        event = await house.open_event()
        answer = await house.register(event, person("A\0d\0a\0"))
        assert answer.status_code == 422
        assert [error["field"] for error in answer.json()["errors"]] == ["/contact/name", "/contact/email"]
        half = json.dumps(person("Ada \ud83d")).encode()
        sent = await house.public.post(
            f"/v1/events/{event}/registrations",
            content=half,
            headers={"idempotency-key": strong_key(), "content-type": "application/json"},
        )
        assert 400 <= sent.status_code < 500


@pytest.mark.parametrize(
    "copied", ["early-bird", "EARLY\u2011BIRD\u200b", "Early – Bird", "\u202aEARLY-\r\nBIRD\u202c"]
)
async def test_a_copied_access_code_opens(copied):
    """What mail and word processors make of a code still opens what the code opens."""
    async with a_house() as house:
        event = await house.open_event(access_codes=[{"code": "EARLY-BIRD"}])
        assert (await house.register(event, person(access_code="late-bird"))).status_code == 403
        assert (await house.register(event, person(access_code=copied))).status_code == 201


async def test_an_events_texts_are_cleaned():
    """Titles are one line, descriptions many; soft hyphens stay for narrow screens; the slug is found."""
    async with a_house() as house:
        event = await house.open_event(
            slug="autumn\u200b",
            title={"default": "de", "values": {"de\u200b": "Donaudampf\u00adschiff\u00adfahrt\u200b\r\n"}},
            description="One\r\n\u200btwo",
            time_zone=" Europe/Berlin\u200b",
            form=FORM,
        )
        shown = (await house.public.get(f"/v1/events/{event}")).json()
        assert (shown["slug"], shown["time_zone"]) == ("autumn", "Europe/Berlin")
        assert shown["title"]["values"] == {"de": "Donaudampf\u00adschiff\u00adfahrt"}
        assert shown["description"]["values"] == {"en": "One\ntwo"}
        assert shown["form"]["questions"][0]["label"]["values"] == {"en": "Anything?"}
        assert (await house.public.get("/e/acme/autumn%E2%80%8B")).status_code == 200
        changed = await house.organizer.patch(f"/v1/events/{event}", json={"title": "Au\u200btumn"})
        assert changed.json()["title"]["values"] == {"en": "Autumn"}


def test_exports_have_whole_words():
    """A spreadsheet shows each soft hyphen; those that are in stored texts do not get there."""
    assert csv_line(["Donau\u00addampf\u200bschiff", "a\r\nb"]) == 'Donaudampfschiff,"a\nb"\r\n'
