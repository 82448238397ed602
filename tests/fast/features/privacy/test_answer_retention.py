"""Tests that a background job deletes the answers to the registration form `answers_kept_days` after the
event.

The command log is immutable, so the job re-encrypts what is kept and destroys the old keys.
`decryptable_data()` returns all that can still be read. A question with the scope "seat" is asked per ticket,
and a "permission" is a consent.
"""

from tests.support.platform import order_body, running_platform
from tests.support.registrations.erasure import decryptable_data, erase
from tests.support.registrations.retention import advance_past_event, delete_answers, wait_for_event_jobs

FORM = {
    "questions": [
        {"key": "diet", "label": "Diet"},
        {"key": "size", "label": "Size", "scope": "seat"},
        {"key": "news", "label": "News", "kind": "permission"},
    ]
}


async def test_retention_deletes_answers_but_keeps_names_and_consents():
    async with running_platform() as platform:
        event = await platform.open_event(
            form=FORM, answers_kept_days=30, pools=[{"key": "main", "capacity": 9}]
        )
        guest = {"name": "Bo", "email": "bo@example.org"}
        body = order_body("Ada", answers={"diet": "vegan", "news": True}) | {
            "seats": [
                {"category": "std", "answers": {"size": "XXL"}},
                {"category": "std", "attendee": guest, "answers": {"size": "tiny"}},
            ],
            "metadata": {"table": "seven"},
        }
        registration_id = (await platform.register(event, body)).json()["registration"]["id"]
        await platform.organizer.patch(
            f"/v1/registrations/{registration_id}/note", json={"text": "wheelchair"}
        )
        await advance_past_event(platform, days=29)
        await platform.service.features.answer_deletion.start_due_jobs()
        assert (await platform.organizer.get("/v1/jobs")).json()["items"] == []
        await advance_past_event(platform, days=31)
        await platform.service.features.answer_deletion.start_due_jobs()
        (job,) = await wait_for_event_jobs(platform, event)
        assert (job["status"], job["kind"]) == ("done", "answers")
        (row,) = (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        assert row["contact"]["name"] == "Ada"
        assert row["answers"] == {"news": True}
        assert row["metadata"] == {}
        assert [ticket["answers"] for ticket in row["seats"]] == [{}, {}]
        assert row["seats"][1]["attendee"] == guest
        assert row["note"] == ""
        remaining = await decryptable_data(platform, event)
        assert "Ada" in remaining
        for deleted_text in ("vegan", "XXL", "tiny", "seven"):
            assert deleted_text not in remaining, deleted_text
            response = await platform.organizer.get(
                f"/v1/events/{event}/registrations", params={"q": deleted_text}
            )
            assert response.json()["items"] == []
        await platform.service.features.answer_deletion.start_due_jobs()
        assert len((await platform.organizer.get("/v1/jobs")).json()["items"]) == 1, "no second job may start"


async def test_notes_and_tags_are_deleted_from_a_registration_without_answers():
    """The registration's key must be rotated even if only notes and tags are deleted."""
    async with running_platform() as platform:
        event = await platform.open_event(answers_kept_days=1)
        ada = (await platform.register(event, order_body("Ada"))).json()["registration"]["id"]
        note = {"text": "wheelchair", "tags": ["press"]}
        assert (await platform.organizer.patch(f"/v1/registrations/{ada}/note", json=note)).is_success
        path = f"/v1/events/{event}/registrations"
        search = {"q": "wheelchair"}
        assert (await platform.organizer.get(path, params=search)).json()["items"]
        await delete_answers(platform, event)
        (row,) = (await platform.organizer.get(path)).json()["items"]
        assert row["contact"]["name"] == "Ada"
        assert row["note"] == ""
        assert row["tags"] == []
        assert (await platform.organizer.get(path, params=search)).json()["items"] == []


async def test_answers_are_kept_by_default():
    async with running_platform() as platform:
        event = await platform.open_event(form=FORM)
        await platform.register(event, order_body("Ada", answers={"diet": "vegan"}))
        await advance_past_event(platform, days=3000)
        await platform.service.features.answer_deletion.start_due_jobs()
        assert (await platform.organizer.get("/v1/jobs")).json()["items"] == []


async def test_erasure_covers_addresses_from_before_a_correction():
    async with running_platform() as platform:
        event = await platform.open_event()
        registration_id = (await platform.register(event, order_body("Hildegard"))).json()["registration"][
            "id"
        ]
        await platform.register(event, order_body("Other"))
        for email in ("hilde@example.org", "oma@example.org"):
            change = {"contact": {"email": email}}
            response = await platform.organizer.patch(f"/v1/registrations/{registration_id}", json=change)
            assert response.status_code == 200, response.text
        assert "hildegard@example.org" in await decryptable_data(platform, event)
        await erase(platform, event, "oma@example.org")
        remaining = await decryptable_data(platform, event)
        assert "Hildegard" not in remaining
        assert "Other" in remaining
