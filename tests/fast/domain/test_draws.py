"""Tests of the rules for draws (ticket lotteries).

People request an entry and verify it by e-mail. Closing fixes the list of entries. Revealing the committed
secret, together with a round of a public randomness beacon, determines their order.

`PartitionDraw` runs a draw in memory, by default for three seats and closing after 600 seconds. `request`
creates an unverified entry, `enter` a verified one, and `finish` completes the draw and returns its facts. An
entry's `place` is its drawn position.
"""

from random import Random

import pytest
from msgspec import UNSET

from tests.support.conformance.batches import ledger_rows, new_partition_owner
from tests.support.domain.partition import NOW_MS, dummy_payload, fact_kinds, make_ticket_type, with_capacity
from tests.support.domain.random_commands import UNTIL_EVENT_END_S
from tests.support.draws import SECRET, SIGNATURE, PartitionDraw, draw_spec
from veltrix.adapters.memory import MemoryLedger
from veltrix.domain import commands, limits
from veltrix.domain.commands import Actor
from veltrix.domain.draws import protocol
from veltrix.domain.events.event import (
    AccessCode,
    DrawPhase,
    OnlinePayment,
    PaymentTerms,
    PoolSpec,
    UnpaidLimit,
    Waitlist,
    WaitlistMode,
    Window,
)
from veltrix.domain.facts import DRAWN, FactKind
from veltrix.domain.notices import addressees
from veltrix.domain.orders.registration import Origin
from veltrix.domain.outcomes import Refusal
from veltrix.domain.values import replace
from veltrix.lab.invariants.capacity import check_seats
from veltrix.lab.invariants.draws import check_draws, expected_order

PAID_EVENT_SETTINGS = {
    "ticket_types": (make_ticket_type("std", price_minor=5_000),),
    "payment": PaymentTerms(online=OnlinePayment()),
}
# A placeholder for the encrypted personal data that commands carry.
PAYLOAD = dummy_payload("cmd_" + "0" * 32)


def published_order(entries, signature=SIGNATURE, seats=3, requests=None, erased=0):
    """Compute the order of the entries as an outside verifier would, from the published list.

    The list begins with the numbers of entries that were withdrawn, cancelled, erased and changed before
    closing, the seats in the draw, and the seats taken outside it. Each entry follows with its number of
    seats, which is taken from `requests` and defaults to one.
    """
    lines = sorted(f"{protocol.entry_id(entry)} {(requests or {}).get(entry, 1)}\n" for entry in entries)
    return expected_order(
        entries, f"removed 0,0,{erased},0\nseats {seats}\noutside 0\n{''.join(lines)}", SECRET, signature
    )


def drawn_registrations(facts):
    return [fact.registration for fact in facts if fact.reason == DRAWN]


def change_event(draw, /, **changes):
    event = draw.partition.event(draw.event)
    return draw.submit(commands.ChangeEvent(replace(event.spec, **changes), event.version), Actor.ORGANIZER)


def test_entries_are_seated_then_waitlisted_in_the_published_order(monkeypatch):
    """The draw spans several decisions and ignores the waitlist's size limit."""
    monkeypatch.setattr(limits, "DRAWN_PER_DECISION", 3)
    draw = PartitionDraw(capacity=3)
    entries = [draw.enter() for _ in range(10)]
    order = published_order(entries)
    results = drawn_registrations(draw.finish())
    assert order != entries
    assert [(result.id, result.entry.place) for result in results] == list(
        zip(order, range(1, 11), strict=True)
    )
    assert [result.status for result in results] == ["confirmed"] * 3 + ["waitlisted"] * 7
    event = draw.partition.event(draw.event)
    assert event.draw_phase(now_ms=0) == DrawPhase.DONE
    assert event.draw.entries == 10
    assert event.draw.last_seated_place == 3
    # When a winner cancels, the second fact promotes the first entry on the waitlist.
    assert draw.submit(commands.Cancel(order[0])).facts[1].registration.id == order[3]


