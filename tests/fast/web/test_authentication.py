"""API keys, and how much one address may ask."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.support.house import EVENT, a_house, person, quick
from veltrix.adapters.memory import MemoryAccess
from veltrix.adapters.system import SystemClock, SystemEntropy
from veltrix.domain import limits
from veltrix.ports.access import Scope
from veltrix.web.authentication import Authenticator, new_api_key, require_scope
from veltrix.web.problems import Problem
from veltrix.web.rate_limits import LocalBucketStore, RateLimiter
from veltrix.web.requests import HttpRequest


class Watch:
    """A clock that is set by hand."""

    def __init__(self) -> None:
        self.now_s = 0.0

    def now_ms(self):
        """Its time."""
        return round(self.now_s * 1000)

    def monotonic_s(self):
        """Its time."""
        return self.now_s


def call_with(authorization: bytes | None) -> HttpRequest:
    """A call that carries a key."""
    headers = [] if authorization is None else [(b"authorization", authorization)]
    return HttpRequest({"method": "GET", "headers": headers}, None, {})  # type: ignore[arg-type]  # no body


def a_key(*scopes: Scope):
    """A new key of acme."""
    return new_api_key("acme", scopes, SystemEntropy(), SystemClock(), "laptop")


def test_a_key_is_stored_as_a_hash():
    """What is stored does not hold the secret; what its owner gets names the key and holds the secret."""
    stored, text = a_key(Scope.READ)
    identity, secret = text.removeprefix("vk_").split("_", 1)
    assert stored.id == f"key_{identity}"
    assert secret not in repr(stored)
    assert len(secret) >= 43
    assert (stored.organizer, stored.scopes, stored.label) == ("acme", {Scope.READ}, "laptop")
    assert a_key(Scope.READ)[1] != text


@pytest.mark.parametrize(
    ("has", "wanted", "may"),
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
def test_scopes(has, wanted, may):
    """Write includes read; check-in stands alone. What is missing is named."""
    stored, _ = a_key(has)
    if may:
        assert require_scope(stored, wanted) is stored
        return
    with pytest.raises(Problem, match="forbidden") as caught:
        require_scope(stored, wanted)
    assert caught.value.params == {"scope": wanted.value}


async def test_a_key_is_found_by_its_text_alone():
    """The right secret opens; a wrong one, an unknown id and another kind of authorization do not."""
    access = MemoryAccess()
    stored, text = a_key(Scope.READ)
    await access.add(stored)
    door = Authenticator(access, Watch())
    assert await door.identify(call_with(None)) is None
    assert await door.identify(call_with(f"Bearer {text}".encode())) == stored
    assert await door.identify(call_with(f"bearer  {text} ".encode())) == stored
    wrong = text[:-1] + ("A" if text[-1] != "A" else "B")
    other = "vk_" + "0" * 32 + text[35:]
    for value in (f"Bearer {wrong}", f"Bearer {other}", f"Basic {text}", "Bearer", "Bearer vk_", text):
        with pytest.raises(Problem, match="unauthorized") as caught:
            await door.identify(call_with(value.encode()))
        assert dict(caught.value.headers)[b"www-authenticate"].startswith(b"Bearer")


@given(st.binary(max_size=200))
async def test_no_bytes_are_a_key(value):
    """Hostile bytes in Authorization are refused like any other wrong key."""
    with pytest.raises(Problem, match="unauthorized"):
        await Authenticator(MemoryAccess(), Watch()).identify(call_with(value))


async def test_a_revoked_key_ends_soon():
    """A key that was revoked opens for two seconds at the most."""
    access, watch = MemoryAccess(), Watch()
    stored, text = a_key(Scope.READ)
    await access.add(stored)
    door = Authenticator(access, watch)
    call = call_with(f"Bearer {text}".encode())
    assert await door.identify(call)
    await access.revoke(stored.id)
    assert await door.identify(call)
    watch.now_s = 2.1
    with pytest.raises(Problem, match="unauthorized"):
        await door.identify(call)


def test_an_address_may_ask_its_rate():
    """A burst goes through, then the rate; who waits as long as told may ask again."""
    watch = Watch()
    rates = RateLimiter(watch, rate_per_s=2.0, burst=3.0, trusted=())
    assert [rates.take("a") for _ in range(4)] == [0, 0, 0, 1]
    assert rates.take("b") == 0
    watch.now_s = 0.5
    assert [rates.take("a"), rates.take("a")] == [0, 1]
    watch.now_s = 1_000.0
    assert [rates.take("a") for _ in range(4)] == [0, 0, 0, 1]


def test_each_thing_has_tokens_of_its_own():
    """Who used up those of one event has all of another's, and a repeated mistake counts once."""
    watch = Watch()
    rates = RateLimiter(watch, rate_per_s=1.0, burst=2.0, trusted=())
    assert [rates.take("a", "evt_1", once="sumer") for _ in range(5)] == [0] * 5
    assert [rates.take("a", "evt_1", once=each) for each in ("somer", "simmer", "sumer")] == [0, 1, 0]
    assert rates.wait_s("a", "evt_1") == 1
    assert rates.wait_s("a", "evt_2") == rates.wait_s("a") == 0
    watch.now_s = 2.0
    assert [rates.take("a", "evt_1", once="sumer") for _ in range(2)] == [0, 0]
    assert rates.take("a", "evt_1") == 0
    assert rates.take("a", "evt_1") == 1


