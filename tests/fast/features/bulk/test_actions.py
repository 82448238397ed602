"""API tests that bulk actions change exactly the registrations in their preview, and report a result for
each.

An action is a background job that selects registrations with the filter `people`, and waits in the preview
state until it is begun. In the API, a job's `order` is its parameters, and the result "meant" marks a
selected row. `PAID` is an event with €10 tickets; `_minor` amounts are cents.
"""

from __future__ import annotations

import io
from dataclasses import replace

import pytest
from python_calamine import CalamineWorkbook

from tests.support.bulk_actions import PAID, register_people, run_bulk_job
from tests.support.platform import order_body, running_platform
from veltrix.domain import limits


async def preview_action(platform, event, action, **people):
    """Create a bulk action and return its job, which is in the preview state."""
    body = {"action": action, "people": people}
    response = await platform.organizer.post(f"/v1/events/{event}/actions", json=body)
    assert response.status_code == 201, response.text
    assert response.json()["status"] == "preview"
    return response.json()


async def test_action_skips_registrations_added_or_changed_since_the_preview():
    async with running_platform() as platform:
        event = await platform.open_event(**PAID)
        ids = await register_people(platform, event, "Ada", "Bob", "Cleo")
        job = await preview_action(platform, event, "cancel", status="confirmed")
        assert job["total"] == 3
        assert job["done"] == 0
        assert job["order"]["action"] == "cancel"
        preview_rows = (await platform.organizer.get(f"/v1/jobs/{job['id']}/report")).json()["items"]
        assert [(row["name"], row["result"]) for row in preview_rows] == [
            (n, "meant") for n in ("Ada", "Bob", "Cleo")
        ]
        ids |= await register_people(platform, event, "Dora")
        await platform.organizer.patch(f"/v1/registrations/{ids['Bob']}", json={"contact": {"name": "Bo"}})
        finished_job, report = await run_bulk_job(platform, job)
        assert (finished_job["status"], finished_job["counts"]) == ("done", {"done": 2, "changed": 1})
        assert [(row["name"], row["result"]) for row in report] == [
            ("Ada", "done"),
            ("Bo", "changed"),
            ("Cleo", "done"),
        ]
        for name, status in {
            "Ada": "cancelled",
            "Bob": "confirmed",
            "Cleo": "cancelled",
            "Dora": "confirmed",
        }.items():
            view = (await platform.organizer.get(f"/v1/registrations/{ids[name]}")).json()
            assert view["registration"]["status"] == status, name
        csv = await platform.organizer.get(f"/v1/jobs/{job['id']}/report?format=excel&result=changed")
        workbook = await platform.organizer.get(f"/v1/jobs/{job['id']}/report?format=xlsx&result=changed")
        rows = CalamineWorkbook.from_filelike(io.BytesIO(workbook.content)).get_sheet_by_index(0).to_python()
        assert ",".join(map(str, rows[0])) == csv.text.splitlines()[0].lstrip("\ufeff")
        assert len(rows) == len(csv.text.splitlines())
        assert csv.text.splitlines()[1:] == [f"changed,{ids['Bob']},,Bo,bob@example.org,"]


async def test_bulk_actions_record_payments_send_tickets_and_check_in():
    async with running_platform() as platform:
        event = await platform.open_event(**PAID)
        ids = await register_people(platform, event, "Ada", "Bob")
        await platform.organizer.post(f"/v1/registrations/{ids['Ada']}/payments", json={"amount_minor": 400})
        job = await preview_action(platform, event, "confirm", payment="due")
        assert job["record_minor"] == 1600  # Ada still owes €6, and Bob €10
        finished_job, _ = await run_bulk_job(platform, job)
        assert finished_job["counts"] == {"done": 2}
        view = (await platform.organizer.get(f"/v1/registrations/{ids['Ada']}")).json()["registration"]
        assert view["payment"]["paid_minor"] == 1000
        assert (await preview_action(platform, event, "confirm"))["total"] == 0
        finished_job, _ = await run_bulk_job(
            platform, await preview_action(platform, event, "send_tickets", q="ada")
        )
        assert finished_job["counts"] == {"done": 1}
        assert len(await platform.notification_settings.actions(after_seq=0, limit=9)) == 1
        finished_job, _ = await run_bulk_job(platform, await preview_action(platform, event, "check_in"))
        assert finished_job["counts"] == {"done": 2}
        view = (await platform.organizer.get(f"/v1/registrations/{ids['Bob']}")).json()["registration"]
        assert view["seats"][0]["checked_in_at"]


