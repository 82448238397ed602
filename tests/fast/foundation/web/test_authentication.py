"""Tests for API key authentication, and for rate limiting by client address.

An API token has the form `vk_<32-character id>_<secret>`. `RateLimiter.take` returns 0 if a request is
allowed, and otherwise the seconds to wait. Repeated calls with the same `dedup_key` value count as one
request.
"""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.support.platform import EVENT, fast_settings, order_body, running_platform
from veltrix.adapters.memory import MemoryAccess
from veltrix.adapters.system import SystemClock, SystemEntropy
from veltrix.domain import limits
from veltrix.foundation.web.authentication import Authenticator, new_api_key, require_scope
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.rate_limits import LocalBucketStore, RateLimiter
from veltrix.foundation.web.requests import HttpRequest
from veltrix.ports.access import Scope


class ManualClock:
    """A clock that is set by hand."""

    def __init__(self) -> None:
        self.now_s = 0.0

    def now_ms(self):
        return round(self.now_s * 1000)

    def monotonic_s(self):
        return self.now_s


def request_with(authorization: bytes | None) -> HttpRequest:
    """Return a request with this Authorization header."""
    headers = [] if authorization is None else [(b"authorization", authorization)]
    return HttpRequest({"method": "GET", "headers": headers}, None, {})  # type: ignore[arg-type]  # no body


def create_key(*scopes: Scope):
    """Return a new API key's stored record and its token."""
    return new_api_key("acme", scopes, SystemEntropy(), SystemClock(), "laptop")


def test_a_key_is_stored_as_a_hash():
    stored, token = create_key(Scope.READ)
    identity, secret = token.removeprefix("vk_").split("_", 1)
    assert stored.id == f"key_{identity}"
    assert secret not in repr(stored)
    assert len(secret) >= 43  # 256 bits in base64
    assert (stored.organizer, stored.scopes, stored.label) == ("acme", {Scope.READ}, "laptop")
    assert create_key(Scope.READ)[1] != token


@pytest.mark.parametrize(
    ("granted", "required", "is_allowed"),
    [
        (Scope.READ, Scope.READ, True),
        (Scope.WRITE, Scope.READ, True),
        (Scope.WRITE, Scope.WRITE, True),
        (Scope.READ, Scope.WRITE, False),
        (Scope.CHECK_IN, Scope.READ, False),
        (Scope.WRITE, Scope.CHECK_IN, False),
        (Scope.CHECK_IN, Scope.CHECK_IN, True),
    ],
)
def test_write_scope_includes_read_and_check_in_is_separate(granted, required, is_allowed):
    stored, _ = create_key(granted)
    if is_allowed:
        assert require_scope(stored, required) is stored
        return
    with pytest.raises(Problem, match="forbidden") as caught:
        require_scope(stored, required)
    assert caught.value.params == {"scope": required.value}


async def test_only_the_correct_bearer_token_authenticates():
    access = MemoryAccess()
    stored, token = create_key(Scope.READ)
    await access.add(stored)
    authenticator = Authenticator(access, ManualClock())
    assert await authenticator.identify(request_with(None)) is None
    assert await authenticator.identify(request_with(f"Bearer {token}".encode())) == stored
    assert await authenticator.identify(request_with(f"bearer  {token} ".encode())) == stored
    wrong_secret = token[:-1] + ("A" if token[-1] != "A" else "B")
    unknown_id = "vk_" + "0" * 32 + token[35:]
    for value in (
        f"Bearer {wrong_secret}",
        f"Bearer {unknown_id}",
        f"Basic {token}",
        "Bearer",
        "Bearer vk_",
        token,
    ):
        with pytest.raises(Problem, match="unauthorized") as caught:
            await authenticator.identify(request_with(value.encode()))
        assert dict(caught.value.headers)[b"www-authenticate"].startswith(b"Bearer")


@given(st.binary(max_size=200))
async def test_arbitrary_authorization_bytes_are_unauthorized(value):
    with pytest.raises(Problem, match="unauthorized"):
        await Authenticator(MemoryAccess(), ManualClock()).identify(request_with(value))


async def test_revoked_key_stops_working_within_two_seconds():
    access = MemoryAccess()
    clock = ManualClock()
    stored, token = create_key(Scope.READ)
    await access.add(stored)
    authenticator = Authenticator(access, clock)
    request = request_with(f"Bearer {token}".encode())
    assert await authenticator.identify(request)
    await access.revoke(stored.id)
    assert await authenticator.identify(request)
    clock.now_s = 2.1
    with pytest.raises(Problem, match="unauthorized"):
        await authenticator.identify(request)


def test_limiter_allows_a_burst_and_then_the_rate_per_address():
    clock = ManualClock()
    limiter = RateLimiter(clock, rate_per_s=2.0, burst=3.0, trusted_proxies=())
    assert [limiter.take("a") for _ in range(4)] == [0, 0, 0, 1]
    assert limiter.take("b") == 0
    clock.now_s = 0.5
    assert [limiter.take("a"), limiter.take("a")] == [0, 1]
    clock.now_s = 1_000.0
    assert [limiter.take("a") for _ in range(4)] == [0, 0, 0, 1]


def test_limits_are_per_event_and_a_repeated_guess_counts_once():
    clock = ManualClock()
    limiter = RateLimiter(clock, rate_per_s=1.0, burst=2.0, trusted_proxies=())
    assert [limiter.take("a", "evt_1", dedup_key="sumer") for _ in range(5)] == [0] * 5
    assert [limiter.take("a", "evt_1", dedup_key=guess) for guess in ("somer", "simmer", "sumer")] == [
        0,
        1,
        0,
    ]
    assert limiter.wait_s("a", "evt_1") == 1
    assert limiter.wait_s("a", "evt_2") == limiter.wait_s("a") == 0
    clock.now_s = 2.0
    assert [limiter.take("a", "evt_1", dedup_key="sumer") for _ in range(2)] == [0, 0]
    assert limiter.take("a", "evt_1") == 0
    assert limiter.take("a", "evt_1") == 1


