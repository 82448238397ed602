"""API tests of the published proof, entry list and results with which anyone can verify a draw (lottery).

The order of winners derives from the server's secret, the entry list, and a future round of drand, a public
randomness beacon served by HTTP relays ("quicknet" is its real network). With `beacon=False`, or if the
organizer gives up on an overdue round, the draw runs without the beacon. Verification reports failures, and
weaknesses: circumstances that make a valid draw less trustworthy.

The sample draw has three seats. `draw.request` creates an entry, and `draw.enter` also confirms its address.
"""

import asyncio
import json

import pytest

from tests.support.drand import PUBLIC_KEY, Fault, drand_double
from tests.support.draws import draw_body, open_draw
from tests.support.platform import EVENT, fast_settings, order_body, running_platform
from veltrix.adapters.drand.relays import DrandRelays
from veltrix.domain.draws import protocol
from veltrix.ops import draw_verification
from veltrix.ops.draw_verification import Check, Weakness
from veltrix.ports.errors import Unavailable

pytestmark = pytest.mark.extended

NAMES = ("Ada", "Bob", "Cyd", "Dan", "Eve")


def non_null_fields(proof):
    return {name for name, value in proof.items() if value is not None}


async def verify_published_files(platform, event, directory, public_key=protocol.QUICKNET.public_key):
    """Download the draw's files and verify them as `veltrix draw verify` does."""
    proof = directory / "proof"
    entries = directory / "entries"
    proof.write_bytes((await platform.public.get(f"/v1/events/{event}/draw")).content)
    entries.write_bytes((await platform.public.get(f"/v1/events/{event}/draw/entries")).content)
    results = (await platform.public.get(f"/v1/events/{event}/draw/results")).raise_for_status().text
    return draw_verification.verify(
        draw_verification.read_proof(proof),
        draw_verification.read_list(entries).lines,
        public_key,
        results.splitlines(),
    )


def count_reads(platform):
    """Return a list that records the event id whenever an entry list is read from the database."""
    reads = []
    listed_entries = platform.ledger.listed_entries

    async def counted(event):
        reads.append(event)
        await asyncio.sleep(0)
        return await listed_entries(event)

    platform.ledger.listed_entries = counted
    return reads


async def test_each_phase_shows_only_what_is_known():
    """The list is published at closing, and the secret after the draw.

    The proof contains no registration id.

    The list's header counts removed entries by reason, seats to draw, and seats given outside the draw.
    """
    async with running_platform() as platform:
        draw = await open_draw(platform)
        path = f"/v1/events/{draw.event}/draw"
        ada = await draw.enter()
        response, early = await platform.public.get(path), await platform.public.get(f"{path}/entries")
        opened = response.json()
        assert response.headers["cache-control"] == "public, max-age=0, s-maxage=3"
        assert (early.status_code, early.headers["cache-control"]) == (404, "no-store")
        await draw.close()
        closed = (await platform.public.get(path)).json()
        entries = await platform.public.get(f"{path}/entries")
        assert (await platform.public.get(f"{path}/results")).status_code == 404
        await draw.finish()
        done = (await platform.public.get(path)).json()

    assert [proof["phase"] for proof in (opened, closed, done)] == ["open", "closed", "done"]
    assert non_null_fields(opened) == {
        "removals",
        "protocol",
        "event",
        "phase",
        "closes_at",
        "commitment",
        "chain_hash",
        "public_key",
    }
    assert non_null_fields(closed) - non_null_fields(opened) == {
        "closed_at",
        "entries",
        "list_hash",
        "round",
        "latest_round",
        "round_fixed_at",
        "published_at",
    }
    assert non_null_fields(done) - non_null_fields(closed) == {"secret", "signature", "results_hash"}
    assert all(done[name] == closed[name] for name in non_null_fields(closed) - {"phase"})
    assert entries.text == f"removed 0,0,0,0\nseats 3\noutside 0\n{ada['registration']['entry']['id']} 1\n"
    assert "reg_" not in json.dumps(done)


async def test_published_files_reproduce_the_drawn_order(tmp_path):
    """Unconfirmed, withdrawn and late entries are not listed. Erasing a listed person changes no file."""
    with drand_double(lambda: platform.clock.now_ms()) as fake_relay:  # noqa: PLW0108 - the variable is bound later
        beacon = DrandRelays([fake_relay.url], PUBLIC_KEY, 60)
        async with running_platform(fast_settings(beacon_public_key=PUBLIC_KEY), beacon=beacon) as platform:
            draw = await open_draw(platform)
            entries = [await draw.enter(name) for name in NAMES]
            await draw.request("Unconfirmed")
            withdrawn = await draw.enter("Withdrawn")
            (await platform.public.post(f"/v1/registrations/{withdrawn['link']}/cancel")).raise_for_status()
            await draw.close()
            await draw.request("Late")
            await draw.finish()
            stored = sorted(
                [await draw.stored(entry) for entry in entries],
                key=lambda registration: registration.entry.place,
            )
            erased = await platform.organizer.post(
                f"/v1/events/{draw.event}/erasures", json={"email": "ada@example.org"}
            )
            assert erased.is_success, erased.text
            result = await verify_published_files(platform, draw.event, tmp_path, PUBLIC_KEY)
            as_quicknet = await verify_published_files(platform, draw.event, tmp_path)

    assert (result.passed, result.weaknesses) == (list(Check), [Weakness.TEST_BEACON])
    assert result.order == [protocol.entry_id(registration.id) for registration in stored]
    assert list(as_quicknet.failures) == [Check.SIGNATURE]