@pytest.mark.parametrize("mode", WaitlistMode)
@pytest.mark.parametrize("seed", range(8))
def test_an_entry_wins_exactly_if_it_fits_at_its_turn(seed, mode, monkeypatch):
    monkeypatch.setattr(limits, "DRAWN_PER_DECISION", 3)
    random = Random(seed)
    free = 5
    winners = {}
    draw = PartitionDraw(free, waitlist=Waitlist(size=9, mode=mode))
    sizes = {draw.enter(*["std"] * size): size for size in random.choices([1, 2, 4], k=8)}
    for place, entry in enumerate(published_order(sizes, seats=free, requests=sizes), start=1):
        if sizes[entry] <= free:
            free, winners[entry] = free - sizes[entry], place
    facts = draw.finish()
    assert [result.id for result in drawn_registrations(facts) if result.status == "confirmed"] == list(
        winners
    )
    assert FactKind.REGISTRATION_PROMOTED not in {fact.kind for fact in facts}
    assert draw.partition.event(draw.event).draw.last_seated_place == max(winners.values())


def test_unverified_entry_is_not_drawn_and_blocks_nobody():
    """A stranger can neither block an address nor learn that it has entered."""
    draw = PartitionDraw(one_per_email=True)
    forged = draw.request(person="ann")
    own = draw.enter(person="ann")
    assert fact_kinds(draw.partition.register(draw.event, person="ann")) == [FactKind.REGISTRATION_UNVERIFIED]
    assert [result.id for result in drawn_registrations(draw.finish())] == [own]
    assert draw.partition.registration(forged).status == "unverified"


def test_a_mailbox_enters_once_and_again_after_withdrawing():
    """Verifying twice changes nothing."""
    draw = PartitionDraw()
    first, second = draw.request(), draw.request()
    draw.verify(first, "mailbox")
    assert (draw.verify(first, "mailbox").decision.refusal, draw.verify(first, "mailbox").facts) == (None, [])
    assert draw.verify(second, "mailbox").decision.refusal is Refusal.ALREADY_ENTERED
    draw.submit(commands.Cancel(first), Actor.REGISTRANT)
    assert draw.partition.state_of(draw.event).counters.listed_entries == 0
    assert fact_kinds(draw.verify(draw.request(), "mailbox")) == [FactKind.REGISTRATION_ENTERED]
    assert draw.close().facts[0].event_after.draw.entries == 1


def test_refused_verification_silently_ends_the_entry_unless_the_sale_is_only_closed():
    draw = PartitionDraw()
    first, second = draw.request(), draw.request()
    draw.submit(commands.CloseEvent())
    assert draw.verify(first, "mailbox").decision.refusal is Refusal.NOT_OPEN
    draw.submit(commands.OpenEvent())
    assert draw.verify(first, "mailbox").decision.refusal is None
    (ended,) = draw.verify(second, "mailbox").facts
    assert (ended.registration.status, addressees(ended)) == ("cancelled", [])
    draw.finish()
    again = draw.verify(second, "mailbox")
    assert (again.decision.refusal, again.facts) == (Refusal.ALREADY_ENTERED, [])


def test_erasure_cancels_entries_but_not_winners_or_ordinary_registrations():
    draw = PartitionDraw(capacity=1, waitlist=Waitlist(size=9))
    early, *listed = (draw.enter() for _ in range(5))
    skipped, winner, waiting, last = published_order(listed, seats=1, erased=1)

    def erase(entry):
        draw.submit(commands.ErasePerson(draw.partition.registration(entry).person), Actor.ORGANIZER)
        return draw.partition.registration(entry).status

    assert erase(early) == "cancelled"
    assert draw.close().facts[0].event_after.draw.entries == 4
    assert erase(skipped) == "cancelled"
    assert [result.entry.place for result in drawn_registrations(draw.finish())] == [2, 3, 4]
    assert list(map(erase, (winner, waiting, draw.request()))) == ["confirmed", "cancelled", "waitlisted"]
    assert draw.submit(commands.Cancel(winner)).facts[1].registration.id == last


