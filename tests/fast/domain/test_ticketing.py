"""Example tests of the ticketing rules: waitlists, add-ons, access codes, attendees and payment.

`conference()` has ten seats by default, for the tickets `std` (€300) and `student` (€100). Its add-ons have
one place each: the alternative workshops `rust` and `cook` (€50), and a dinner (€40). `with_workshop` orders
`std` with `rust`, and `addons=` takes (ticket index, add-on) pairs. `make_ticket_type(key, *pools)` builds a
ticket type that needs a seat in each capacity pool.

Commands go to an in-memory `Partition`, which returns a decision and its facts. Amounts (`_minor`) are in
cents.
"""

from __future__ import annotations

from typing import Any

import pytest

from tests.support.domain.conference import (
    DAY_S,
    TRANSFER,
    addons,
    conference,
    registration_after,
    submit_as_attendee,
    submit_as_buyer,
    with_workshop,
)
from tests.support.domain.partition import (
    Partition,
    dummy_payload,
    event_spec,
    fact_kinds,
    make_ticket_type,
    with_capacity,
)
from tests.support.domain.recorded import recorded_partition
from veltrix.domain import commands
from veltrix.domain.commands import Actor
from veltrix.domain.decider import Judgement
from veltrix.domain.events.event import (
    AccessCode,
    CodeBatch,
    Discount,
    DiscountKind,
    EventSpec,
    Holds,
    PaymentTerms,
    Waitlist,
    WaitlistMode,
    Window,
)
from veltrix.domain.facts import LATE_PAYMENT, FactKind
from veltrix.domain.orders.registration import (
    AddOnStatus,
    Payment,
    PaymentMethod,
    Registration,
    RegistrationStatus,
    Ticket,
)
from veltrix.domain.outcomes import Refusal
from veltrix.domain.values import replace


@pytest.fixture
def partition() -> Partition:
    return Partition()


def ticket_of_type(registration: Registration, key: str) -> Ticket:
    return next(ticket for ticket in registration.items if ticket.ticket_type == key)


def record_payment(partition: Partition, registration: Registration, amount_minor: int) -> Judgement:
    body = commands.RecordPayment(registration.id, registration.person, amount_minor)
    return partition.submit(body, registration.event)


# -- the waitlist --------------------------------------------------------------------------------


def test_a_full_workshop_does_not_close_the_conference(partition: Partition):
    event = partition.create(conference())
    with_workshop(partition, event)
    second = with_workshop(partition, event)
    assert (second.status, addons(second)) == (RegistrationStatus.CONFIRMED, {"rust": AddOnStatus.WAITING})
    assert partition.register(event, "std").decision.refusal is None
    assert partition.statuses(event) == ["confirmed"] * 3


def test_a_party_waits_only_for_the_pools_that_are_short(partition: Partition):
    """The type `both` needs the conference and the workshop pool. A conference-only ticket overtakes it."""
    both = make_ticket_type("both", "main", "rust")
    event = partition.create(conference(ticket_types=(make_ticket_type("std"), both)))
    for ticket_type in ("both", "both", "std"):
        partition.register(event, ticket_type)
    assert partition.statuses(event) == ["confirmed", "waitlisted", "confirmed"]


def test_nothing_is_reserved_for_a_waiting_party(partition: Partition):
    """If the conference fills up meanwhile, the party waits for that too, at its original place."""
    both = make_ticket_type("both", "main", "rust")
    event = partition.create(conference(seats=3, ticket_types=(make_ticket_type("std"), both)))
    first = partition.registered(event, "both")
    waiting = partition.registered(event, "both")
    other = partition.registered(event, "std")
    partition.registered(event, "std")
    late = partition.registered(event, "std")
    assert partition.registration(late).status is RegistrationStatus.WAITLISTED
    partition.submit(commands.Cancel(first), event)
    assert partition.registration(waiting).status is RegistrationStatus.CONFIRMED
    partition.submit(commands.Cancel(other), event)
    assert partition.registration(late).status is RegistrationStatus.CONFIRMED


@pytest.mark.parametrize(
    ("mode", "status"), [(WaitlistMode.STRICT, "waitlisted"), (WaitlistMode.SKIP, "confirmed")]
)
def test_small_party_overtakes_a_larger_one_only_in_skip_mode(
    partition: Partition, mode: WaitlistMode, status: str
):
    event = partition.create(event_spec(capacity=3, waitlist=Waitlist(size=5, mode=mode)))
    for party in (("std", "std"), ("std", "std"), ("std",)):
        partition.register(event, *party)
    assert partition.statuses(event) == ["confirmed", "waitlisted", status]