async def test_the_proof_shows_that_the_beacon_was_given_up_or_never_used(tmp_path):
    """Such draws still verify, with a reported weakness, even if the list is empty."""
    async with running_platform() as platform:
        without_beacon = await open_draw(platform, beacon=False)
        await without_beacon.finish()
        given_up = await open_draw(platform)
        await given_up.enter()
        await given_up.make_beacon_overdue()
        (await platform.organizer.post(f"/v1/events/{given_up.event}/draw/give-up-beacon")).raise_for_status()
        await given_up.finish()
        results = [
            await verify_published_files(platform, draw.event, tmp_path)
            for draw in (without_beacon, given_up)
        ]
    assert [(result.failures, result.weaknesses, len(result.order)) for result in results] == [
        ({}, [Weakness.NO_BEACON], 0),
        ({}, [Weakness.GIVEN_UP], 1),
    ]


async def test_files_disclose_removed_entries_and_seats_given_outside_the_draw(tmp_path):
    """Seats cannot be added after closing. What a winner does afterwards changes no file."""
    async with running_platform() as platform:
        draw = await open_draw(platform)
        path = f"/v1/events/{draw.event}"
        ada, bob, _, dan = [await draw.enter(name) for name in NAMES[:4]]
        await platform.organizer.post(f"{path}/registrations", json=order_body("Guest"))
        await draw.make_beacon_overdue()
        response = await platform.organizer.patch(path, json={"pools": [{"key": "main", "capacity": 9}]})
        assert [error["field"] for error in response.json()["errors"]] == ["/pools"]
        await platform.public.post(f"/v1/registrations/{ada['link']}/cancel")
        await platform.organizer.post(f"/v1/registrations/{bob['registration']['id']}/cancel")
        await platform.organizer.post(f"{path}/erasures", json={"email": "cyd@example.org"})
        await platform.organizer.post(f"{path}/draw/give-up-beacon")
        await draw.finish()
        (await platform.public.post(f"/v1/registrations/{dan['link']}/cancel")).raise_for_status()
        result = await verify_published_files(platform, draw.event, tmp_path)
    assert (result.failures, result.seats, result.seats_outside_draw) == ({}, (2,), (1,))
    assert result.outcomes[ada["registration"]["entry"]["id"]] == "withdrawn_by_entrant"
    assert sorted(result.outcomes.values()) == sorted([*protocol.SKIPPED, "won"])
    assert Weakness.INTERVENED in result.weaknesses


@pytest.mark.parametrize("gives_up", [True, False])
async def test_without_a_relay_entries_close_and_the_round_waits(gives_up, tmp_path):
    """The organizer sees a task until a relay is reachable again or the beacon is given up."""
    with drand_double(lambda: platform.clock.now_ms()) as fake_relay:  # noqa: PLW0108 - the variable is bound later
        fake_relay.fault, beacon = Fault.DOWN, DrandRelays([fake_relay.url], PUBLIC_KEY, 60)
        async with running_platform(fast_settings(beacon_public_key=PUBLIC_KEY), beacon=beacon) as platform:
            draw = await open_draw(platform)
            path = f"/v1/events/{draw.event}/draw"
            await draw.enter()
            assert (await platform.organizer.get(f"{path}/beacon")).json() == {"reachable": False}
            draw.advance_clock((await draw.freeze_entry_list()).draw.give_up_from_ms)
            proof = (await platform.public.get(path)).json()
            assert (proof["entries"], proof["round"]) == (1, None)
            assert "no_relays" in (await platform.organizer.get("/v1/tasks")).text
            if gives_up:
                (await platform.organizer.post(f"{path}/give-up-beacon")).raise_for_status()
            fake_relay.fault = None
            await draw.finish()
            assert "no_relays" not in (await platform.organizer.get("/v1/tasks")).text
            result = await verify_published_files(platform, draw.event, tmp_path, PUBLIC_KEY)
    assert result.failures == {}
    assert result.weaknesses == ([Weakness.GIVEN_UP] if gives_up else [Weakness.TEST_BEACON, Weakness.LATE])


@pytest.mark.parametrize("file", ["draw", "draw/entries", "draw/results"])
async def test_only_public_draws_have_files(file):
    """A draft's files are hidden even from its organizer, because a proxy could cache the response."""
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        draft = (
            await platform.organizer.post("/v1/events", json=EVENT | {"draw": draw_body(platform)})
        ).json()["id"]
        for event in (draft, await platform.open_event(), "evt_" + "0" * 32, "nothing"):
            assert (await platform.organizer.get(f"/v1/events/{event}/{file}")).status_code == 404