def test_access_code_is_consumed_only_on_verification():
    draw = PartitionDraw(access_codes=(AccessCode("code", uses=1),))
    first, second = (draw.request(access_code="code") for _ in range(2))
    assert draw.verify(second).decision.refusal is None
    assert draw.verify(first).decision.refusal is Refusal.ACCESS_CODE_USED_UP


def test_withdrawing_after_closing_changes_no_place():
    """The entry stays on the list, and is skipped."""
    draw = PartitionDraw()
    order = published_order([draw.enter() for _ in range(4)])
    draw.close()
    draw.submit(commands.Cancel(order[1]), Actor.REGISTRANT)
    assert [result.entry.place for result in drawn_registrations(draw.finish())] == [1, 3, 4]
    assert draw.partition.registration(order[1]).entry.listed


def test_late_registrations_and_verifications_are_placed_after_the_drawn_entries():
    draw = PartitionDraw(capacity=1, waitlist=Waitlist(size=9))
    verified_late, verified_last = draw.request(), draw.request()
    order = published_order([draw.enter() for _ in range(3)], seats=1)
    draw.partition.advance_time(600)
    late = draw.request()
    draw.close()
    draw.verify(verified_late)
    assert [result.id for result in drawn_registrations(draw.finish())] == [*order, late, verified_late]
    newcomer = draw.request()
    assert fact_kinds(draw.verify(verified_last)) == [FactKind.REGISTRATION_WAITLISTED]
    ((_, waitlist),) = draw.partition.state_of(draw.event).waiting.lines()
    assert [registration_id for _, registration_id in waitlist] == [
        *order[1:],
        late,
        verified_late,
        newcomer,
        verified_last,
    ]


def test_late_arrivals_stay_under_the_unpaid_limit():
    """Unverified entries stockpiled before closing must not bypass the limit."""
    draw = PartitionDraw(
        9,
        **PAID_EVENT_SETTINGS,
        tickets_per_registration=1,
        unpaid_limit=UnpaidLimit(network_percent=100, mailbox_tickets=1),
    )
    first, second = (draw.request(origin=Origin("network", "mailbox")) for _ in range(2))
    draw.close()
    assert draw.verify(first, "mailbox").decision.refusal is None
    assert draw.verify(second, "mailbox").decision.refusal is Refusal.MAILBOX_UNPAID
    late = draw.partition.register(draw.event, origin=Origin("network", "mailbox"))
    assert late.decision.refusal is Refusal.MAILBOX_UNPAID


def test_late_entry_cannot_bypass_the_unpaid_limit_by_changing_its_ticket_type():
    """Unlike a listed entry, a late one needs no unique mailbox."""
    ticket_types = (make_ticket_type("free"), *PAID_EVENT_SETTINGS["ticket_types"])
    terms = PAID_EVENT_SETTINGS | {"ticket_types": ticket_types, "tickets_per_registration": 1}
    draw = PartitionDraw(
        capacity=9, **terms, unpaid_limit=UnpaidLimit(network_percent=100, mailbox_tickets=1)
    )
    listed = draw.enter("free")
    move = commands.Move(listed, ticket_number=1, ticket_type="std", origin=Origin("network", "mailbox"))
    refusals = [draw.submit(move, Actor.REGISTRANT).decision.refusal]
    draw.close()
    for entry in draw.request("free"), draw.request("free"):
        (ticket,) = draw.partition.registration(entry).items
        move = commands.Move(entry, ticket.number, "std", origin=Origin("network", "mailbox"))
        refusals.append(draw.submit(move, Actor.REGISTRANT).decision.refusal)
    assert refusals == [None, None, Refusal.MAILBOX_UNPAID]


def test_an_unverified_entry_does_not_keep_a_ticket_on_sale():
    """An unverified entry never expires, so it could otherwise keep an early price for months."""
    early = replace(make_ticket_type("early"), window=Window(opens_ms=None, closes_ms=NOW_MS + 1_000))
    draw = PartitionDraw(ticket_types=(early, make_ticket_type("std")))
    in_time, late = draw.request("early"), draw.request("early")
    draw.partition.advance_time(2)
    assert draw.verify(in_time).decision.refusal is None
    draw.finish()
    assert draw.verify(late).decision.refusal is Refusal.TICKET_TYPE_NOT_ON_SALE