def test_newcomer_does_not_overtake_pending_promotions(partition: Partition):
    """One decision promotes at most 64 people, so the remaining promotions are still pending."""
    event = partition.create(event_spec(capacity=1, waitlist=Waitlist(200)))
    for _ in range(131):
        partition.register(event)
    assert partition.submit(
        commands.ChangeEvent(with_capacity(partition.event(event).spec, main=130), if_version=2), event
    ).needs_continuation
    newcomer = partition.registered(event)
    while partition.submit(commands.ContinuePromotions(), event, actor=Actor.SYSTEM).needs_continuation:
        pass
    assert partition.statuses(event) == [*["confirmed"] * 130, "waitlisted", "waitlisted"]
    assert partition.registration(newcomer).status is RegistrationStatus.WAITLISTED


def test_full_workshop_does_not_block_the_conference(partition: Partition):
    ticket_types = make_ticket_type("std"), make_ticket_type("both", "main", "rust")
    event = partition.create(conference(ticket_types=ticket_types))
    for ticket_type in ("both", "both", "std"):
        partition.register(event, ticket_type)
    assert partition.statuses(event) == ["confirmed", "waitlisted", "confirmed"]


def test_first_command_promotes_a_stored_party_that_waits_for_no_reason():
    """The recording has the orders of the test above, but its last order waits behind the second."""
    partition = recorded_partition("blocked-waitlist")
    (event,) = partition.state.events
    assert partition.statuses(event) == ["confirmed", "waitlisted", "waitlisted"]
    partition.submit(commands.ContinuePromotions(), event, actor=Actor.SYSTEM)
    assert partition.statuses(event) == ["confirmed", "waitlisted", "confirmed"]


# -- add-ons -------------------------------------------------------------------------------------


def test_addon_waitlist_position_dates_from_the_request(partition: Partition):
    """Anna has no ticket yet when she asks for the workshop. Ben asks later, and is behind her."""
    event = partition.create(conference(seats=2))
    first = with_workshop(partition, event)
    partition.registered(event)
    anna = with_workshop(partition, event)
    assert (anna.status, addons(anna)) == (RegistrationStatus.WAITLISTED, {"rust": AddOnStatus.WAITING})
    spec = with_capacity(partition.event(event).spec, main=3)
    partition.submit(commands.ChangeEvent(spec, if_version=2), event)
    partition.submit(commands.ChangeEvent(with_capacity(spec, main=4), if_version=3), event)
    ben = with_workshop(partition, event)
    partition.submit(commands.Cancel(first.id), event)
    assert addons(partition.registration(anna.id)) == {"rust": AddOnStatus.GIVEN}
    assert addons(partition.registration(ben.id)) == {"rust": AddOnStatus.WAITING}


def test_an_addon_is_given_only_once_its_ticket_has_a_seat(partition: Partition):
    """One fact gives both, so that the buyer gets one amount to pay and one invoice."""
    event = partition.create(conference(seats=1, places=2))
    first = partition.registered(event)
    waiting = with_workshop(partition, event)
    assert partition.state_of(event).pools["rust"].taken == 0
    cancelled = partition.submit(commands.Cancel(first), event)
    assert fact_kinds(cancelled) == [FactKind.REGISTRATION_CANCELLED, FactKind.REGISTRATION_PROMOTED]
    assert addons(partition.registration(waiting.id)) == {"rust": AddOnStatus.GIVEN}


def test_earlier_request_gets_the_workshop_when_ticket_and_workshop_free_up_together(partition: Partition):
    event = partition.create(conference(seats=2))
    first = with_workshop(partition, event)
    partition.registered(event)
    anna = with_workshop(partition, event)
    registrations = partition.state_of(event).registrations
    second = next(
        registration
        for registration in registrations.values()
        if registration and registration.id not in (first.id, anna.id)
    )
    partition.submit(commands.ChooseAddOn(second.id, second.items[0].number, "rust"), event)
    partition.submit(commands.Cancel(first.id), event)
    assert addons(partition.registration(anna.id)) == {"rust": AddOnStatus.GIVEN}
    assert addons(partition.registration(second.id)) == {"rust": AddOnStatus.WAITING}


def test_an_addon_needs_room_in_all_its_pools(partition: Partition):
    """A workshop with lunch waits while either is full."""
    lunch = make_ticket_type("lunch", "rust", "dinner", addon_to=())
    event = partition.create(conference(ticket_types=(*conference().ticket_types, lunch)))
    with_workshop(partition, event, "dinner")
    waiting = with_workshop(partition, event, "lunch")
    assert addons(waiting) == {"lunch": AddOnStatus.WAITING}
    assert partition.state_of(event).pools["rust"].taken == 0


def test_waitlisted_addon_counts_as_the_one_choice_of_its_group(partition: Partition):
    event = partition.create(conference())
    with_workshop(partition, event)
    waiting = with_workshop(partition, event)
    ticket, workshop = waiting.items
    both = submit_as_buyer(partition, waiting, commands.ChooseAddOn(waiting.id, ticket.number, "cook"))
    assert both.decision.refusal is Refusal.ADDON_NOT_ALLOWED
    moved = submit_as_buyer(partition, waiting, commands.Move(waiting.id, workshop.number, "cook"))
    assert fact_kinds(moved) == [FactKind.REGISTRATION_MOVED, FactKind.ADDON_PROMOTED]
    assert addons(partition.registration(waiting.id)) == {"cook": AddOnStatus.GIVEN}


