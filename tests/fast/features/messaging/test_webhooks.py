"""Tests for the API of webhook endpoints: creating, updating, deleting, rotating secrets and pinging.

Signature scheme `v1` uses a shared secret (`whsec_`), while `v1a` and `v2a` use a key pair (public `whpk_`,
private `whsk_`). No webhook is sent here: a ping is only queued, as an admin action for the notification
service.
"""

from __future__ import annotations

import asyncio
import base64

import pytest

from tests.support.clock import wall_clock
from tests.support.platform import running_platform
from veltrix.adapters.webhook import WebhookDestinations
from veltrix.domain import limits
from veltrix.domain.identifiers import notice_id
from veltrix.domain.values import replace
from veltrix.formats.encoding.encryption import decrypt_secret
from veltrix.ports.notification.admin_actions import AdminActionKind
from veltrix.ports.notification.notice_partitions import ACTION_PARTITION
from veltrix.ports.notification.notices import WEBHOOK

URL = "https://crm.example.org/hooks"


@pytest.fixture
async def platform():
    """Yield a platform without command processing."""
    async with running_platform(deciding=False) as running:
        yield running


async def create_endpoint(platform, key="one", **body):
    """Create an endpoint, and return the response body."""
    response = await platform.organizer.post(
        "/v1/endpoints", json={"url": URL} | body, headers={"idempotency-key": key}
    )
    assert response.status_code == 201, response.text
    return response.json()


def errors_by_field(response):
    assert response.status_code == 422, response.text
    return {error["field"]: f"{error['fault']}; {error['remedy']}" for error in response.json()["errors"]}


async def test_endpoint_secret_is_shown_once_and_stored_encrypted(platform):
    created = await create_endpoint(platform, kinds=["registration.confirmed"], description="CRM")
    endpoint, secret = created["endpoint"], created["secret"]
    assert secret.startswith("whsec_")
    assert endpoint["enabled"] is True
    assert endpoint["kinds"] == ["registration.confirmed"]
    assert endpoint["contact"]["state"] == "closed"  # the endpoint's circuit breaker
    (stored,) = await platform.notification_settings.secrets([endpoint["id"]])
    assert secret.encode() not in stored.sealed
    assert decrypt_secret(stored.sealed, b"t" * 32, endpoint["id"], stored.id).decode() == secret
    for path in ("/v1/endpoints", f"/v1/endpoints/{endpoint['id']}"):
        assert "whsec_" not in (await platform.organizer.get(path)).text


@pytest.mark.parametrize("scheme", ["v1a", "v2a"])
async def test_key_pair_schemes_expose_only_the_public_key(platform, scheme):
    created = await create_endpoint(platform, scheme=scheme)
    assert created["endpoint"]["secrets"][0]["scheme"] == scheme
    assert created["secret"].startswith("whpk_")
    assert len(base64.b64decode(created["secret"].removeprefix("whpk_"))) == 32
    fetched = (await platform.organizer.get(f"/v1/endpoints/{created['endpoint']['id']}")).json()
    assert fetched["secrets"][0]["public_key"] == created["secret"]
    assert "whsk_" not in str(fetched) + str(created)


async def test_endpoint_with_undecryptable_secrets_can_be_read_and_rotated(platform):
    """Secrets become undecryptable when the master key is replaced. The test corrupts them instead."""
    created = await create_endpoint(platform, scheme="v1a")
    async with running_platform(deciding=False) as other:
        other.notification_settings._endpoints, other.notification_settings._secrets = (
            platform.notification_settings._endpoints,
            {
                name: replace(secret, sealed=secret.sealed[:-1] + bytes([secret.sealed[-1] ^ 1]))
                for name, secret in platform.notification_settings._secrets.items()
            },
        )
        path = f"/v1/endpoints/{created['endpoint']['id']}"
        fetched = (await other.organizer.get(path)).json()
        assert "public_key" not in fetched["secrets"][0]
        assert (await other.organizer.post(f"{path}/secrets")).json()["secret"].startswith("whpk_")


