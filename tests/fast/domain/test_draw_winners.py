"""Tests that nothing can change the winners of a draw (ticket lottery) without showing in its proof.

`PartitionDraw` runs a draw in memory; its first argument is the capacity. The draw is open for 600 seconds
and then due. `close` fixes the entry list, `reveal` discloses the secret seed, and `finish` assigns the
seats. Further randomness comes from a future round of a public beacon, fetched from a relay server.
"""

from copy import deepcopy

import pytest

from tests.support.domain.partition import NOW_MS, dummy_payload, make_ticket_type, with_capacity
from tests.support.domain.recorded import recorded_orders
from tests.support.draws import OPEN_FOR_MS, SECRET, SIGNATURE, PartitionDraw
from tests.support.wire.examples import BODIES, WITHOUT_EVENT
from veltrix.domain import commands, limits
from veltrix.domain.commands import Actor
from veltrix.domain.decider import judge
from veltrix.domain.draws import protocol
from veltrix.domain.draws.files import result_lines
from veltrix.domain.events.event import Day, PoolSpec, Waitlist, Window
from veltrix.domain.facts import DRAWN, NumberedFact
from veltrix.domain.orders.registration import listed_draw_entries
from veltrix.domain.outcomes import Refusal
from veltrix.domain.state import PartitionState
from veltrix.domain.values import fields_of, replace
from veltrix.features.events.draw_files import draw_proof
from veltrix.features.events.draw_weaknesses import Weakness, weaknesses_of
from veltrix.lab.invariants.capacity import check_seats
from veltrix.lab.invariants.draws import check_draws, check_winners, closed_entry_lists
from veltrix.ops.draw_verification import verify

# A placeholder for the encrypted personal data that commands carry.
PAYLOAD = dummy_payload("cmd_" + "0" * 32)
EVENT_SETTINGS = {
    "pools": (PoolSpec("main", capacity=4), PoolSpec("side", capacity=1)),
    "ticket_types": (
        make_ticket_type("std"),
        make_ticket_type("vip", "side"),
        make_ticket_type("secret", "side", hidden=True),
        make_ticket_type("early", "side", window=Window(closes_ms=NOW_MS)),
        make_ticket_type("late", "side", window=Window(opens_ms=NOW_MS + OPEN_FOR_MS)),
        make_ticket_type("dinner", addon_to=()),
    ),
    "waitlist": Waitlist(size=20),
}
# The commands that change something. All others are refused or have nothing to do.
ALWAYS_EFFECTIVE = {
    "cancel",
    "change_answers",
    "choose_addon",
    "close_event",
    "erase_person",
    "issue_invoice",
    "mark_restored",
    "restore_vat",
    "record_payment",
    "register",
    "remove_attendee",
    "transfer",
}
# Further commands that change something while the draw is open, due, closed and drawing.
EFFECTIVE_BY_PHASE = (
    {"add_ticket", "move", "change_event"},
    {"add_ticket", "move", "close_draw"},
    {"reveal_draw"},
    {"add_ticket", "move", "continue_promotions"},
)


def finish_and_replay(draw):
    """Finish the draw, and return its event's state and all facts."""
    draw.finish()
    state = PartitionState(0)
    facts = [
        NumberedFact(
            partition=0, seq=0, offset=offset, command=envelope.id, log_time_ms=now_ms, trace="", fact=fact
        )
        for offset, (envelope, now_ms) in enumerate(draw.partition.log)
        for fact in judge(state, envelope, offset, now_ms).facts
    ]
    return state.events[draw.event], facts


def audit_violations(draw):
    """Finish the draw and return all violations of the simulator's invariants."""
    event, facts = finish_and_replay(draw)
    results = protocol.list_file(result_lines(listed_draw_entries(event.registrations.values()))).decode()
    return [
        *check_winners(facts, closed_entry_lists(facts)[draw.event], event.event.draw, results),
        *check_draws(facts, lambda _, signature: signature == SIGNATURE),
        *check_seats(facts),
    ]


def retarget_command(draw, command, registration_id):
    """Return a copy of a sample command that refers to this registration."""
    event = draw.partition.event(draw.event)
    target = draw.partition.registration(registration_id)
    values = {
        "registration": registration_id,
        "person": target.person,
        "ticket_number": target.items[0].number,
        "ticket_type": "dinner" if isinstance(command, commands.ChooseAddOn) else "vip",
        "ticket_types": ("std",),
        "access_code": None,
        "form_version": 1,
        "spec": with_capacity(event.spec, main=2),
        "if_version": event.version,
    }
    return replace(
        command,
        **{field.name: values[field.name] for field in fields_of(type(command)) if field.name in values},
    )