def test_addon_needs_a_compatible_ticket_and_at_most_one_per_group(partition: Partition):
    event = partition.create(conference())
    for tickets, chosen in (
        (("rust",), ()),
        (("std",), ((0, "rust"), (0, "cook"))),
        (("student",), ((0, "dinner"),)),
        (("std",), ((1, "rust"),)),
    ):
        refusal = partition.register(event, *tickets, addons=chosen).decision.refusal
        assert refusal is Refusal.ADDON_NOT_ALLOWED
    assert partition.register(event, "std", addons=((0, "rust"), (0, "dinner"))).decision.refusal is None


def test_without_a_waitlist_a_full_workshop_is_left_out(partition: Partition):
    """The ticket is confirmed, the registration says that the workshop was full, and it costs nothing."""
    event = partition.create(conference(waitlist=None))
    with_workshop(partition, event)
    second = with_workshop(partition, event)
    assert (second.status, addons(second)) == (RegistrationStatus.CONFIRMED, {"rust": AddOnStatus.FULL})
    assert second.total_minor() == 30_000


def test_each_workshop_has_a_waitlist_of_its_own(partition: Partition):
    event = partition.create(conference(seats=4, waitlist=Waitlist(1)))
    with_workshop(partition, event, "rust")
    with_workshop(partition, event, "cook")
    statuses = [addons(with_workshop(partition, event, key)) for key in ("rust", "cook")]
    assert statuses == [{"rust": AddOnStatus.WAITING}, {"cook": AddOnStatus.WAITING}]
    assert partition.register(event).decision.refusal is None
    assert partition.register(event).decision.refusal is Refusal.WAITLIST_FULL


def test_cancelling_a_ticket_ends_its_addons(partition: Partition):
    event = partition.create(conference())
    chosen = ((0, "rust"), (0, "dinner"), (1, "rust"))
    party = registration_after(partition.register(event, "std", "std", addons=chosen))
    partition.submit(commands.Cancel(party.id, party.items[0].number), event)
    after = partition.registration(party.id)
    assert [(ticket.ticket_type, ticket.has_place) for ticket in after.items] == [
        *(("std", False), ("std", True)),
        *(("rust", False), ("dinner", False), ("rust", True)),
    ]
    assert partition.state_of(event).waiting.parties == 0


def test_repeatedly_choosing_and_cancelling_an_addon_reuses_its_number(partition: Partition):
    event = partition.create(conference())
    registration = partition.registration(partition.registered(event))
    [ticket] = registration.items
    for _ in range(3):
        chosen = submit_as_buyer(
            partition, registration, commands.ChooseAddOn(registration.id, ticket.number, "rust")
        )
        ticket_number = ticket_of_type(registration_after(chosen), "rust").number
        submit_as_buyer(partition, registration, commands.Cancel(registration.id, ticket_number))
    assert [item.number for item in partition.registration(registration.id).items] == [1, 2]


def test_one_ticket_code_covers_the_addons(partition: Partition):
    """A workshop has no code of its own that could open the main door."""
    event = partition.create(conference())
    ticket, workshop = with_workshop(partition, event).items
    assert (
        partition.submit(commands.CheckIn(workshop.number, holder=1, scan_id="a"), event).decision.refusal
        is Refusal.UNKNOWN_TICKET
    )
    assert (
        partition.submit(commands.CheckIn(ticket.number, holder=1, scan_id="b"), event).decision.refusal
        is None
    )


# -- codes ---------------------------------------------------------------------------------------

SPEAKER_CODE = AccessCode("speakers", uses=2, ticket_types=("speaker", "speakers-dinner"))


def spec_with_speakers(*codes: AccessCode, **changes: Any) -> EventSpec:
    """Return a conference with a ticket type and an add-on that are only for speakers."""
    speaker_types = (
        make_ticket_type("speaker"),
        make_ticket_type("speakers-dinner", "dinner", addon_to=("speaker",)),
    )
    spec = conference(places=5, codes_by_ticket_type=True, access_codes=codes or (SPEAKER_CODE,), **changes)
    return replace(spec, ticket_types=(*spec.ticket_types, *speaker_types))


def test_speaker_code_locks_only_the_speaker_ticket_type(partition: Partition):
    event = partition.create(spec_with_speakers())
    assert partition.register(event, "std").decision.refusal is None
    assert partition.register(event, "speaker").decision.refusal is Refusal.ACCESS_CODE_REQUIRED
    assert partition.register(event, "speaker", access_code="wrong").decision.refusal is (
        Refusal.ACCESS_CODE_INVALID
    )
    assert partition.register(event, "speaker", access_code="speakers").decision.refusal is None