@pytest.mark.parametrize("by_ticket_type", [True, False])
def test_an_unverified_entry_does_not_keep_a_removed_code(by_ticket_type):
    """The organizer may have removed the code because it leaked."""
    codes = (AccessCode("leaked"), AccessCode("other"))
    draw = PartitionDraw(access_codes=codes, codes_by_ticket_type=by_ticket_type)
    leaked, other = (draw.request(access_code=code.hash) for code in codes)
    draw.finish()
    assert change_event(draw, access_codes=codes[1:]).decision.refusal is None
    assert draw.verify(leaked).decision.refusal is Refusal.ACCESS_CODE_INVALID
    assert draw.verify(other).decision.refusal is None


def test_confirming_a_hold_gives_an_entry_no_seat():
    """One mailed code serves to confirm a hold or to verify an entry, so the rules must check which."""
    draw = PartitionDraw(**PAID_EVENT_SETTINGS)
    entry = draw.request(origin=Origin("network", "mailbox"))
    assert (
        draw.submit(commands.ConfirmHold(entry, mailbox="mailbox"), Actor.REGISTRANT).decision.refusal
        is Refusal.NOT_HELD
    )


def test_winners_and_promoted_entries_have_three_days_to_pay():
    draw = PartitionDraw(capacity=1, **PAID_EVENT_SETTINGS)
    entries = [draw.enter() for _ in range(2)]
    assert not any(draw.partition.registration(entry).account.charges for entry in entries)
    winner, _ = drawn_registrations(draw.finish())
    promoted = draw.submit(commands.Cancel(winner.id)).facts[-1].registration
    for held in winner, promoted:
        assert (held.status, held.hold_deadline_ms) == ("held", draw.partition.now_ms + 3 * limits.DAY_MS)


def test_addons_wait_in_the_drawn_order():
    pools = (PoolSpec("main", capacity=9), PoolSpec("side", capacity=1))
    ticket_types = (make_ticket_type("std"), make_ticket_type("dinner", "side", addon_to=()))
    draw = PartitionDraw(pools=pools, ticket_types=ticket_types, waitlist=Waitlist(size=9))
    order = published_order([draw.enter(addons=((0, "dinner"),)) for _ in range(6)], seats=9)
    draw.finish()
    promoted = [draw.submit(commands.Cancel(entry)).facts[-1].registration.id for entry in order[:-1]]
    assert promoted == order[1:]


def test_added_and_invited_people_bypass_the_draw():
    draw = PartitionDraw()
    added, invited = draw.request(actor=Actor.ORGANIZER), draw.request(invitation=commands.Invited(number=1))
    for registration in map(draw.partition.registration, (added, invited)):
        assert (registration.status, registration.entry) == ("confirmed", UNSET)


def test_entry_cannot_be_transferred_and_only_organizers_correct_its_address():
    draw = PartitionDraw()
    entry = draw.enter()
    for actor in Actor.REGISTRANT, Actor.ORGANIZER:
        assert draw.submit(commands.Transfer(entry, "bob", PAYLOAD), actor).decision.refusal is not None
    correction = commands.Transfer(entry, "bob", PAYLOAD, corrects=True)
    assert draw.submit(correction, Actor.REGISTRANT).decision.refusal is Refusal.ORGANIZER_MUST_CHANGE
    assert draw.submit(correction, Actor.ORGANIZER).decision.refusal is None


def test_reveal_needs_a_closed_draw_the_committed_secret_and_a_signature():
    draw = PartitionDraw()
    for early in commands.CloseDraw(), commands.RevealDraw(SECRET, SIGNATURE):
        assert draw.submit(early).decision.refusal is Refusal.DRAW_NOT_DUE
    closed = draw.close().facts[0].event_after.draw
    assert closed.round == protocol.round_after(draw.partition.now_ms)
    for secret, signature in ("00" * 32, SIGNATURE), ("no hex", SIGNATURE), (SECRET, None), (SECRET, "xy"):
        assert draw.submit(commands.RevealDraw(secret, signature)).decision.refusal is Refusal.INVALID_CHANGE
    assert fact_kinds(draw.reveal()) == [FactKind.DRAW_REVEALED]
    assert draw.close().facts == draw.submit(commands.RevealDraw(SECRET, "00")).facts == []


