"""Tests that consents, such as for photos, are optional and can be withdrawn.

They are form questions of kind `permission`; the kind `consent` is a checkbox for accepting terms. A question
with the scope `seat` is asked per ticket, so "news.1" belongs to ticket 1.
"""

from __future__ import annotations

from uuid import uuid4

from tests.support.imports.files import import_file
from tests.support.platform import order_body, running_platform

PHOTOS = {"key": "photos", "label": "You may show photos of me", "kind": "permission"}
NEWS = {"key": "news", "label": "Newsletter", "kind": "permission", "scope": "seat"}


async def answers_and_consents(platform, registration):
    """Return the answers and, for each consent, whether it is in force."""
    view = (await platform.organizer.get(f"/v1/registrations/{registration}")).json()
    return view["answers"], {consent["key"]: "withdrawn_at" not in consent for consent in view["consents"]}


async def test_consent_question_cannot_be_required():
    async with running_platform() as platform:
        event = await platform.open_event(form={"questions": [PHOTOS]})
        form = {"version": 2, "questions": [PHOTOS | {"required": True}]}
        response = await platform.organizer.patch(f"/v1/events/{event}", json={"form": form})
        assert response.json()["errors"][0]["field"] == "/form/questions/0/required"


async def test_attendee_gives_and_withdraws_consents_on_their_page():
    async with running_platform() as platform:
        rules = {"key": "rules", "label": "Rules", "kind": "consent", "required": True}
        event = await platform.open_event(form={"questions": [PHOTOS, NEWS, rules]})
        page = (await platform.public.get(f"/e/{event}?step=details")).text
        assert 'id="q.photos"' in page
        assert "checked" not in page.split('id="q.photos"')[1].split(">")[0]
        body = order_body("Ada", answers={"photos": True, "rules": True})
        created = (await platform.register(event, body)).json()
        link = created["link"]
        registration_id = created["registration"]["id"]
        assert await answers_and_consents(platform, registration_id) == (
            {"photos": True, "rules": True},
            {"photos": True},
        )
        consent_page = (await platform.public.get(f"/r/{link}/permissions")).text
        assert consent_page.count('action="/r/' + link + "/permissions") == 2
        headers = {"content-type": "application/x-www-form-urlencoded"}
        for fields, photos, news in (
            ("question=photos&allow=", False, None),
            ("question=news&allow=true&seat=1", False, True),
            ("question=photos&allow=true", True, True),
        ):
            content = f"key={uuid4()}&{fields}"
            response = await platform.public.post(f"/r/{link}/permissions", content=content, headers=headers)
            assert response.status_code == 303, response.text
            answers, consents = await answers_and_consents(platform, registration_id)
            assert answers["photos"] is photos
            assert consents == {"photos": photos} | ({} if news is None else {"news.1": news})


async def test_consents_are_imported_and_exported():
    async with running_platform() as platform:
        event = await platform.open_event(
            form={"questions": [PHOTOS]}, pools=[{"key": "main", "capacity": 9}]
        )
        rows, _ = await import_file(
            platform, event, b"Name,E-Mail,Ticket,photos\nAda,a@example.org,std,ja\nBo,b@example.org,std,\n"
        )
        assert [row["result"] for row in rows] == ["accepted", "accepted"]
        exported = (await platform.organizer.get(f"/v1/events/{event}/export?format=csv")).text
        assert [line.split(",")[15] for line in exported.splitlines()] == ["answers.photos", "true", ""]