def test_a_code_that_lowers_all_prices_unlocks_nothing(partition: Partition):
    """Otherwise whoever reads a newsletter could register as a speaker."""
    # The discount is in hundredths of a percent. With `locks=False`, tickets can also be bought without the
    # code.
    sale = AccessCode("sale", discount=Discount(DiscountKind.PERCENT, value=1_000), locks=False)
    event = partition.create(spec_with_speakers(SPEAKER_CODE, sale))
    refused = partition.register(event, "speaker", access_code="sale").decision.refusal
    assert refused is Refusal.ACCESS_CODE_INVALID
    registration = partition.registration(partition.registered(event, "std", access_code="sale"))
    moved = submit_as_buyer(
        partition, registration, commands.Move(registration.id, registration.items[0].number, "speaker")
    )
    assert moved.decision.refusal is Refusal.TICKET_TYPE_NOT_ON_SALE


def test_codes_that_are_not_by_ticket_type_lock_the_whole_event_and_count_registrations(partition: Partition):
    event = partition.create(replace(spec_with_speakers(), codes_by_ticket_type=False))
    assert partition.register(event, "std").decision.refusal is Refusal.ACCESS_CODE_REQUIRED
    party = partition.register(event, "speaker", "speaker", access_code="speakers")
    assert party.decision.refusal is None
    assert partition.register(event, "speaker", access_code="speakers").decision.refusal is None


def test_unrestricted_code_locks_the_whole_event_unless_locking_is_off(partition: Partition):
    event = partition.create(spec_with_speakers(AccessCode("members")))
    assert partition.register(event, "std").decision.refusal is Refusal.ACCESS_CODE_REQUIRED
    assert partition.register(event, "std", access_code="members").decision.refusal is None
    open_to_all = partition.create(spec_with_speakers(AccessCode("friends", locks=False), slug="open"))
    assert partition.register(open_to_all, "std").decision.refusal is None


def test_ticket_with_addons_consumes_one_code_use_until_cancelled(partition: Partition):
    event = partition.create(spec_with_speakers())
    dinner = ((0, "speakers-dinner"),)
    first = partition.registered(event, "speaker", access_code="speakers", addons=dinner)
    partition.registered(event, "speaker", access_code="speakers", addons=dinner)
    third = partition.register(event, "speaker", access_code="speakers")
    assert third.decision.refusal is Refusal.ACCESS_CODE_USED_UP
    partition.submit(commands.Cancel(first), event)
    assert partition.register(event, "speaker", access_code="speakers").decision.refusal is None


def test_the_code_of_a_ticket_still_counts_when_addons_are_chosen(partition: Partition):
    """A speaker adds the speakers' dinner later, without the code and without another use."""
    event = partition.create(spec_with_speakers())
    registration = partition.registration(partition.registered(event, "speaker", access_code="speakers"))
    other = partition.registration(partition.registered(event, "std"))
    chosen = commands.ChooseAddOn(registration.id, registration.items[0].number, "speakers-dinner")
    assert submit_as_buyer(partition, registration, chosen).decision.refusal is None
    assert partition.state_of(event).code_uses == {"speakers": 1}
    moved = submit_as_buyer(partition, other, commands.Move(other.id, other.items[0].number, "speaker"))
    assert moved.decision.refusal is Refusal.TICKET_TYPE_NOT_ON_SALE


@pytest.mark.parametrize(
    ("discount", "price_minor"),
    [
        (Discount(DiscountKind.PERCENT, value=2_000), 24_000),
        (Discount(DiscountKind.PERCENT, value=3_333), 20_001),
        (Discount(DiscountKind.AMOUNT, value=5_000), 25_000),
        (Discount(DiscountKind.AMOUNT, value=50_000), 0),
        (Discount(DiscountKind.PRICE, value=9_900), 9_900),
        (Discount(DiscountKind.PRICE, value=50_000), 30_000),
    ],
    ids=str,
)
def test_code_discounts_only_its_ticket_types_and_never_below_zero_or_upward(
    partition: Partition, discount: Discount, price_minor: int
):
    code = AccessCode("code", ticket_types=("std",), discount=discount, locks=False)
    event = partition.create(spec_with_speakers(code))
    registration = with_workshop(partition, event, access_code="code")
    assert [ticket.price_minor for ticket in registration.items] == [price_minor, 5_000]
    assert [ticket.code or None for ticket in registration.items] == ["code", None]


def test_a_discount_reaches_as_many_tickets_as_uses_are_left(partition: Partition):
    """Two of three tickets are cheaper; then the code is used up."""
    code = AccessCode("code", uses=2, discount=Discount(DiscountKind.PRICE, value=0), locks=False)
    event = partition.create(spec_with_speakers(code))
    party = registration_after(partition.register(event, "std", "std", "std", access_code="code"))
    assert [ticket.price_minor for ticket in party.items] == [0, 0, 30_000]
    assert partition.register(event, "std", access_code="code").decision.refusal is (
        Refusal.ACCESS_CODE_USED_UP
    )