async def test_concurrent_requests_share_one_build_of_the_list():
    """The content is the same in every content encoding, and the ETag allows revalidation."""
    async with running_platform() as platform:
        draw = await open_draw(platform)
        for name in NAMES:
            await draw.enter(name)
        event = await draw.close()
        reads = count_reads(platform)
        path = f"/v1/events/{draw.event}/draw/entries"
        codings = 3 * ["br", "gzip", "identity"]
        responses = await asyncio.gather(
            *(platform.public.get(path, headers={"accept-encoding": coding}) for coding in codings)
        )
        again = await platform.public.get(path, headers={"if-none-match": responses[0].headers["etag"]})
    assert len(reads) == 1
    assert again.status_code == 304
    assert [response.headers.get("content-encoding", "identity") for response in responses] == codings
    assert {protocol.list_hash(response.content) for response in responses} == {event.draw.list_hash}
    assert responses[0].headers["cache-control"] == "public, max-age=86400, immutable"


async def test_list_is_neither_served_nor_cached_if_the_ledger_fails_or_disagrees():

    async def failing(_):
        raise Unavailable("the ledger is down")

    async def incomplete(_):
        return {}

    async with running_platform() as platform:
        draw = await open_draw(platform)
        await draw.enter()
        await draw.close()
        statuses = []
        for read in (failing, incomplete, platform.ledger.listed_entries):
            platform.ledger.listed_entries = read
            statuses.append((await platform.public.get(f"/v1/events/{draw.event}/draw/entries")).status_code)
    assert statuses == [503, 503, 200]


async def test_full_cache_evicts_old_lists_but_keeps_the_newest(monkeypatch):
    monkeypatch.setattr("veltrix.features.events.draw_files.DRAW_LISTS_CACHED_BYTES", 1)
    async with running_platform() as platform:
        first, second = await open_draw(platform), await open_draw(platform)
        for draw in (first, second):
            await draw.enter()
        for draw in (first, second):
            await draw.close()
        reads = count_reads(platform)
        for draw in (first, first, second, first):
            (await platform.public.get(f"/v1/events/{draw.event}/draw/entries")).raise_for_status()
    assert reads == [first.event, second.event, first.event]


async def test_removals_before_closing_are_published_at_once_and_weaken_the_proof(tmp_path):
    """Ada withdraws, Bob is cancelled, Cyd is erased, and Dan's and Eve's entries are changed: 1, 1, 1, 2.

    Fay's unconfirmed entry does not count, and a repeated request counts once.
    """
    async with running_platform() as platform:
        draw = await open_draw(platform, beacon=False)
        path = f"/v1/events/{draw.event}"
        ada, *others = [await draw.enter(name) for name in ("Ada", "Bob", "Cyd", "Dan", "Eve")]
        bob, _, dan, eve = [f"/v1/registrations/{entry['registration']['id']}" for entry in others]
        await draw.request("Fay")
        for _ in range(2):
            await platform.public.post(f"/v1/registrations/{ada['link']}/cancel")
            await platform.organizer.post(f"{bob}/cancel")
            await platform.organizer.post(f"{eve}/seats", json={"category": "std"})
        for email in "cyd@example.org", "fay@example.org":
            await platform.organizer.post(f"{path}/erasures", json={"email": email})
        await platform.organizer.patch(dan, json={"contact": {"name": "Flo", "email": "flo@example.org"}})
        removals = (await platform.public.get(f"{path}/draw")).json()["removals"]
        assert [removals[removal] for removal in protocol.Removal] == [1, 1, 1, 2]
        assert (
            "The organizer cancelled your entry"
            in (await platform.public.get(f"/r/{others[0]['link']}")).text
        )
        await draw.finish()
        assert (await platform.public.get(f"{path}/draw/entries")).text.startswith("removed 1,1,1,2\n")
        result = await verify_published_files(platform, draw.event, tmp_path)
    assert result.failures == {}
    assert Weakness.INTERVENED_EARLY in result.weaknesses


async def test_a_withdrawal_after_closing_is_shown_until_it_takes_effect(tmp_path):
    """The entry would have won, which weakens the proof."""
    async with running_platform() as platform:
        draw = await open_draw(platform)
        ada = await draw.enter()
        await draw.make_beacon_overdue()
        order = (await platform.public.post(f"/v1/registrations/{ada['link']}/cancel")).json()["registration"]
        assert (order["status"], order["entry"]["withdrawn"]) == ("entered", True)
        assert "takes effect after the draw" in (await platform.public.get(f"/r/{ada['link']}")).text
        await platform.organizer.post(f"/v1/events/{draw.event}/draw/give-up-beacon")
        await draw.finish()
        assert (await draw.stored(ada)).status == "cancelled"
        assert (
            Weakness.WINNER_WITHDRAWN
            in (await verify_published_files(platform, draw.event, tmp_path)).weaknesses
        )