def test_the_table_of_addresses_is_bounded():
    """However many addresses ask, the table keeps the latest; one household of IPv6 is one address."""
    rates = RateLimiter(Watch(), rate_per_s=1.0, burst=1.0, trusted=(), times=LocalBucketStore(10))
    for number in range(100):
        rates.take(f"10.0.0.{number}")
    assert len(rates) == 10
    assert rates.take("2001:db8::1") == 0
    assert rates.take("2001:db8::2") == 1
    assert rates.take("2001:db8:0:1::1") == 0
    assert rates.take("not an address:") == 0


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
def test_only_our_own_proxies_are_believed(peer, forwarded, expected):
    """The client is the last address before our proxies; what others write into the header does not count."""
    rates = RateLimiter(Watch(), 1.0, 1.0, trusted=("10.0.0.0/8",))
    headers = {b"x-forwarded-for": forwarded.encode()} if forwarded else {}
    assert rates.address({"client": (peer, 1)}, headers) == expected
    assert rates.address({"client": None}, {}) == ""


async def test_a_flood_from_one_address_is_told_to_wait():
    """Past its rate an address gets 429 with Retry-After; probes are answered all the same."""
    async with a_house(quick(rate_per_address_per_s=0.5, rate_burst_per_address=3.0)) as house:
        answers = [await house.public.get("/v1/decisions/x") for _ in range(4)]
        assert [answer.status_code for answer in answers] == [404, 404, 404, 429]
        assert 1 <= int(answers[-1].headers["retry-after"]) <= 2
        assert (await house.public.get("/livez")).status_code == 200


async def test_a_key_registers_people_only_if_it_may_write():
    """An organizer's registration is bound by no window and needs no code: not by the door's key."""
    async with a_house() as house:
        event = await house.open_event(access_codes=[{"code": "secret"}])
        for scope, status in (("check-in", 403), ("read", 403), ("write", 201)):
            client = house.client(await house.new_key(scope))
            made = await client.post(f"/v1/events/{event}/registrations", json=person(scope))
            assert made.status_code == status, scope


async def test_a_door_s_key_reads_no_draft():
    """It sees of an event what everybody sees."""
    async with a_house() as house:
        draft = (await house.organizer.post("/v1/events", json=EVENT)).json()["id"]
        door, reader = [house.client(await house.new_key(scope)) for scope in ("check-in", "read")]
        assert (await door.get(f"/v1/events/{draft}")).status_code == 404
        assert (await reader.get(f"/v1/events/{draft}")).status_code == 200


def test_a_client_behind_a_proxy_does_not_choose_its_address():
    """A proxy that writes one of the two headers passes the other on as it came."""
    rates = RateLimiter(Watch(), 1.0, 1.0, trusted=("10.0.0.0/8",))
    scope = {"client": ("10.0.0.1", 5)}
    honest = {b"x-forwarded-for": b"198.51.100.7"}
    assert rates.address(scope, honest) == "198.51.100.7"
    assert rates.address(scope, honest | {b"forwarded": b"for=203.0.113.9"}) == "10.0.0.1"
    assert rates.address(scope, honest | {b"forwarded": b"for=198.51.100.7"}) == "198.51.100.7"


async def test_the_mistakes_of_neighbours_lock_nobody_out():
    """People of one network typed too many wrong codes. Single-use codes are taken all the same, and so are
    the codes of other events. The event's own code has to wait."""
    async with a_house() as house:
        codes = [{"code": "summer", "categories": ["std"]}]
        batch = {"key": "press", "count": 1, "categories": ["vip"]}
        event = await house.open_event(access_codes=codes, code_batches=[batch])
        other = await house.open_event(access_codes=codes)
        listed = (await house.organizer.get(f"/v1/events/{event}/code-batches/press")).json()
        single = listed["codes"][0]["code"]

        async def tried(code: str, where: str = event) -> int:
            return (await house.public.post(f"/v1/events/{where}/codes", json={"code": code})).status_code

        assert {await tried("summmer") for _ in range(limits.CODE_GUESSES_MAX + 5)} == {403}, "one mistake"
        assert await tried("summer") == 200
        for number in range(limits.CODE_GUESSES_MAX - 1):
            await tried(f"guess {number}")
        assert [await tried(each) for each in ("winter", "summer", single)] == [429, 429, 200]
        assert await tried("summer", other) == 200