def test_expired_code_is_refused(partition: Partition):
    closes_ms = partition.now_ms + 1_000
    event = partition.create(
        spec_with_speakers(replace(SPEAKER_CODE, valid=Window(opens_ms=None, closes_ms=closes_ms)))
    )
    assert partition.register(event, "speaker", access_code="speakers").decision.refusal is None
    partition.advance_time(1)
    late = partition.register(event, "speaker", access_code="speakers")
    assert late.decision.refusal is Refusal.ACCESS_CODE_INVALID


def test_each_code_of_a_batch_is_valid_for_one_ticket(partition: Partition):
    batch = CodeBatch("press", count=5_000, effect=replace(SPEAKER_CODE, hash="", uses=None))
    event = partition.create(replace(spec_with_speakers(), access_codes=(), code_batches=(batch,)))
    first = partition.registered(event, "speaker", access_code="press/4711")
    again = partition.register(event, "speaker", access_code="press/4711")
    assert again.decision.refusal is Refusal.ACCESS_CODE_USED_UP
    assert partition.register(event, "speaker", access_code="press/4712").decision.refusal is None
    for unknown in ("press/5000", "press/04711", "press/-1", "press/", "other/1"):
        refusal = partition.register(event, "speaker", access_code=unknown).decision.refusal
        assert refusal is Refusal.ACCESS_CODE_INVALID
    partition.submit(commands.Cancel(first), event)
    assert partition.register(event, "speaker", access_code="press/4711").decision.refusal is None


# -- attendees -----------------------------------------------------------------------------------


def register_two_friends(partition: Partition, event: str, **options: Any) -> Registration:
    """Register Anna and Ben, who has his own e-mail address, each with a workshop."""
    chosen = ((0, "rust"), (1, "cook"))
    return registration_after(
        partition.register(event, "std", "std", person="anna", guests=(None, "ben"), addons=chosen, **options)
    )


def test_an_attendee_changes_only_their_own_ticket(partition: Partition):
    """Ben's link can correct and cancel his ticket, but cannot touch Anna's or change the price."""
    event = partition.create(conference())
    party = register_two_friends(partition, event)
    annas, bens, *_ = party.items
    corrected = commands.ChangeAnswers(party.id, "ben", dummy_payload("cmd_" + "1" * 32), form_version=1)
    assert submit_as_attendee(partition, party, bens, corrected).decision.refusal is None
    after = partition.registration(party.id)
    assert (after.payload, after.items[1].payload) == (party.payload, corrected.payload)
    for body, refusal in (
        (commands.Cancel(party.id, annas.number), Refusal.UNKNOWN_TICKET),
        (commands.Cancel(party.id), Refusal.UNKNOWN_TICKET),
        (commands.Transfer(party.id, "cleo", dummy_payload("cmd_1"), annas.number), Refusal.UNKNOWN_TICKET),
        (commands.Transfer(party.id, "cleo", dummy_payload("cmd_1")), Refusal.UNKNOWN_TICKET),
        (commands.ChooseAddOn(party.id, bens.number, "dinner"), Refusal.ORGANIZER_MUST_CHANGE),
        (commands.Move(party.id, bens.number, "student"), Refusal.ORGANIZER_MUST_CHANGE),
    ):
        assert submit_as_attendee(partition, party, bens, body).decision.refusal is refusal
    assert (
        submit_as_attendee(partition, party, bens, commands.Cancel(party.id, bens.number)).decision.refusal
        is None
    )
    assert [ticket.active for ticket in partition.registration(party.id).items] == [True, False, True, False]


def test_transfer_moves_a_ticket_and_its_addons_to_a_new_registration(partition: Partition):
    """A waitlisted add-on keeps its position, and the previous holder loses all access."""
    event = partition.create(conference())
    ahead = registration_after(partition.register(event, "std", addons=((0, "rust"),)))
    anna = with_workshop(partition, event, "rust", "dinner", person="anna")
    transfer = commands.Transfer(anna.id, "cleo", dummy_payload("cmd_" + "1" * 32), anna.items[0].number)
    judgement = submit_as_buyer(partition, anna, transfer)
    assert fact_kinds(judgement) == [FactKind.REGISTRATION_TRANSFERRED, FactKind.REGISTRATION_RECEIVED]
    cleo = registration_after(judgement)
    assert (cleo.person, cleo.payload, cleo.status) == (
        "cleo",
        transfer.payload,
        RegistrationStatus.CONFIRMED,
    )
    assert addons(cleo) == {"rust": AddOnStatus.WAITING, "dinner": AddOnStatus.GIVEN}
    assert partition.registration(anna.id).status is RegistrationStatus.CANCELLED
    submit_as_buyer(partition, anna, commands.Cancel(anna.id))
    for ticket in anna.items:
        refused = submit_as_buyer(partition, anna, commands.Cancel(anna.id, ticket.number))
        assert refused.decision.refusal is Refusal.NOT_ACTIVE
    partition.submit(commands.Cancel(ahead.id), event)
    assert addons(partition.registration(cleo.id))["rust"] is AddOnStatus.GIVEN


