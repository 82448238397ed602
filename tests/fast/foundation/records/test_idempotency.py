"""Tests of the `Idempotency-Key` header: concurrency, failures, scope and expiry.

Registrations are deduplicated by the command log. The operations tested here store an idempotency record
instead. Most tests use the creation of an API key (`POST /v1/keys`) as their example.
"""

import asyncio

from tests.support.outages import advance_hours, in_simulated_time, simulated_platform
from tests.support.payments.refunds import buy_online
from tests.support.payments.shop import online_shop
from tests.support.platform import new_idempotency_key, order_body
from tests.support.series.bookings import book, booking_body, open_dates
from veltrix.domain import limits
from veltrix.foundation.records.idempotency import KIND
from veltrix.ports.errors import OutcomeUnknown

IDEMPOTENCY_HEADER = {"idempotency-key": "order-1"}
READ_KEY_BODY = {"scopes": ["read"], "label": "Website"}


def records_of(platform):
    return [key for key in platform.documents._documents if key[1] == KIND]


def forget_keys(platform):
    """Delete the idempotency records, as if release 0.7.0, which stored none, had handled the requests."""
    for key in records_of(platform):
        del platform.documents._documents[key]


def outcome(response):
    """Return the status code with the problem type, or with "true" for a replayed response and "" for a
    new one.
    """
    problem = response.json().get("type", "").rpartition(":")[2] if response.content else ""
    return response.status_code, problem or response.headers.get("idempotent-replayed", "")


async def test_a_second_refund_under_one_key_is_refused():
    """This also holds if release 0.7.0 made the first refund, or its idempotency record has expired."""
    async with online_shop() as (platform, provider, event):
        registration, _, payment = await buy_online(platform, provider, event)

        def refund(amount_minor):
            body = {"payment": payment, "amount_minor": amount_minor}
            return platform.organizer.post(
                f"/v1/registrations/{registration}/refunds", json=body, headers=IDEMPOTENCY_HEADER
            )

        assert outcome(await refund(100)) == (200, "")
        assert outcome(await refund(700)) == (422, "key_reused")
        forget_keys(platform)
        assert outcome(await refund(700)) == (422, "key_reused")
        assert [entry["amount_minor"] for entry in (await refund(100)).json()["refunds"]] == [100]


@in_simulated_time
async def test_bookings_and_series_of_the_last_release_are_found_by_their_keys():
    """Booking and series ids are derived from the idempotency key alone."""
    async with simulated_platform() as platform:
        events = await open_dates(platform, [5, 5, 5])
        key = new_idempotency_key()
        series = {"event": events[2], "rule": "FREQ=WEEKLY;COUNT=2"}
        booked = (await book(platform, booking_body(events[:2]), key)).json()["id"]
        created = (
            await platform.organizer.post("/v1/series", json=series, headers=IDEMPOTENCY_HEADER)
        ).json()["id"]
        forget_keys(platform)
        assert outcome(await book(platform, booking_body(events), key)) == (422, "key_reused")
        assert (await book(platform, booking_body(events[:2]), key)).json()["id"] == booked
        assert (await platform.organizer.post("/v1/series", json=series, headers=IDEMPOTENCY_HEADER)).json()[
            "id"
        ] == created


@in_simulated_time
async def test_a_concurrent_repetition_waits_for_the_first_request():
    """A retry that waits too long gets a 503, even if the first request outlasts its lease."""
    async with simulated_platform() as platform:
        add = platform.access.add
        calls = []

        async def add_slowly(key):
            calls.append(key)
            await asyncio.sleep(3 * limits.JOB_LEASE_S)
            await add(key)

        async def create(delay_s):
            await asyncio.sleep(delay_s)
            return await platform.organizer.post("/v1/keys", json=READ_KEY_BODY, headers=IDEMPOTENCY_HEADER)

        platform.access.add = add_slowly
        responses = await asyncio.gather(
            *map(create, (0, 2 * limits.JOB_LEASE_S, 3 * limits.JOB_LEASE_S - 1))
        )
        assert [*map(outcome, responses)] == [(200, ""), (503, "overloaded"), (200, "true")]
        assert (len(calls), responses[0].json()) == (1, responses[2].json())


