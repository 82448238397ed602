"""Tests that the API removes invisible and control characters from pasted text.

The samples use the zero-width space (U+200B), soft hyphen (U+00AD), direction marks (U+202A, U+202C) and byte
order mark (U+FEFF). No-break spaces (U+00A0) and the non-joiner that Persian needs (U+200C) are kept.
"""

from __future__ import annotations

import json

import pytest

from tests.support.platform import new_idempotency_key, order_body, running_platform
from veltrix.foundation.spreadsheets.csv_writer import csv_line

FORM = {"questions": [{"key": "note", "label": "Any\u200bthing?\n"}]}


async def test_invisible_characters_are_stripped_from_a_registration():
    async with running_platform() as platform:
        event = await platform.open_event(form=FORM)
        body = order_body()
        body["contact"]["name"] = "\u202aAda\u00a0Love\u00adlace\u202c\t"
        body["seats"] = [{"category": "std\u200b ", "attendee": {"name": "نمی\u200cخواهم\r\n"}}]
        body |= {
            "answers": {"note\ufeff": "one\r\ntwo\u2028th\u200bree\x07"},
            "metadata": {"t\u200bable": "7\u200b"},
            "consents": [{"key": "terms\u200b", "version": "1\t"}],
        }
        created = await platform.register(event, body)
        assert created.status_code == 201, created.text
        view = (
            await platform.organizer.get(f"/v1/registrations/{created.json()['registration']['id']}")
        ).json()
        assert view["contact"]["name"] == "Ada\u00a0Lovelace"
        assert view["registration"]["seats"][0]["category"] == "std"
        assert view["registration"]["seats"][0]["attendee"]["name"] == "نمی\u200cخواهم"
        assert view["answers"] == {"note": "one\ntwo\nthree"}
        assert view["metadata"] == {"table": "7"}


async def test_request_with_invisible_characters_is_idempotent():
    async with running_platform() as platform:
        event = await platform.open_event()
        headers = {"idempotency_key": new_idempotency_key()}
        first, again = [
            await platform.register(event, order_body("A\u200bda\u00ad"), **headers) for _ in range(2)
        ]
        assert (first.status_code, again.status_code) == (201, 201)
        assert first.json()["registration"]["id"] == again.json()["registration"]["id"]


async def test_nul_characters_and_lone_surrogates_are_rejected():
    async with running_platform() as platform:
        event = await platform.open_event()
        response = await platform.register(event, order_body("A\0d\0a\0"))
        assert response.status_code == 422
        assert [error["field"] for error in response.json()["errors"]] == ["/contact/name", "/contact/email"]
        lone_surrogate = json.dumps(order_body("Ada \ud83d")).encode()
        sent = await platform.public.post(
            f"/v1/events/{event}/registrations",
            content=lone_surrogate,
            headers={"idempotency-key": new_idempotency_key(), "content-type": "application/json"},
        )
        assert 400 <= sent.status_code < 500


@pytest.mark.parametrize(
    "copied", ["early-bird", "EARLY\u2011BIRD\u200b", "Early – Bird", "\u202aEARLY-\r\nBIRD\u202c"]
)
async def test_access_code_matches_despite_case_dashes_and_invisible_characters(copied):
    async with running_platform() as platform:
        event = await platform.open_event(access_codes=[{"code": "EARLY-BIRD"}])
        assert (await platform.register(event, order_body(access_code="late-bird"))).status_code == 403
        assert (await platform.register(event, order_body(access_code=copied))).status_code == 201


async def test_event_texts_are_sanitized_but_keep_soft_hyphens():
    async with running_platform() as platform:
        event = await platform.open_event(
            slug="autumn\u200b",
            title={"default": "de", "values": {"de\u200b": "Donaudampf\u00adschiff\u00adfahrt\u200b\r\n"}},
            description="One\r\n\u200btwo",
            time_zone=" Europe/Berlin\u200b",
            form=FORM,
        )
        view = (await platform.public.get(f"/v1/events/{event}")).json()
        assert (view["slug"], view["time_zone"]) == ("autumn", "Europe/Berlin")
        assert view["title"]["values"] == {"de": "Donaudampf\u00adschiff\u00adfahrt"}
        assert view["description"]["values"] == {"en": "One\ntwo"}
        assert view["form"]["questions"][0]["label"]["values"] == {"en": "Anything?"}
        assert (await platform.public.get("/e/acme/autumn%E2%80%8B")).status_code == 200
        changed = await platform.organizer.patch(f"/v1/events/{event}", json={"title": "Au\u200btumn"})
        assert changed.json()["title"]["values"] == {"en": "Autumn"}


def test_csv_export_strips_soft_hyphens():
    """Spreadsheets display every soft hyphen."""
    assert csv_line(["Donau\u00addampf\u200bschiff", "a\r\nb"]) == 'Donaudampfschiff,"a\nb"\r\n'