def test_transferred_ticket_takes_its_share_of_the_payment(partition: Partition):
    event = partition.create(conference(payment=PaymentTerms(transfer=TRANSFER)))
    party = register_two_friends(partition, event)
    record_payment(partition, party, 70_000)
    cleo = registration_after(
        partition.submit(
            commands.Transfer(party.id, "cleo", dummy_payload("cmd_1"), party.items[1].number), event
        )
    )
    for registration in (partition.registration(party.id), cleo):
        assert registration.payment.method == PaymentMethod.TRANSFER
        assert registration.payment.paid_minor == 35_000
        assert registration.total_minor() == 35_000


def test_transferring_a_registration_leaves_guests_tickets_unchanged(partition: Partition):
    event = partition.create(conference())
    party = register_two_friends(partition, event)
    after = registration_after(
        partition.submit(commands.Transfer(party.id, "cleo", dummy_payload("cmd_1")), event)
    )
    assert (after.person, after.holder) == ("cleo", 2)
    assert [ticket.holder for ticket in after.tickets()] == [2, 1]
    assert after.items[1].payload == party.items[1].payload


def test_transfer_within_a_waitlisted_party_changes_only_the_attendee(partition: Partition):
    event = partition.create(conference(seats=2, payment=PaymentTerms(transfer=TRANSFER)))
    partition.registered(event)
    party = register_two_friends(partition, event)
    judgement = partition.submit(
        commands.Transfer(party.id, "cleo", dummy_payload("cmd_1"), party.items[1].number), event
    )
    assert fact_kinds(judgement) == [FactKind.REGISTRATION_TRANSFERRED]
    assert [(ticket.person or None, ticket.holder) for ticket in registration_after(judgement).tickets()] == [
        (None, 1),
        ("cleo", 2),
    ]


def test_event_can_forbid_transfers_and_cancellations_by_registrants(partition: Partition):
    """Organizers can still cancel, and anyone may leave the waitlist."""
    event = partition.create(conference(seats=1, passing_on=False, returning=False))
    registration = partition.registration(partition.registered(event))
    waiting = partition.registration(partition.registered(event))
    for body in (
        commands.Cancel(registration.id),
        commands.Transfer(registration.id, "cleo", dummy_payload("cmd_1")),
    ):
        assert (
            submit_as_buyer(partition, registration, body).decision.refusal is Refusal.ORGANIZER_MUST_CHANGE
        )
    assert submit_as_buyer(partition, waiting, commands.Cancel(waiting.id)).decision.refusal is None
    assert partition.submit(commands.Cancel(registration.id), event).decision.refusal is None


def test_only_organizers_can_cancel_after_the_return_deadline(partition: Partition):
    event = partition.create(conference(seats=2, returning_until=48))
    first, second = (partition.registration(partition.registered(event)) for _ in range(2))
    ends_s = (partition.event(event).spec.starts_ms() - partition.now_ms) // 1000 - 48 * 3600
    partition.advance_time(ends_s - 1)
    assert submit_as_buyer(partition, first, commands.Cancel(first.id)).decision.refusal is None
    partition.advance_time(1)
    late = submit_as_buyer(partition, second, commands.Cancel(second.id))
    assert late.decision.refusal is Refusal.ORGANIZER_MUST_CHANGE
    assert partition.submit(commands.Cancel(second.id), event).decision.refusal is None


def test_transfer_respects_one_per_email_unless_it_is_to_oneself(partition: Partition):
    event = partition.create(conference(one_per_email=True))
    anna = partition.registration(partition.registered(event, person="anna"))
    partition.registered(event, person="ben")
    ticket_number = anna.items[0].number
    to_ben = partition.submit(commands.Transfer(anna.id, "ben", dummy_payload("cmd_1"), ticket_number), event)
    assert to_ben.decision.refusal is Refusal.ALREADY_REGISTERED
    to_anna = partition.submit(
        commands.Transfer(anna.id, "anna", dummy_payload("cmd_1"), ticket_number), event
    )
    assert fact_kinds(to_anna) == [FactKind.REGISTRATION_TRANSFERRED]
    assert registration_after(to_anna).items[0].holder == 2


# -- payment -------------------------------------------------------------------------------------


@pytest.fixture
def bank_transfer_event(partition: Partition) -> str:
    """A conference that is paid by bank transfer within 14 days, or at the door."""
    return partition.create(conference(payment=PaymentTerms(at_door=True, transfer=TRANSFER)))


def test_only_orders_paid_by_bank_transfer_are_held(partition: Partition, bank_transfer_event: str):
    """Free tickets and those that are paid at the door are confirmed at once."""
    at_door = registration_after(
        partition.register(bank_transfer_event, "std", payment=PaymentMethod.AT_DOOR)
    )
    held = registration_after(partition.register(bank_transfer_event, "std"))
    assert (at_door.status, at_door.hold_deadline_ms) == (RegistrationStatus.CONFIRMED, None)
    assert held.status is RegistrationStatus.HELD
    assert held.hold_deadline_ms == partition.now_ms + 14 * DAY_S * 1000
    free = partition.create(
        conference(
            slug="free", ticket_types=(make_ticket_type("std"),), payment=PaymentTerms(transfer=TRANSFER)
        )
    )
    assert registration_after(partition.register(free, "std")).status is RegistrationStatus.CONFIRMED