def test_beacon_signature_is_refused_after_giving_up_on_the_beacon():
    """Otherwise the operator could still choose between two results."""
    draw = PartitionDraw()
    entries = [draw.enter() for _ in range(6)]
    draw.close()
    draw.partition.advance_time(600)
    assert fact_kinds(draw.submit(commands.GiveUpBeacon(), Actor.ORGANIZER)) == [
        FactKind.DRAW_BEACON_GIVEN_UP
    ]
    assert draw.submit(commands.RevealDraw(SECRET, SIGNATURE)).decision.refusal is Refusal.INVALID_CHANGE
    assert [result.id for result in drawn_registrations(draw.finish())] == published_order(entries, None)


def test_the_terms_are_fixed_by_the_first_entry():
    """The closing time was announced by mail, so it can only be postponed, and only until it passes."""
    draw = PartitionDraw()
    terms = draw.partition.event(draw.event).spec.draw
    other = draw_spec(beacon=False).draw
    assert [change_event(draw, draw=value).decision.refusal for value in (None, other, terms)] == [None] * 3
    draw.request()
    assert {change_event(draw, draw=value).decision.refusal for value in (None, other)} == {
        Refusal.INVALID_CHANGE
    }
    earlier, later = (replace(terms, closes_ms=terms.closes_ms + shift_ms) for shift_ms in (-1_000, 1_000))
    assert change_event(draw, draw=earlier).decision.refusal is Refusal.INVALID_CHANGE
    assert change_event(draw, draw=later).facts[0].reason == "draw,draw.closes_at"
    draw.partition.advance_time(601)
    too_late = replace(terms, closes_ms=terms.closes_ms + 60_000)
    assert change_event(draw, draw=too_late).decision.refusal is Refusal.INVALID_CHANGE


def test_beacon_timeout_is_at_least_the_delay_that_the_protocol_requires():
    """Verifiers would not accept a draw that stopped waiting for the beacon sooner."""
    assert limits.BEACON_GIVE_UP_AFTER_MS >= protocol.GIVE_UP_DELAY_MS


def test_finished_draw_cannot_be_removed_or_postponed():
    """The secret has been revealed and must not be reused, even if there were no entries."""
    draw = PartitionDraw()
    draw.finish()
    terms = draw.partition.event(draw.event).spec.draw
    for value in None, replace(terms, closes_ms=terms.closes_ms + limits.DAY_MS):
        assert change_event(draw, draw=value).decision.refusal is Refusal.INVALID_CHANGE


def test_closing_registration_does_not_stop_the_draw():
    draw = PartitionDraw()
    draw.enter()
    draw.submit(commands.CloseEvent())
    assert [result.status for result in drawn_registrations(draw.finish())] == ["confirmed"]


@pytest.mark.parametrize("is_cancelled", [True, False], ids=["cancelled", "over"])
def test_draw_stops_when_its_event_is_cancelled_or_over(is_cancelled):
    draw = PartitionDraw()
    draw.enter()
    draw.close()
    draw.reveal()
    draw.submit(commands.CancelEvent()) if is_cancelled else draw.partition.advance_time(UNTIL_EVENT_END_S)
    judgement = draw.submit(commands.ContinuePromotions())
    assert (judgement.facts, judgement.needs_continuation) == ([], False)


def test_entry_limit_refuses_both_registration_and_verification(monkeypatch):
    monkeypatch.setattr(limits, "DRAW_ENTRIES_MAX", 1)
    draw = PartitionDraw()
    waiting = draw.request()
    draw.enter()
    assert draw.verify(waiting).decision.refusal is draw.partition.register(draw.event).decision.refusal
    assert draw.verify(waiting).decision.refusal is Refusal.FULL