async def test_tag_is_added_to_and_removed_from_matching_registrations():
    async with running_platform() as platform:
        event = await platform.open_event(**PAID)
        await register_people(platform, event, "Ada", "Bob")
        for action, expected_total in (("add_tag", 1), ("remove_tag", 0)):
            body = {"action": action, "people": {"q": "ada"}, "tag": "speaker"}
            job = (await platform.organizer.post(f"/v1/events/{event}/actions", json=body)).json()
            assert (await run_bulk_job(platform, job))[0]["counts"] == {"done": 1}
            tagged = await platform.organizer.get(f"/v1/events/{event}/registrations?tag=speaker")
            assert tagged.json()["total"] == expected_total
        response = await platform.organizer.post(f"/v1/events/{event}/actions", json={"action": "add_tag"})
        assert response.json()["errors"][0]["field"] == "/tag"


async def test_refusal_is_reported_and_viewers_cannot_start_actions():
    async with running_platform() as platform:
        event = await platform.open_event(**PAID)
        await register_people(platform, event, "Ada")
        job = await preview_action(platform, event, "check_in", q="ada")
        await platform.organizer.post(f"/v1/events/{event}/cancel")
        finished_job, report = await run_bulk_job(platform, job)
        assert finished_job["counts"] == {"refused": 1}
        assert report[0]["explanation"] == "The event is cancelled"
        csv = await platform.organizer.get(f"/v1/jobs/{job['id']}/report?format=excel&result=explained")
        assert "The event is cancelled" in csv.text
        viewer = platform.client(await platform.new_key("read"))
        response = await viewer.post(f"/v1/events/{event}/actions", json={"action": "cancel"})
        assert response.status_code == 403


async def test_payments_are_recorded_once_after_a_crash_mid_chunk(monkeypatch):
    monkeypatch.setattr(limits, "RETRY_MIN_S", 0.0)
    monkeypatch.setattr("veltrix.foundation.jobs.due_times.JOB_POLL_S", 0.01)
    monkeypatch.setattr(limits, "JOB_CHUNK", 2)
    async with running_platform() as platform:
        event = await platform.open_event(**PAID)
        ids = await register_people(platform, event, "Ada", "Bob", "Cleo")
        job = await preview_action(platform, event, "confirm")
        jobs = platform.service.jobs
        pending_crashes = [True, True]
        kind = jobs.kinds["action"]

        async def crashing_step(context):
            progress = await kind.step(context)
            if context.job.done and pending_crashes:
                pending_crashes.pop()
                raise RuntimeError("the process dies before the step is saved")
            return progress

        jobs.register(replace(kind, step=crashing_step))
        finished_job, report = await run_bulk_job(platform, job)
        assert not pending_crashes
        assert finished_job["done"] == 3
        assert finished_job["counts"] == {"done": 3}
        assert len(report) == 3
        for registration_id in ids.values():
            view = (await platform.organizer.get(f"/v1/registrations/{registration_id}")).json()[
                "registration"
            ]
            assert view["payment"]["paid_minor"] == 1000


EVENT_WITH_WORKSHOPS = {
    "pools": [{"key": "main", "capacity": 9}, {"key": "rust", "capacity": 2}, {"key": "go", "capacity": 9}],
    "categories": [
        {"key": "std", "pools": ["main"], "price": {"amount_minor": 1000, "currency": "EUR"}},
        *({"key": key, "pools": [key], "addon_to": [], "price": {"amount_minor": cents, "currency": "EUR"}}
          for key, cents in (("rust", 3000), ("go", 2000))),
    ],
    "payment": {"at_door": True},
    "waitlist": {"size": 5},
}  # fmt: skip
"""An event with €10 tickets and two add-on workshops: "rust" (€30, two places) and "go" (€20)."""


async def register_for_workshop(platform, event, *names):
    """Create paid registrations with the workshop add-on and return their ids by name."""
    tickets = [{"category": "std", "addons": ["rust"]}]
    ids = {}
    for name in names:
        registration = (await platform.register(event, order_body(name) | {"seats": tickets})).json()[
            "registration"
        ]
        ids[name] = registration["id"]
        await platform.organizer.post(
            f"/v1/registrations/{registration['id']}/payments", json={"amount_minor": 4000}
        )
    return ids


async def preview_workshop_action(platform, event, **params):
    """Create a bulk action on the workshop's tickets and return its job."""
    body = {"category": "rust", **params}
    response = await platform.organizer.post(f"/v1/events/{event}/actions", json=body)
    assert response.status_code == 201, response.text
    return response.json()


