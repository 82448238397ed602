"""Tests the registration endpoint on an in-process server.

A request appends a command to a log, and a processor then accepts or refuses it (the decision).
`stop_processing()` leaves commands queued. The default event has three seats and a waitlist of two.
"""

from __future__ import annotations

import pytest

from tests.support.platform import fast_settings, new_idempotency_key, order_body, running_platform


async def test_registration_with_free_capacity_returns_201_with_tickets_and_link():
    """Ticket codes start with "T1". `arrival` is the command's position: log generation and offset."""
    async with running_platform() as platform:
        event = await platform.open_event()
        response = await platform.register(event, order_body("Ada", 2))
        body = response.json()
        assert response.status_code == 201
        assert body["registration"]["status"] == "confirmed"
        assert [ticket["ticket"][:2] for ticket in body["registration"]["seats"]] == ["T1", "T1"]
        assert body["registration"]["arrival"] == f"0.{body['decision']['offset']}"
        assert response.headers["location"] == f"/v1/registrations/{body['link']}"
        assert body["url"].endswith(f"/r/{body['link']}")
        assert response.headers["cache-control"] == "no-store"


async def test_full_event_waitlists_until_the_waitlist_is_full():
    async with running_platform() as platform:
        event = await platform.open_event()
        responses = [await platform.register(event, order_body(f"P{n}")) for n in range(6)]
        statuses = [response.json().get("registration", {}).get("status") for response in responses]
        assert statuses == ["confirmed"] * 3 + ["waitlisted"] * 2 + [None]
        assert [response.json()["registration"]["waitlist_ahead"] for response in responses[3:5]] == [0, 1]
        problem = responses[5].json()
        assert responses[5].status_code == 409
        assert problem["type"] == "urn:veltrix:problem:waitlist_full"
        assert problem["refusal"] == "waitlist_full"
        assert responses[5].headers["content-type"] == "application/problem+json"


async def test_same_idempotency_key_and_body_replay_the_response():
    async with running_platform() as platform:
        event = await platform.open_event()
        key = new_idempotency_key()
        first = await platform.register(event, idempotency_key=key)
        replay = await platform.register(event, idempotency_key=f'"{key}"')
        prefixed = await platform.register(event, idempotency_key=key, x_idempotency_key=key)
        assert first.json() == replay.json() == prefixed.json()
        assert "idempotent-replayed" not in first.headers
        assert replay.headers["idempotent-replayed"] == "true"
        assert replay.status_code == 201


async def test_refusal_is_replayed_for_the_same_idempotency_key():
    async with running_platform() as platform:
        event = await platform.open_event(waitlist=None)
        await platform.register(event, order_body("A", 3))
        key = new_idempotency_key()
        first = await platform.register(event, idempotency_key=key)
        replay = await platform.register(event, idempotency_key=key)
        assert first.json() == replay.json()
        assert replay.json()["refusal"] == "full"
        assert replay.headers["idempotent-replayed"] == "true"


async def test_idempotency_key_reused_with_another_body_returns_422():
    async with running_platform() as platform:
        event = await platform.open_event()
        key = new_idempotency_key()
        await platform.register(event, order_body("Ada"), idempotency_key=key)
        other = await platform.register(event, order_body("Eve"), idempotency_key=key)
        assert other.status_code == 422
        assert other.json()["type"] == "urn:veltrix:problem:key_reused"


async def test_server_generates_a_missing_idempotency_key():
    async with running_platform() as platform:
        event = await platform.open_event()
        path = f"/v1/events/{event}/registrations"
        first = await platform.public.post(path, json=order_body())
        key = first.json()["idempotency_key"]
        replay = await platform.register(event, idempotency_key=key)
        assert replay.json()["registration"] == first.json()["registration"]