def run_random_draw(seed, mode):
    """Run a draw with random commands in each phase, and return its log."""
    random = Random(seed)
    draw = PartitionDraw(
        beacon=random.random() < 0.5,
        pools=(PoolSpec("main", random.randint(2, 9)), PoolSpec("side", capacity=2)),
        ticket_types=(
            make_ticket_type("std", price_minor=random.choice([0, 900])),
            make_ticket_type("tea", "side", addon_to=()),
        ),
        payment=PaymentTerms(online=OnlinePayment()),
        waitlist=Waitlist(random.randint(1, 9), mode),
        one_per_email=random.random() < 0.5,
        unpaid_limit=UnpaidLimit(),
    )
    partition = draw.partition
    entries = [draw.request()]

    def register():
        name = f"p{random.randrange(30)}"
        actor = Actor.REGISTRANT if random.random() < 0.9 else Actor.ORGANIZER
        party = ["std"] * random.randint(1, 3)
        addons = ((0, "tea"),) * random.randint(0, 1)
        judgement = partition.register(
            draw.event, *party, person=name, actor=actor, addons=addons, origin=Origin("network", name)
        )
        if judgement.decision.refusal is None:
            entries.append(judgement.decision.subject)
        if random.random() < 0.8:
            draw.verify(entries[-1])

    def reconfigure():
        spec = with_capacity(partition.event(draw.event).spec, main=random.randint(2, 12))
        change_event(draw, pools=spec.pools, one_per_email=random.random() < 0.5)

    actions = [
        *[register] * 6,
        reconfigure,
        lambda: draw.verify(random.choice(entries)),
        lambda: draw.submit(commands.Cancel(random.choice(entries)), Actor.REGISTRANT),
        lambda: draw.submit(
            commands.ChangeAnswers(random.choice(entries), "p0", PAYLOAD, form_version=1), Actor.REGISTRANT
        ),
        lambda: draw.submit(commands.ErasePerson(f"p{random.randrange(30)}")),
    ]
    steps = [lambda: partition.advance_time(600), draw.close, draw.reveal]
    steps += [lambda: draw.submit(commands.ContinuePromotions())] * 4 + [draw.finish, lambda: None]
    for index, step in enumerate(steps):
        for _ in range(random.randint(0, 4) if index else 30):
            random.choice(actions)()
        step()
    return partition.log


async def replay(log, *, reloads):
    """Decide the logged commands into a new ledger (database), optionally reloading state before each."""
    ledger = MemoryLedger()
    owner = await new_partition_owner(ledger)
    await owner.decide(owner.envelope(commands.AdoptRules(limits.NEWEST_RULES)))
    for envelope, now_ms in log:
        owner.now_ms = now_ms
        if reloads:
            owner.state.events.clear()
        await owner.decide(envelope)
    return ledger


@pytest.mark.parametrize("mode", WaitlistMode)
@pytest.mark.parametrize("seed", range(20))
async def test_any_draw_is_the_same_if_the_state_is_reloaded_at_every_step(seed, mode, monkeypatch):
    """The invariants must hold too, and arrival numbers must be unique."""
    monkeypatch.setattr(limits, "DRAWN_PER_DECISION", 3)
    log = run_random_draw(seed, mode)
    continuous, reloaded = await replay(log, reloads=False), await replay(log, reloads=True)
    assert await ledger_rows(reloaded) == await ledger_rows(continuous)
    facts = await continuous.facts(partition=0, after_seq=0, limit=10_000)
    assert [numbered.fact.kind for numbered in facts].count(FactKind.DRAW_FINISHED) == 1
    assert len(drawn_registrations(numbered.fact for numbered in facts)) > 3
    assert [*check_seats(facts), *check_draws(facts, lambda _, signature: signature == SIGNATURE)] == []
    id_by_arrival = {}
    for registration in filter(None, (numbered.fact.registration for numbered in facts)):
        assert id_by_arrival.setdefault(registration.arrival, registration.id) == registration.id