def test_address_table_is_bounded_and_an_ipv6_subnet_counts_as_one_address():
    limiter = RateLimiter(
        ManualClock(), rate_per_s=1.0, burst=1.0, trusted_proxies=(), buckets=LocalBucketStore(max_keys=10)
    )
    for number in range(100):
        limiter.take(f"10.0.0.{number}")
    assert len(limiter) == 10
    assert limiter.take("2001:db8::1") == 0
    assert limiter.take("2001:db8::2") == 1
    assert limiter.take("2001:db8:0:1::1") == 0
    assert limiter.take("not an address:") == 0


@pytest.mark.parametrize(
    ("peer", "forwarded", "expected"),
    [
        ("203.0.113.9", "198.51.100.1", "203.0.113.9"),
        ("10.0.0.1", "198.51.100.1", "198.51.100.1"),
        ("10.0.0.1", "1.1.1.1, 198.51.100.1, 10.0.0.2", "198.51.100.1"),
        ("10.0.0.1", "10.0.0.3, 10.0.0.2", "10.0.0.3"),
        ("10.0.0.1", "", "10.0.0.1"),
        ("10.0.0.1", "rubbish", "rubbish"),
        ("::ffff:203.0.113.9", "198.51.100.1", "203.0.113.9"),
        ("::ffff:10.0.0.1", "::FFFF:198.51.100.1, ::ffff:10.0.0.2", "198.51.100.1"),
    ],
)
def test_forwarded_header_is_honoured_only_from_trusted_proxies(peer, forwarded, expected):
    limiter = RateLimiter(ManualClock(), rate_per_s=1.0, burst=1.0, trusted_proxies=("10.0.0.0/8",))
    headers = {b"x-forwarded-for": forwarded.encode()} if forwarded else {}
    assert limiter.address({"client": (peer, 1)}, headers) == expected
    assert limiter.address({"client": None}, {}) == ""


async def test_rate_limited_client_gets_429_except_for_health_probes():
    async with running_platform(
        fast_settings(rate_per_address_per_s=0.5, rate_burst_per_address=3.0)
    ) as platform:
        responses = [await platform.public.get("/v1/decisions/x") for _ in range(4)]
        assert [response.status_code for response in responses] == [404, 404, 404, 429]
        assert 1 <= int(responses[-1].headers["retry-after"]) <= 2
        assert (await platform.public.get("/livez")).status_code == 200


async def test_a_key_registers_people_only_if_it_may_write():
    """Registering with a key bypasses sales windows and access codes."""
    async with running_platform() as platform:
        event = await platform.open_event(access_codes=[{"code": "secret"}])
        for scope, status in (("check-in", 403), ("read", 403), ("write", 201)):
            client = platform.client(await platform.new_key(scope))
            response = await client.post(f"/v1/events/{event}/registrations", json=order_body(scope))
            assert response.status_code == status, scope


async def test_check_in_key_cannot_read_a_draft():
    async with running_platform() as platform:
        draft = (await platform.organizer.post("/v1/events", json=EVENT)).json()["id"]
        door, reader = [platform.client(await platform.new_key(scope)) for scope in ("check-in", "read")]
        assert (await door.get(f"/v1/events/{draft}")).status_code == 404
        assert (await reader.get(f"/v1/events/{draft}")).status_code == 200


def test_conflicting_forwarding_headers_fall_back_to_the_peer_address():
    """A proxy sets one of the two headers and passes the other through, so a client could forge it."""
    limiter = RateLimiter(ManualClock(), rate_per_s=1.0, burst=1.0, trusted_proxies=("10.0.0.0/8",))
    scope = {"client": ("10.0.0.1", 5)}
    honest = {b"x-forwarded-for": b"198.51.100.7"}
    assert limiter.address(scope, honest) == "198.51.100.7"
    assert limiter.address(scope, honest | {b"forwarded": b"for=203.0.113.9"}) == "10.0.0.1"
    assert limiter.address(scope, honest | {b"forwarded": b"for=198.51.100.7"}) == "198.51.100.7"


async def test_code_guess_limit_spares_single_use_codes_and_other_events():
    """Many people may share one network address."""
    async with running_platform() as platform:
        codes = [{"code": "summer", "categories": ["std"]}]
        batch = {"key": "press", "count": 1, "categories": ["vip"]}
        event = await platform.open_event(access_codes=codes, code_batches=[batch])
        other_event = await platform.open_event(access_codes=codes)
        listed = (await platform.organizer.get(f"/v1/events/{event}/code-batches/press")).json()
        single_use_code = listed["codes"][0]["code"]

        async def try_code(code: str, event_id: str = event) -> int:
            return (
                await platform.public.post(f"/v1/events/{event_id}/codes", json={"code": code})
            ).status_code

        assert {await try_code("summmer") for _ in range(limits.CODE_GUESSES_MAX + 5)} == {403}, (
            "a repeated typo counts as one guess"
        )
        assert await try_code("summer") == 200
        for number in range(limits.CODE_GUESSES_MAX - 1):
            await try_code(f"guess {number}")
        assert [await try_code(guess) for guess in ("winter", "summer", single_use_code)] == [429, 429, 200]
        assert await try_code("summer", other_event) == 200