async def test_respond_async_returns_202_and_a_receipt_for_the_decision():
    async with running_platform() as platform:
        event = await platform.open_event()
        await platform.stop_processing()
        first = await platform.register(event, prefer="respond-async")
        second = await platform.register(event, order_body("Eve"), prefer="respond-async")
        assert first.status_code == second.status_code == 202
        assert first.headers["preference-applied"] == "respond-async"
        assert [first.json()["place_in_line"], second.json()["place_in_line"]] == [0, 1]
        location = second.headers["location"]
        assert location == second.json()["location"]
        early = await platform.public.get(location, headers={"prefer": "wait=0"})
        assert early.status_code == 202
        assert early.headers["retry-after"] == "1"
        await platform.start_processing()
        late = await platform.public.get(location)
        assert late.status_code == 200
        assert late.json()["registration"]["status"] == "confirmed"


async def test_wait_timeout_returns_202_and_keeps_the_command_queued():
    async with running_platform() as platform:
        event = await platform.open_event()
        await platform.stop_processing()
        platform.service.reconfigure(fast_settings(wait_default_s=0.01))
        response = await platform.register(event)
        assert response.status_code == 202
        await platform.start_processing()
        decision = await platform.public.get(response.headers["location"], headers={"prefer": "wait=5"})
        assert decision.status_code == 200


@pytest.mark.parametrize(
    ("change", "field"),
    [
        ({"contact": {"name": " ", "email": "a@example.org"}}, "/contact/name"),
        ({"contact": {"name": "A\0B", "email": "a@example.org"}}, "/contact/name"),
        ({"contact": {"name": "A", "email": "nobody"}}, "/contact/email"),
        ({"contact": {"name": "A", "email": "a@example.org", "locale": "!"}}, "/contact/locale"),
        ({"contact": {"name": "A"}}, "/contact/email"),
        ({"seats": []}, "/seats"),
        ({"seats": [{"category": "std"}] * 51}, "/seats"),
        ({"seats": [{"category": 1}]}, "/seats/0/category"),
        ({"seats": [{"category": "std", "x": 1}]}, "/seats/0/x"),
        ({"metadata": {"k": 1}}, "/metadata"),
        ({"consents": [{"key": "k", "version": "1", "time": "yesterday"}]}, "/consents/0/time"),
        ({"answers": {"diet": "none"}}, "/answers/diet"),
        ({"unknown": 1}, "/unknown"),
    ],
)
async def test_invalid_body_returns_422_with_field_fault_and_remedy(change, field):
    async with running_platform() as platform:
        event = await platform.open_event()
        response = await platform.register(event, order_body() | change)
        assert response.status_code == 422
        assert response.json()["type"] == "urn:veltrix:problem:invalid_body"
        faults = response.json()["errors"]
        assert [fault["field"] for fault in faults] == [field]
        assert all(fault["fault"] and fault["remedy"] for fault in faults)


async def test_opened_event_is_public_with_etag_and_capacity():
    async with running_platform() as platform:
        incomplete = await platform.organizer.post("/v1/events", json={"slug": "x"})
        assert incomplete.status_code == 422
        event = await platform.open_event()
        read = await platform.public.get(f"/v1/events/{event}")
        assert read.status_code == 200
        assert read.json()["status"] == "open"
        assert read.headers["etag"] == f'"{read.json()["version"]}"'
        seats = await platform.public.get(f"/v1/events/{event}/seats")
        assert seats.json()["pools"] == [{"key": "main", "capacity": 3, "taken": 0, "free": 3}]


async def test_stopped_service_fails_readiness_and_refuses_requests():
    async with running_platform() as platform:
        assert (await platform.public.get("/livez")).status_code == 200
        assert (await platform.public.get("/readyz")).json()["status"] == "ready"
        await platform.service.stop()
        stopped = await platform.public.get("/readyz")
        assert stopped.status_code == 503
        refused = await platform.register("evt_" + "0" * 32)
        assert refused.status_code == 503
        assert refused.headers["connection"] == "close"
        assert refused.headers["retry-after"]