async def test_retried_request_returns_the_same_endpoint_and_secret(platform):
    first = await create_endpoint(platform)
    again = await platform.organizer.post(
        "/v1/endpoints", json={"url": URL}, headers={"idempotency-key": "one"}
    )
    assert again.headers["idempotent-replayed"] == "true"
    assert again.json()["secret"] == first["secret"]
    assert len(await platform.notification_settings.endpoints("acme")) == 1
    other = await platform.organizer.post(
        "/v1/endpoints", json={"url": URL + "/other"}, headers={"idempotency-key": "one"}
    )
    assert other.json()["type"].endswith("key_reused")
    assert len(await platform.notification_settings.endpoints("acme")) == 1


async def test_retry_completes_an_endpoint_whose_secret_was_not_stored(platform):
    """Setting `add_secret` to None makes the first request fail after it has stored the endpoint."""
    add_secret, platform.notification_settings.add_secret = platform.notification_settings.add_secret, None
    request = {"url": "/v1/endpoints", "json": {"url": URL}, "headers": {"idempotency-key": "one"}}
    assert (await platform.organizer.post(**request)).status_code == 500
    assert [endpoint.enabled for endpoint in await platform.notification_settings.endpoints("acme")] == [
        False
    ]
    platform.notification_settings.add_secret = add_secret
    response = await platform.organizer.post(**request)
    assert response.status_code == 201
    assert response.json()["endpoint"]["enabled"] is True
    assert response.json()["secret"].startswith("whsec_")


@pytest.mark.parametrize(
    ("body", "field", "message"),
    [
        ({"url": "https://127.0.0.1/"}, "/url", "127.0.0.1 (loopback)"),
        ({"url": URL + "x" * 5_000}, "/url", "too long"),
        ({"url": ""}, "/url", "blank"),
        ({"url": URL, "kinds": ["registration.exploded"]}, "/kinds/0", "registration.confirmed"),
        ({"url": URL, "kinds": ["rules.adopted"]}, "/kinds/0", "use one of"),
        ({"url": URL, "description": "a\0b"}, "/description", "NUL"),
        ({"url": URL, "on_unknown": "guess"}, "/on_unknown", "not a valid value"),
        ({"url": URL, "rate_per_s": -1}, "/rate_per_s", "give"),
        ({"url": URL, "secret": "mine"}, "/secret", "not a known field"),
        ({}, "/url", "is missing"),
    ],
)
async def test_invalid_endpoint_is_rejected_with_field_and_reason(platform, body, field, message):
    response = await platform.organizer.post("/v1/endpoints", json=body)
    assert message in errors_by_field(response)[field]
    assert await platform.notification_settings.endpoints() == []


@pytest.mark.parametrize(
    "url",
    [
        "https://127.0.0.1/", "https://0x7f.1/", "https://2130706433/", "https://[::ffff:127.0.0.1]/",
        "https://localhost:8443/hooks", "https://10.1.2.3/", "https://169.254.169.254/latest", "http://8.8.8.8/",
        "https://user:secret@8.8.8.8/", "https://8.8.8.8/#fragment", "gopher://8.8.8.8/", "8.8.8.8",
    ],
)  # fmt: skip
async def test_real_url_validator_rejects_unsafe_urls(url):
    destinations = WebhookDestinations()
    async with running_platform(deciding=False, destinations=destinations) as platform:
        for language in ("en", "de"):
            response = await platform.organizer.post(
                "/v1/endpoints", json={"url": url}, headers={"accept-language": language}
            )
            assert list(errors_by_field(response)) == ["/url"]
        assert await platform.notification_settings.endpoints() == []
    await destinations.close()


async def test_patch_validates_and_changes_only_the_given_fields(platform):
    endpoint = (await create_endpoint(platform, ordered=True))["endpoint"]
    path = f"/v1/endpoints/{endpoint['id']}"
    changed = (
        await platform.organizer.patch(path, json={"enabled": False, "kinds": ["event.opened"]})
    ).json()
    assert (changed["enabled"], changed["kinds"], changed["ordered"]) == (False, ["event.opened"], True)
    assert (await platform.organizer.patch(path, json={"enabled": False})).json() == changed
    rejected = await platform.organizer.patch(path, json={"url": "https://127.0.0.1/"})
    assert "/url" in errors_by_field(rejected)
    assert (await platform.organizer.get(path)).json() == changed