@pytest.mark.parametrize("phase", range(4), ids=["open", "due", "closed", "drawing"])
@pytest.mark.parametrize("kind", sorted(commands.KINDS.keys() - WITHOUT_EVENT - {"cancel_event"}))
def test_no_command_changes_who_wins_unnoticed(kind, phase, monkeypatch):
    """The organizer sends each command for entries and for a guest. Add-ons share the tickets' pool."""
    monkeypatch.setattr(limits, "DRAWN_PER_DECISION", 2)
    draw = PartitionDraw(**EVENT_SETTINGS)
    entries = [
        draw.enter(*["std"] * (1 + index % 2), addons=((0, "dinner"),) * (index > 2)) for index in range(8)
    ]
    guest = draw.request(actor=Actor.ORGANIZER)
    steps = lambda: draw.partition.advance_time(600), draw.close, draw.reveal
    for step in steps[:phase]:
        step()
    draw.submit(commands.ContinuePromotions())
    facts = [
        fact
        for target in (guest, *entries[:4])
        for fact in draw.submit(retarget_command(draw, BODIES[kind], target), Actor.ORGANIZER).facts
    ]
    assert bool(facts) == (kind in ALWAYS_EFFECTIVE | EFFECTIVE_BY_PHASE[phase])
    draw.submit(commands.OpenEvent())
    assert audit_violations(draw) == []


@pytest.mark.parametrize(
    "change",
    [
        commands.Move("", ticket_number=1, ticket_type="vip"),
        commands.AddTicket("", "std"),
        commands.ChooseAddOn("", ticket_number=1, ticket_type="dinner"),
        commands.Cancel("", ticket_number=1),
        commands.ChangeAnswers("", "ann", PAYLOAD, form_version=1),
        commands.Transfer("", "bob", PAYLOAD, corrects=True),
    ],
    ids=lambda change: type(change).__name__,
)
@pytest.mark.parametrize(("seconds", "refusal"), [(599, None), (600, Refusal.ENTRY_LOCKED)])
def test_entry_is_locked_at_the_closing_time_even_before_the_list_is_fixed(change, seconds, refusal):
    draw = PartitionDraw(**EVENT_SETTINGS)
    entry = draw.enter("std", "std", person="ann")
    draw.partition.advance_time(seconds)
    assert draw.submit(replace(change, registration=entry), Actor.ORGANIZER).decision.refusal is refusal


@pytest.mark.parametrize("key", ["secret", "early", "late"])
def test_entry_cannot_be_given_a_ticket_type_that_others_cannot_choose(key):
    """Without competition, the entry would win regardless of its drawn position."""
    draw = PartitionDraw(**EVENT_SETTINGS)
    entry = draw.enter()
    for command in commands.Move(entry, ticket_number=1, ticket_type=key), commands.AddTicket(entry, key):
        assert draw.submit(command, Actor.ORGANIZER).decision.refusal is Refusal.ENTRY_LOCKED


def test_seat_freed_after_closing_goes_to_the_next_entry_not_to_an_added_guest():
    draw = PartitionDraw(capacity=2, waitlist=Waitlist(size=9))
    guest, *_ = draw.request(actor=Actor.ORGANIZER), draw.enter(), draw.enter()
    draw.close()
    draw.submit(commands.Cancel(guest))
    added = draw.request(actor=Actor.ORGANIZER)
    facts = draw.finish()
    assert [fact.registration.status for fact in facts if fact.reason == DRAWN] == ["confirmed", "waitlisted"]
    assert (facts[-1].kind, facts[-1].registration.entry.place) == ("registration.promoted", 2)
    assert draw.partition.registration(added).status == "waitlisted"


def test_unconfirmed_corrections_are_bounded_and_not_listed(monkeypatch):
    """Each address correction keeps the former mailbox in the event's state."""
    monkeypatch.setattr(limits, "DRAW_CORRECTIONS_MAX", 1)
    draw = PartitionDraw()
    corrections = [
        commands.Transfer(draw.enter(), name, PAYLOAD, corrects=True, mailbox=name) for name in ("bo", "cy")
    ]
    refusals = [draw.submit(correction, Actor.ORGANIZER).decision.refusal for correction in corrections]
    assert refusals == [None, Refusal.ENTRY_LOCKED]
    assert draw.close().facts[0].event_after.draw.entries == 1


@pytest.mark.parametrize("relay_ahead_ms", [-600_000, 0, 600_000])
def test_beacon_round_is_fixed_once_and_later_than_both_local_and_relay_time(relay_ahead_ms):
    draw = PartitionDraw()
    draw.partition.advance_time(600)
    draw.submit(commands.CloseDraw())
    assert draw.submit(commands.RevealDraw(SECRET, SIGNATURE)).decision.refusal is Refusal.DRAW_NOT_DUE
    now_ms = draw.partition.now_ms
    (fixed,) = draw.submit(commands.FixRound(protocol.round_at(now_ms + relay_ahead_ms))).facts
    round_ms = protocol.round_time_ms(fixed.event_after.draw.round)
    assert 30_000 <= round_ms - now_ms - max(0, relay_ahead_ms) <= 33_000
    assert draw.submit(commands.FixRound(1)).facts == []


