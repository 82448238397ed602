"""Answers to the registration form are deleted `answers_kept_days` after the event."""

from tests.support.house import a_house, person
from tests.support.registrations.erasure import erase, readable
from tests.support.registrations.retention import after, delete_answers, finished

FORM = {
    "questions": [
        {"key": "diet", "label": "Diet"},
        {"key": "size", "label": "Size", "scope": "seat"},
        {"key": "news", "label": "News", "kind": "permission"},
    ]
}


async def test_retention_deletes_answers_but_keeps_names_and_consents():
    async with a_house() as house:
        event = await house.open_event(
            form=FORM, answers_kept_days=30, pools=[{"key": "main", "capacity": 9}]
        )
        guest = {"name": "Bo", "email": "bo@example.org"}
        body = person("Ada", answers={"diet": "vegan", "news": True}) | {
            "seats": [
                {"category": "std", "answers": {"size": "XXL"}},
                {"category": "std", "attendee": guest, "answers": {"size": "tiny"}},
            ],
            "metadata": {"table": "seven"},
        }
        registration_id = (await house.register(event, body)).json()["registration"]["id"]
        await house.organizer.patch(f"/v1/registrations/{registration_id}/note", json={"text": "wheelchair"})
        await after(house, 29)
        await house.service.features.answer_deletion.start_due_jobs()
        assert (await house.organizer.get("/v1/jobs")).json()["items"] == []
        await after(house, 31)
        await house.service.features.answer_deletion.start_due_jobs()
        (job,) = await finished(house, event)
        assert (job["status"], job["kind"]) == ("done", "answers")
        (row,) = (await house.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert (row["contact"]["name"], row["answers"], row["metadata"]) == ("Ada", {"news": True}, {})
        assert [seat["answers"] for seat in row["seats"]] == [{}, {}]
        assert row["seats"][1]["attendee"] == guest
        assert row["note"] == ""
        remaining = await readable(house, event)
        assert "Ada" in remaining
        for deleted_text in ("vegan", "XXL", "tiny", "seven"):
            assert deleted_text not in remaining, deleted_text
            response = await house.organizer.get(
                f"/v1/events/{event}/registrations", params={"q": deleted_text}
            )
            assert response.json()["items"] == []
        await house.service.features.answer_deletion.start_due_jobs()
        assert len((await house.organizer.get("/v1/jobs")).json()["items"]) == 1, "no second job may start"


async def test_notes_and_tags_are_deleted_from_a_registration_without_answers():
    """The registration's key must be rotated even if only notes and tags are deleted."""
    async with a_house() as house:
        event = await house.open_event(answers_kept_days=1)
        ada = (await house.register(event, person("Ada"))).json()["registration"]["id"]
        note = {"text": "wheelchair", "tags": ["press"]}
        assert (await house.organizer.patch(f"/v1/registrations/{ada}/note", json=note)).is_success
        path, search = f"/v1/events/{event}/registrations", {"q": "wheelchair"}
        assert (await house.organizer.get(path, params=search)).json()["items"]
        await delete_answers(house, event)
        (row,) = (await house.organizer.get(path)).json()["items"]
        assert (row["contact"]["name"], row["note"], row["tags"]) == ("Ada", "", [])
        assert (await house.organizer.get(path, params=search)).json()["items"] == []


async def test_answers_are_kept_by_default():
    async with a_house() as house:
        event = await house.open_event(form=FORM)
        await house.register(event, person("Ada", answers={"diet": "vegan"}))
        await after(house, 3000)
        await house.service.features.answer_deletion.start_due_jobs()
        assert (await house.organizer.get("/v1/jobs")).json()["items"] == []


async def test_erasure_covers_addresses_from_before_a_correction():
    async with a_house() as house:
        event = await house.open_event()
        registration_id = (await house.register(event, person("Hildegard"))).json()["registration"]["id"]
        await house.register(event, person("Other"))
        for email in ("hilde@example.org", "oma@example.org"):
            change = {"contact": {"email": email}}
            response = await house.organizer.patch(f"/v1/registrations/{registration_id}", json=change)
            assert response.status_code == 200, response.text
        assert "hildegard@example.org" in await readable(house, event)
        await erase(house, event, "oma@example.org")
        remaining = await readable(house, event)
        assert "Hildegard" not in remaining
        assert "Other" in remaining