def test_only_full_payment_confirms_a_held_ticket(partition: Partition, bank_transfer_event: str):
    held = registration_after(partition.register(bank_transfer_event, "std"))
    by_registrant = submit_as_buyer(partition, held, commands.ConfirmHold(held.id))
    assert by_registrant.decision.refusal is Refusal.ORGANIZER_MUST_CONFIRM
    part = record_payment(partition, held, 10_000)
    assert fact_kinds(part) == [FactKind.REGISTRATION_PAYMENT_RECORDED]
    assert registration_after(part).status is RegistrationStatus.HELD
    assert fact_kinds(record_payment(partition, held, 20_000)) == [FactKind.REGISTRATION_CONFIRMED]


def test_registrant_cannot_confirm_an_unpaid_hold_after_payments_are_disabled(
    partition: Partition, bank_transfer_event: str
):
    held = registration_after(partition.register(bank_transfer_event, "std"))
    spec = replace(partition.event(bank_transfer_event).spec, payment=None, holds=Holds(600))
    partition.submit(commands.ChangeEvent(spec, if_version=2), bank_transfer_event)
    by_registrant = submit_as_buyer(partition, held, commands.ConfirmHold(held.id))
    assert by_registrant.decision.refusal is Refusal.ORGANIZER_MUST_CONFIRM
    assert fact_kinds(partition.submit(commands.ConfirmHold(held.id), bank_transfer_event)) == [
        FactKind.REGISTRATION_CONFIRMED
    ]


def test_waitlisted_addon_keeps_the_price_at_the_time_of_request(
    partition: Partition, bank_transfer_event: str
):
    first = with_workshop(partition, bank_transfer_event)
    second = with_workshop(partition, bank_transfer_event)
    assert second.total_minor() == 30_000
    spec = partition.event(bank_transfer_event).spec
    doubled = tuple(
        replace(ticket_type, price_minor=ticket_type.price_minor * 2) for ticket_type in spec.ticket_types
    )
    partition.submit(
        commands.ChangeEvent(replace(spec, ticket_types=doubled), if_version=2), bank_transfer_event
    )
    partition.submit(commands.Cancel(first.id), bank_transfer_event)
    assert partition.registration(second.id).total_minor() == 35_000


def buy_ticket(partition: Partition, event: str) -> Registration:
    held = registration_after(partition.register(event, "std"))
    return registration_after(record_payment(partition, held, 30_000))


def test_priced_tickets_are_refused_after_the_bank_transfer_cutoff():
    """Bank transfer is the only method here. Free tickets and organizer registrations still work."""
    partition = Partition()
    free = replace(make_ticket_type("free"), price_minor=0)
    spec = conference(payment=PaymentTerms(transfer=replace(TRANSFER, ends_days=5)))
    event = partition.create(replace(spec, ticket_types=(*spec.ticket_types, free)))
    partition.advance_time((spec.starts_ms() - partition.now_ms) / 1000 - 4 * 86_400)
    assert partition.register(event, "std").decision.refusal is Refusal.PAYMENT_REFUSED
    assert registration_after(partition.register(event, "free")).status is RegistrationStatus.CONFIRMED
    late = registration_after(partition.register(event, "std", actor=Actor.ORGANIZER))
    assert (late.status, late.payment.method) == (RegistrationStatus.HELD, PaymentMethod.TRANSFER)


def test_unpaid_addon_expires_without_affecting_its_paid_ticket(
    partition: Partition, bank_transfer_event: str
):
    registration = buy_ticket(partition, bank_transfer_event)
    chosen = registration_after(
        submit_as_buyer(
            partition,
            registration,
            commands.ChooseAddOn(registration.id, registration.items[0].number, "rust"),
        )
    )
    assert (chosen.status, addons(chosen)) == (RegistrationStatus.CONFIRMED, {"rust": AddOnStatus.HELD})
    expiry = commands.ExpireHold(chosen.id, chosen.hold_number)
    partition.advance_time(14 * DAY_S - 1)
    early = partition.submit(expiry, bank_transfer_event, actor=Actor.SYSTEM)
    assert early.decision.refusal is Refusal.HOLD_NOT_DUE
    partition.advance_time(1)
    assert fact_kinds(partition.submit(expiry, bank_transfer_event, actor=Actor.SYSTEM)) == [
        FactKind.ADDON_EXPIRED
    ]
    after = partition.registration(registration.id)
    assert (after.status, addons(after)) == (RegistrationStatus.CONFIRMED, {"rust": AddOnStatus.EXPIRED})
    assert after.hold_deadline_ms is None
    assert partition.state_of(bank_transfer_event).pools["rust"].taken == 0