async def test_another_organizers_endpoint_returns_404(platform):
    path = f"/v1/endpoints/{(await create_endpoint(platform))['endpoint']['id']}"
    stranger = platform.client(await platform.new_key("write", organizer="other"))
    responses = [
        await stranger.get(path), await stranger.delete(path), await stranger.patch(path, json={}),
        await stranger.post(f"{path}/secrets", json={}), await stranger.post(f"{path}/ping"),
        await stranger.post(f"{path}/enable"), await stranger.get("/v1/endpoints/ep_1"),
    ]  # fmt: skip
    assert {response.status_code for response in responses} == {404}
    assert (await stranger.get("/v1/endpoints")).json() == {"items": [], "next_cursor": None}
    assert (await platform.organizer.get(path)).status_code == 200


async def test_reading_needs_a_key_and_writing_needs_write_scope(platform):
    reader = platform.client(await platform.new_key("read"))
    assert (await reader.get("/v1/endpoints")).status_code == 200
    assert (await reader.post("/v1/endpoints", json={"url": URL})).status_code == 403
    assert (await platform.public.get("/v1/endpoints")).status_code == 401
    assert (await platform.public.get("/v1/notices")).status_code == 401
    assert (await platform.public.get("/v1/changes")).status_code == 401


async def test_deleting_an_endpoint_deletes_its_secrets(platform):
    endpoint = (await create_endpoint(platform))["endpoint"]["id"]
    assert (await platform.organizer.delete(f"/v1/endpoints/{endpoint}")).status_code == 204
    assert await platform.notification_settings.secrets([endpoint]) == []
    assert (await platform.organizer.delete(f"/v1/endpoints/{endpoint}")).status_code == 404


async def test_the_number_of_endpoints_is_bounded(platform):
    for number in range(limits.ENDPOINTS_PER_ORGANIZER_MAX):
        await create_endpoint(platform, key=f"key-{number}")
    response = await platform.organizer.post("/v1/endpoints", json={"url": URL})
    assert response.status_code == 409
    assert str(limits.ENDPOINTS_PER_ORGANIZER_MAX) in response.json()["detail"]


async def test_rotation_keeps_the_old_secret_for_the_overlap_and_is_idempotent(platform):
    first = await create_endpoint(platform)
    path = f"/v1/endpoints/{first['endpoint']['id']}/secrets"
    headers = {"idempotency-key": "turn"}
    rotated = (await platform.organizer.post(path, json={"overlap_s": 60}, headers=headers)).json()
    assert rotated["secret"] not in (None, first["secret"])
    secrets = rotated["endpoint"]["secrets"]
    assert sorted(secret["ends_at"] is None for secret in secrets) == [False, True]
    again = await platform.organizer.post(path, json={"overlap_s": 60}, headers=headers)
    assert again.json()["secret"] == rotated["secret"]
    assert len(again.json()["endpoint"]["secrets"]) == 2


async def test_changing_the_scheme_expires_the_old_secret_after_the_overlap(platform):
    endpoint = (await create_endpoint(platform))["endpoint"]["id"]
    response = await platform.organizer.post(
        f"/v1/endpoints/{endpoint}/secrets", json={"scheme": "v1a", "overlap_s": 60}
    )
    by_scheme = {secret["scheme"]: secret for secret in response.json()["endpoint"]["secrets"]}
    assert by_scheme["v1"]["ends_at"] is not None
    assert by_scheme["v1a"]["ends_at"] is None
    at_once = await platform.organizer.post(f"/v1/endpoints/{endpoint}/secrets", json={"overlap_s": 0})
    assert [secret["scheme"] for secret in at_once.json()["endpoint"]["secrets"]] == ["v1a"]


async def test_endpoint_can_rotate_from_v1a_to_v2a(platform):
    """Both schemes are stored as v1a, because the previous release cannot read v2a."""
    path = f"/v1/endpoints/{(await create_endpoint(platform, scheme='v1a'))['endpoint']['id']}/secrets"
    response = await platform.organizer.post(path, json={"scheme": "v2a", "overlap_s": 60})
    ends = {secret["scheme"]: secret["ends_at"] for secret in response.json()["endpoint"]["secrets"]}
    assert ends["v1a"] is not None
    assert ends["v2a"] is None
    again = await platform.organizer.post(path, json={"overlap_s": 0})
    assert [secret["scheme"] for secret in again.json()["endpoint"]["secrets"]] == ["v2a"]
    stored = await platform.notification_settings.secrets([response.json()["endpoint"]["id"]])
    assert {secret.scheme.value for secret in stored} == {"v1a"}