@pytest.mark.parametrize(("outage_s", "weaknesses"), [(1, []), (300, [Weakness.PUBLISHED_LATE])])
def test_proof_discloses_a_list_published_after_its_beacon_round(outage_s, weaknesses):
    """The commands were appended on time, and decided after an outage."""
    draw = PartitionDraw()
    draw.partition.advance_time(600)
    draw.submit(commands.CloseDraw())
    draw.submit(commands.FixRound(1))
    draw.partition.advance_time(outage_s)
    (published,) = draw.submit(commands.ConfirmPublication()).facts
    assert (
        weaknesses_of(draw_proof(published.event_after, now_ms=0, beacon_public_key=""), is_test=False)
        == weaknesses
    )


def recorded_draw(name):
    """Return a recorded draw for three seats that is still open, and its verified entries."""
    draw = PartitionDraw()
    draw.partition, entries = recorded_orders(name)
    draw.event = entries[0].event
    return draw, [entry.id for entry in entries]


def test_stored_draw_keeps_protocol_1():
    """Version 1 of the draw protocol allows a capacity change after closing, and has no results hash."""
    draw, entries = recorded_draw("draw-protocol-1")
    ids = sorted(map(protocol.entry_id, entries))
    assert len(ids) == 5
    draw.close()
    event = draw.partition.event(draw.event)
    assert draw.submit(commands.ChangeEvent(with_capacity(event.spec, main=4), event.version)).facts
    *results, finished = draw.finish()
    proof = draw_proof(finished.event_after, now_ms=0, beacon_public_key="")
    assert (proof.protocol, proof.results_hash) == ("veltrix-draw-1", None)
    assert verify(proof, ids).order == [protocol.entry_id(fact.registration.id) for fact in results]


@pytest.mark.parametrize("phase", [1, 2, 3], ids=["due", "closed", "drawing"])
def test_withdrawals_after_closing_change_nobody_elses_outcome(phase):
    """The seats of withdrawn winners go to the waitlist afterwards, and not to a latecomer."""
    draw = PartitionDraw(capacity=2, waitlist=Waitlist(size=20))
    entries = [draw.enter() for _ in range(8)]
    for step in (lambda: draw.partition.advance_time(600), draw.close, draw.reveal)[:phase]:
        step()
    undisturbed = deepcopy(draw)
    order = [fact.registration.id for fact in undisturbed.finish() if fact.reason == DRAWN]
    for entry in order[:6] * 2:
        assert draw.submit(commands.Cancel(entry), Actor.REGISTRANT).decision.refusal is None
    assert {draw.partition.registration(entry).status for entry in entries} == {"entered"}
    latecomer = draw.request()
    assert audit_violations(draw) == []
    assert [draw.partition.registration(entry).entry.outcome for entry in order[6:]] == ["waitlisted"] * 2
    statuses = [draw.partition.registration(entry).status for entry in (*order, latecomer)]
    assert statuses == ["cancelled"] * 6 + ["confirmed"] * 2 + ["waitlisted"]


def test_stored_draw_keeps_protocol_2():
    """Protocol 2 does not count removals, and skips a withdrawn entry."""
    draw, (early, late) = recorded_draw("draw-protocol-2")
    event = draw.partition.event(draw.event)
    assert draw.submit(commands.ChangeEvent(with_capacity(event.spec, main=4), event.version)).facts
    draw.submit(commands.Cancel(early), Actor.ORGANIZER)
    draw.close()
    assert draw.submit(commands.Cancel(late), Actor.REGISTRANT).facts[0].kind == "registration.cancelled"
    proof = draw_proof(draw.finish()[-1].event_after, now_ms=0, beacon_public_key="")
    assert (proof.protocol, proof.removals) == ("veltrix-draw-2", None)
    # The published entry list: a header, then each entry's id and number of tickets.
    file = f"seats 4\noutside 0\n{protocol.entry_id(late)} 1\n"
    assert proof.list_hash == protocol.list_hash(file.encode())


def test_the_audit_accepts_a_winner_whose_day_was_cancelled():
    """The published results list the entry as a winner, although its order is then cancelled."""
    days = tuple(Day(f"day-{day}", f"2031-04-0{day}T10:00", f"2031-04-0{day}T22:00") for day in (1, 2))
    draw = PartitionDraw(
        days=days,
        starts_local=days[0].starts_local,
        ends_local=days[1].ends_local,
        ticket_types=(make_ticket_type("std", valid_days=("day-1",)),),
    )
    entry = draw.enter()
    draw.close()
    draw.submit(commands.CancelDay("day-1", refund=False), Actor.ORGANIZER)
    event, facts = finish_and_replay(draw)
    assert event.registrations[entry].status == "cancelled"
    assert check_draws(facts, lambda _, signature: signature == SIGNATURE) == []