def test_each_addon_has_its_own_deadline(partition: Partition, bank_transfer_event: str):
    registration = buy_ticket(partition, bank_transfer_event)
    ticket = registration.items[0].number
    submit_as_buyer(partition, registration, commands.ChooseAddOn(registration.id, ticket, "rust"))
    partition.advance_time(DAY_S)
    chosen = registration_after(
        submit_as_buyer(partition, registration, commands.ChooseAddOn(registration.id, ticket, "dinner"))
    )
    partition.advance_time(13 * DAY_S)
    partition.submit(
        commands.ExpireHold(registration.id, chosen.hold_number), bank_transfer_event, actor=Actor.SYSTEM
    )
    after = partition.registration(registration.id)
    assert addons(after) == {"rust": AddOnStatus.EXPIRED, "dinner": AddOnStatus.HELD}
    assert after.hold_deadline_ms == partition.now_ms + DAY_S * 1000
    assert after.hold_number > chosen.hold_number
    assert (
        addons(registration_after(record_payment(partition, registration, 4_000)))["dinner"]
        is AddOnStatus.GIVEN
    )


def test_an_addon_does_not_extend_the_hold_of_a_ticket(partition: Partition, bank_transfer_event: str):
    held = registration_after(partition.register(bank_transfer_event, "std"))
    partition.advance_time(DAY_S)
    chosen = submit_as_buyer(partition, held, commands.ChooseAddOn(held.id, held.items[0].number, "rust"))
    assert registration_after(chosen).hold_deadline_ms == held.hold_deadline_ms


def test_late_payment_reinstates_ticket_and_addon_if_still_available(
    partition: Partition, bank_transfer_event: str
):
    held = with_workshop(partition, bank_transfer_event)
    partition.advance_time(14 * DAY_S)
    partition.submit(commands.ExpireHold(held.id, hold_number=1), bank_transfer_event, actor=Actor.SYSTEM)
    late = record_payment(partition, held, 35_000)
    assert [(fact.kind, fact.reason) for fact in late.facts] == [
        (FactKind.REGISTRATION_CONFIRMED, LATE_PAYMENT)
    ]
    assert addons(registration_after(late)) == {"rust": AddOnStatus.GIVEN}


def test_late_payment_for_a_resold_seat_is_refundable(partition: Partition):
    event = partition.create(conference(seats=1, payment=PaymentTerms(transfer=TRANSFER)))
    held = registration_after(partition.register(event, "std"))
    partition.registered(event)
    partition.advance_time(14 * DAY_S)
    partition.submit(commands.ExpireHold(held.id, hold_number=1), event, actor=Actor.SYSTEM)
    after = registration_after(record_payment(partition, held, 30_000))
    assert (after.status, after.total_minor()) == (RegistrationStatus.EXPIRED, 0)
    assert (after.payment.method, after.payment.paid_minor) == (PaymentMethod.TRANSFER, 30_000)
    assert registration_after(record_payment(partition, held, -30_000)).payment == Payment(
        PaymentMethod.TRANSFER, paid_minor=0
    )
    assert record_payment(partition, held, -1).decision.refusal is Refusal.PAYMENT_REFUSED


def test_late_payment_reinstates_the_ticket_without_a_resold_addon(
    partition: Partition, bank_transfer_event: str
):
    held = with_workshop(partition, bank_transfer_event)
    with_workshop(partition, bank_transfer_event)
    partition.advance_time(14 * DAY_S)
    partition.submit(commands.ExpireHold(held.id, hold_number=1), bank_transfer_event, actor=Actor.SYSTEM)
    after = registration_after(record_payment(partition, held, 35_000))
    assert (after.status, addons(after)) == (RegistrationStatus.CONFIRMED, {"rust": AddOnStatus.EXPIRED})
    assert after.total_minor() == 30_000


def test_cancelling_the_unpaid_ticket_confirms_the_paid_one(partition: Partition, bank_transfer_event: str):
    party = registration_after(partition.register(bank_transfer_event, "std", "std"))
    record_payment(partition, party, 30_000)
    cancelled = submit_as_buyer(partition, party, commands.Cancel(party.id, party.items[1].number))
    assert fact_kinds(cancelled) == [FactKind.REGISTRATION_TICKET_CANCELLED, FactKind.REGISTRATION_CONFIRMED]


def test_paid_ticket_is_upgraded_only_by_the_organizer_but_downgraded_by_its_holder(
    partition: Partition, bank_transfer_event: str
):
    held = registration_after(partition.register(bank_transfer_event, "student"))
    registration = registration_after(record_payment(partition, held, 10_000))
    upgrade = commands.Move(registration.id, registration.items[0].number, "std")
    assert submit_as_buyer(partition, registration, upgrade).decision.refusal is Refusal.PAYMENT_REFUSED
    assert registration_after(partition.submit(upgrade, bank_transfer_event)).total_minor() == 30_000
    downgrade = commands.Move(registration.id, registration.items[0].number, "student")
    assert registration_after(submit_as_buyer(partition, registration, downgrade)).total_minor() == 10_000