async def test_rotation_defaults_to_the_scheme_of_the_non_expiring_secret(platform):
    """Creation times cannot decide, because they may be equal or the clock may have gone back."""
    wall_clock.freeze()
    for name in "abcdefgh":  # vary the ids, so that their order cannot reveal the newer secret
        path = f"/v1/endpoints/{(await create_endpoint(platform, name))['endpoint']['id']}/secrets"
        await platform.organizer.post(path, json={"scheme": "v1a", "overlap_s": 60})
        wall_clock.advance(-1)
        again = await platform.organizer.post(path, json={"overlap_s": 0})
        assert [secret["scheme"] for secret in again.json()["endpoint"]["secrets"]] == ["v1a"]


async def test_the_number_of_secrets_is_bounded(platform):
    endpoint = (await create_endpoint(platform))["endpoint"]["id"]
    path = f"/v1/endpoints/{endpoint}/secrets"
    for _ in range(limits.WEBHOOK_SECRETS_MAX - 1):
        assert (await platform.organizer.post(path)).status_code == 201
    response = await platform.organizer.post(path)
    assert response.json()["type"].endswith("too_many_secrets")
    assert len(await platform.notification_settings.secrets([endpoint])) == limits.WEBHOOK_SECRETS_MAX


async def test_secret_can_be_revoked_unless_it_is_the_last(platform):
    first = (await create_endpoint(platform))["endpoint"]
    old = first["secrets"][0]["id"]
    path = f"/v1/endpoints/{first['id']}/secrets"
    assert (await platform.organizer.delete(f"{path}/{old}")).json()["type"].endswith("last_secret")
    await platform.organizer.post(path)
    remaining = (await platform.organizer.delete(f"{path}/{old}")).json()["secrets"]
    assert old not in {secret["id"] for secret in remaining}
    assert len(remaining) == 1
    assert (await platform.organizer.delete(f"{path}/{old}")).json()["type"].endswith("unknown_secret")


async def test_retried_ping_queues_one_action_and_returns_its_notice_id(platform):
    endpoint = (await create_endpoint(platform))["endpoint"]["id"]
    headers = {"idempotency-key": "try"}
    responses = [
        await platform.organizer.post(f"/v1/endpoints/{endpoint}/ping", headers=headers) for _ in "ab"
    ]
    (action,) = await platform.notification_settings.actions(after_seq=0, limit=10)
    assert (action.kind, action.target, action.organizer) == (AdminActionKind.PING, endpoint, "acme")
    assert responses[0].json() == responses[1].json()
    assert responses[0].json()["notice"] == notice_id(
        ACTION_PARTITION, action.seq, endpoint, WEBHOOK, action.created_ms
    )


async def test_enable_sets_the_flag_and_queues_an_admin_action(platform):
    endpoint = (await create_endpoint(platform))["endpoint"]["id"]
    await platform.organizer.patch(f"/v1/endpoints/{endpoint}", json={"enabled": False})
    assert (await platform.organizer.post(f"/v1/endpoints/{endpoint}/enable")).status_code == 200
    (action,) = await platform.notification_settings.actions(after_seq=0, limit=10)
    assert (action.kind, action.target) == (AdminActionKind.ENABLE, endpoint)
    assert (await platform.notification_settings.endpoint(endpoint)).enabled


async def test_concurrent_retries_create_one_endpoint_with_one_secret(platform):
    responses = await asyncio.gather(
        *(
            platform.organizer.post(
                "/v1/endpoints", json={"url": URL}, headers={"idempotency-key": "at-once"}
            )
            for _ in range(10)
        )
    )
    assert {response.status_code for response in responses} == {201}
    (endpoint,) = await platform.notification_settings.endpoints("acme")
    assert len(await platform.notification_settings.secrets([endpoint.id])) == 1
    assert len({response.json()["secret"] for response in responses}) == 1
