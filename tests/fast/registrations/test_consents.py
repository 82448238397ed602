"""Permissions, such as for photos: voluntary, and taken back at any time."""

from __future__ import annotations

from uuid import uuid4

from tests.support.house import a_house, person
from tests.support.imports.files import send

PHOTOS = {"key": "photos", "label": "You may show photos of me", "kind": "permission"}
NEWS = {"key": "news", "label": "Newsletter", "kind": "permission", "scope": "seat"}


async def seen(house, registration):
    """The answers and consents that the organizer sees."""
    view = (await house.organizer.get(f"/v1/registrations/{registration}")).json()
    return view["answers"], {each["key"]: "withdrawn_at" not in each for each in view["consents"]}


async def test_a_permission_is_never_required():
    """Not even if the organizer wants it."""
    async with a_house() as house:
        event = await house.open_event(form={"questions": [PHOTOS]})
        form = {"version": 2, "questions": [PHOTOS | {"required": True}]}
        answer = await house.organizer.patch(f"/v1/events/{event}", json={"form": form})
        assert answer.json()["errors"][0]["field"] == "/form/questions/0/required"


async def test_people_take_permissions_back_on_their_page():
    """Also after the event, and without answering anything else. The organizer sees since when."""
    async with a_house() as house:
        rules = {"key": "rules", "label": "Rules", "kind": "consent", "required": True}
        event = await house.open_event(form={"questions": [PHOTOS, NEWS, rules]})
        page = (await house.public.get(f"/e/{event}?step=details")).text
        assert 'id="q.photos"' in page
        assert "checked" not in page.split('id="q.photos"')[1].split(">")[0]
        body = person("Ada", answers={"photos": True, "rules": True})
        made = (await house.register(event, body)).json()
        link, key = made["link"], made["registration"]["id"]
        assert await seen(house, key) == ({"photos": True, "rules": True}, {"photos": True})
        shown = (await house.public.get(f"/r/{link}/permissions")).text
        assert shown.count('action="/r/' + link + "/permissions") == 2
        form = {"content-type": "application/x-www-form-urlencoded"}
        for fields, photos, news in (
            ("question=photos&allow=", False, None),
            ("question=news&allow=true&seat=1", False, True),
            ("question=photos&allow=true", True, True),
        ):
            sent = f"key={uuid4()}&{fields}"
            answer = await house.public.post(f"/r/{link}/permissions", content=sent, headers=form)
            assert answer.status_code == 303, answer.text
            answers, consents = await seen(house, key)
            assert answers["photos"] is photos
            assert consents == {"photos": photos} | ({} if news is None else {"news.1": news})


async def test_lists_have_permissions():
    """In exports and imports, as yes and no."""
    async with a_house() as house:
        event = await house.open_event(form={"questions": [PHOTOS]}, pools=[{"key": "main", "capacity": 9}])
        rows, _ = await send(
            house, event, b"Name,E-Mail,Ticket,photos\nAda,a@example.org,std,ja\nBo,b@example.org,std,\n"
        )
        assert [row["result"] for row in rows] == ["accepted", "accepted"]
        exported = (await house.organizer.get(f"/v1/events/{event}/export?format=csv")).text
        assert [line.split(",")[15] for line in exported.splitlines()] == ["answers.photos", "true", ""]