async def test_cancelling_a_workshop_cancels_its_tickets_and_ends_its_sale():
    async with running_platform() as platform:
        event = await platform.open_event(**EVENT_WITH_WORKSHOPS)
        ids = await register_for_workshop(platform, event, "Ada", "Bob", "Cleo")
        await platform.register(event, order_body("Dan"))
        job = await preview_workshop_action(platform, event, action="cancel_tickets")
        assert (job["total"], job["give_back_minor"]) == (3, 6000), "2 x €30, as Cleo is only waitlisted"
        finished_job, _ = await run_bulk_job(platform, job)
        assert finished_job["counts"] == {"done": 3}
        for registration_id in ids.values():
            tickets = (await platform.organizer.get(f"/v1/registrations/{registration_id}")).json()[
                "registration"
            ]["seats"]
            assert [ticket["status"] for ticket in tickets] == ["active", "cancelled"]
        late = await platform.register(
            event, order_body("Eve") | {"seats": [{"category": "std", "addons": ["rust"]}]}
        )
        assert late.status_code == 409


async def test_moving_workshop_tickets_applies_the_new_price():
    async with running_platform() as platform:
        event = await platform.open_event(**EVENT_WITH_WORKSHOPS)
        ids = await register_for_workshop(platform, event, "Ada", "Bob")
        job = await preview_workshop_action(platform, event, action="move_tickets", to="go")
        assert job["give_back_minor"] == 2000  # two refunds of the €10 difference
        finished_job, _ = await run_bulk_job(platform, job)
        assert finished_job["counts"] == {"done": 2}
        for registration_id in ids.values():
            tickets = (await platform.organizer.get(f"/v1/registrations/{registration_id}")).json()[
                "registration"
            ]["seats"]
            assert [ticket["category"] for ticket in tickets] == ["std", "go"]


@pytest.mark.parametrize(("action", "refund_minor"), [("move_tickets", 400), ("cancel_tickets", 4000)])
async def test_action_alone_determines_whether_a_ticket_and_its_workshop_are_refunded(action, refund_minor):
    """A move to the €6 type keeps the workshop. A cancellation ignores `to`."""
    reduced = {"key": "reduced", "pools": ["main"], "price": {"amount_minor": 600, "currency": "EUR"}}
    settings = EVENT_WITH_WORKSHOPS | {"categories": [*EVENT_WITH_WORKSHOPS["categories"], reduced]}
    async with running_platform() as platform:
        event = await platform.open_event(**settings)
        await register_for_workshop(platform, event, "Ada")
        job = await preview_workshop_action(platform, event, action=action, category="std", to="reduced")
        assert job["give_back_minor"] == refund_minor


async def test_invalid_source_or_target_ticket_type_is_refused():
    async with running_platform() as platform:
        event = await platform.open_event(**EVENT_WITH_WORKSHOPS)
        for params, field in (
            ({"action": "cancel_tickets", "category": "java"}, "/category"),
            ({"action": "move_tickets", "category": "rust", "to": "std"}, "/to"),
            ({"action": "move_tickets", "category": "rust", "to": "rust"}, "/to"),
        ):
            response = await platform.organizer.post(f"/v1/events/{event}/actions", json=params)
            assert response.status_code == 422, response.text
            assert response.json()["errors"][0]["field"] == field


async def test_a_stopped_job_keeps_no_search_terms():
    """A search term may be a name, and an erasure does not look into jobs."""
    async with running_platform() as platform:
        event = await platform.open_event(**PAID)
        await register_people(platform, event, "Ada")
        path = f"/v1/jobs/{(await preview_action(platform, event, 'cancel', q='ada'))['id']}"
        await platform.organizer.delete(path)
        job = (await platform.organizer.get(path)).json()
        assert (job["status"], job["order"]["people"]) == ("stopped", {})


async def test_a_job_can_be_begun_while_its_preview_is_being_made(monkeypatch):
    """A busy server responds before the preview is ready."""
    monkeypatch.setattr(limits, "JOB_PREVIEW_WAIT_S", 0)
    async with running_platform() as platform:
        event = await platform.open_event(**PAID)
        await register_people(platform, event, "Ada")
        body = {"action": "cancel", "people": {}}
        job = (await platform.organizer.post(f"/v1/events/{event}/actions", json=body)).json()
        assert job["status"] == "waiting"
        assert (await platform.organizer.post(f"/v1/jobs/{job['id']}/begin")).json()["begun"]