@in_simulated_time
async def test_retry_completes_a_request_with_an_unknown_outcome():
    async with simulated_platform() as platform:
        add = platform.access.add

        async def add_and_fail(key):
            await add(key)
            raise OutcomeUnknown("the connection broke")

        platform.access.add = add_and_fail
        assert (
            await platform.organizer.post("/v1/keys", json=READ_KEY_BODY, headers=IDEMPOTENCY_HEADER)
        ).status_code == 503
        other = await platform.organizer.post(
            "/v1/keys", json={"scopes": ["admin"]}, headers=IDEMPOTENCY_HEADER
        )
        assert outcome(other) == (422, "key_reused")
        secret = (
            await platform.organizer.post("/v1/keys", json=READ_KEY_BODY, headers=IDEMPOTENCY_HEADER)
        ).json()["secret"]
        assert (await platform.client(secret).get("/v1/events")).status_code == 200
        assert len(await platform.access.keys()) == 2


@in_simulated_time
async def test_refusal_frees_the_key_and_json_formatting_is_ignored():
    async with simulated_platform() as platform:
        assert (
            await platform.organizer.post("/v1/keys", json={"scopes": 1}, headers=IDEMPOTENCY_HEADER)
        ).status_code == 422
        assert outcome(
            await platform.organizer.post("/v1/keys", json=READ_KEY_BODY, headers=IDEMPOTENCY_HEADER)
        ) == (200, "")
        respelled = '{ "label": "Website",\n "scopes": ["read"] }'
        assert outcome(
            await platform.organizer.post("/v1/keys", content=respelled, headers=IDEMPOTENCY_HEADER)
        ) == (
            200,
            "true",
        )


@in_simulated_time
async def test_a_late_repetition_does_not_undo_a_later_change():
    """The retry returns the current state, and does not recreate a deleted resource."""
    async with simulated_platform() as platform:
        client = platform.organizer
        await client.put("/v1/branding", json={"name": "First"}, headers=IDEMPOTENCY_HEADER)
        await client.put("/v1/branding", json={"name": "Second"})
        assert (await client.put("/v1/branding", json={"name": "First"}, headers=IDEMPOTENCY_HEADER)).json()[
            "name"
        ] == "Second"
        for path, body, name in (
            ("/v1/keys", READ_KEY_BODY, "key"),
            ("/v1/endpoints", {"url": "https://a.example"}, "endpoint"),
        ):
            created = (await client.post(path, json=body, headers=IDEMPOTENCY_HEADER)).json()[name]["id"]
            assert (await client.delete(f"{path}/{created}")).status_code == 204
            assert (await client.post(path, json=body, headers=IDEMPOTENCY_HEADER)).status_code == 404


@in_simulated_time
async def test_idempotency_key_is_scoped_to_its_caller():
    """Another API key, another link, or a stranger with a short key learns nothing of the first request."""
    async with simulated_platform() as platform:
        colleague = platform.client(await platform.new_key("admin"))
        created = [
            await client.post("/v1/keys", json=READ_KEY_BODY, headers=IDEMPOTENCY_HEADER)
            for client in (platform.organizer, colleague)
        ]
        assert created[0].json()["secret"] != created[1].json()["secret"]
        event = await platform.open_event()
        for name in "Ada", "Bo":
            link = (await platform.register(event, order_body(name))).json()["link"]
            path = f"/v1/registrations/{link}/address"
            body = {"email": f"{name}@example.net"}
            assert outcome(await platform.public.post(path, json=body, headers=IDEMPOTENCY_HEADER)) == (
                204,
                "",
            )
        for email in "ada@example.org", "ada@example.org", "bo@example.org":
            assert outcome(
                await platform.public.post("/v1/tickets", json={"email": email}, headers=IDEMPOTENCY_HEADER)
            ) == (
                204,
                "",
            )


@in_simulated_time
async def test_records_expire_and_registering_stores_none():
    """Storage must stay bounded, and registration is the hot path."""
    async with simulated_platform() as platform:
        await platform.register(await platform.open_event())
        assert records_of(platform) == []
        await platform.organizer.put("/v1/branding", json={"name": "Acme"}, headers=IDEMPOTENCY_HEADER)
        await platform.public.post("/v1/tickets", json={"email": "ada@example.org"})
        await advance_hours(hours=24 * limits.PUBLIC_IDEMPOTENCY_KEY_DAYS + 1, retries=1)
        assert len(records_of(platform)) == 1
        await advance_hours(hours=24 * limits.IDEMPOTENCY_KEY_DAYS, retries=1)
        assert records_of(platform) == []
