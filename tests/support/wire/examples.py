"""A fully populated example of each kind of command and fact, for the golden files of the wire format.

The values are arbitrary but must stay fixed. `ANN` and `BOB` are hashes that identify people. `arrival` is
the log generation and offset packed into one integer.
"""

from __future__ import annotations

from typing import Any

from msgspec import UNSET

from veltrix.domain import commands
from veltrix.domain.accounts.account import (
    Buyer,
    Funds,
    Handover,
    MoneySource,
    Pot,
    ReceivedPayment,
    RefundStatus,
    TicketCharge,
)
from veltrix.domain.commands import KINDS, Actor, Command, Envelope
from veltrix.domain.draws.model import Draw, DrawnPool, DrawProgress, Entry
from veltrix.domain.events.event import (
    AccessCode,
    Day,
    DayRefund,
    Event,
    EventSpec,
    EventStatus,
    Form,
    Holds,
    PoolSpec,
    Question,
    QuestionKind,
    QuestionScope,
    Text,
    TicketType,
    VatHistory,
    Waitlist,
    WaitlistMode,
    Window,
)
from veltrix.domain.facts import Fact, FactKind, NumberedFact, Skipped
from veltrix.domain.orders.registration import (
    AddOn,
    AddOnStatus,
    EncryptedPayload,
    Payment,
    PaymentMethod,
    Registration,
    RegistrationStatus,
    Source,
    Ticket,
)
from veltrix.domain.outcomes import Refusal
from veltrix.domain.values import replace

TIMESTAMP_MS = 1_800_000_000_123
ORGANIZER = "org_acme"
COMMAND = "cmd_00112233445566778899aabbccddeeff"
EVENT = "evt_01a3185c50000003fd9b4a6b28a68dee"
REGISTRATION = "reg_01a3185c507b0003d9339139e17a7ddf"
ANN = "a1" * 16
BOB = "b0" * 16
ENCRYPTED_PAYLOAD = EncryptedPayload(
    "key_" + "0a" * 16, COMMAND, form_version=2, sealed=bytes(range(250, 256)) * 4
)
TRACE = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"

SPEC = EventSpec(
    slug="autumn-2027",
    title=Text("de", {"de": "Herbsttagung", "en": "Autumn meeting"}),
    time_zone="Europe/Zurich",
    starts_local="2027-10-01T09:00",
    ends_local="2027-10-02T17:30",
    pools=(PoolSpec("main", capacity=300), PoolSpec("dinner", capacity=40)),
    ticket_types=(
        TicketType("std", Text("en", {"en": "Standard"}), ("main",), price_minor=12_000, currency="CHF"),
        TicketType(
            "dinner",
            Text("en", {"en": "With dinner"}),
            ("main", "dinner"),
            price_minor=19_500,
            currency="CHF",
            window=Window(TIMESTAMP_MS, TIMESTAMP_MS + 86_400_000),
        ),
    ),
    description=Text("en", {"en": "Two days “by the lake”\n…"}),
    venue=Text("en", {"en": "Kursaal, Zürich"}),
    windows=(Window(TIMESTAMP_MS, closes_ms=None),),
    tickets_per_registration=4,
    tickets_per_person=6,
    one_per_email=True,
    waitlist=Waitlist(size=50, mode=WaitlistMode.SKIP, promote_after_close=True),
    holds=Holds(ttl_s=900, registrant_may_confirm=False),
    form=Form(
        version=2,
        min_version=1,
        questions=(
            Question("company", Text("en", {"en": "Company"}), required=True),
            Question(
                "meal",
                Text("en", {"en": "Meal"}),
                QuestionKind.CHOICE,
                QuestionScope.TICKET,
                required=False,
                choices={"any": Text("en", {"en": "Anything"}), "veg": Text("en", {"en": "Vegetarian"})},
            ),
        ),
    ),
    access_codes=(AccessCode("c0" * 16, "Members", uses=20, ticket_types=("std",)), AccessCode("c1" * 16)),
)

ORDER, PAYMENT = "ord_" + "0d" * 16, "pay_" + "0e" * 16
# The charges and money that move with one paid ticket to another registration.
HANDOVER = Handover(
    to=REGISTRATION,
    prices_minor=(12_000,),
    charges=(
        # `rates` holds (VAT in basis points, weight): the whole price is taxed at 8.1%.
        TicketCharge(
            ticket_number=1,
            order=ORDER,
            pot=Pot.PRICE,
            amount_minor=12_000,
            ticket_type="std",
            rates=((810, 1),),
        ),
    ),
    funds=(Funds(PAYMENT, Pot.PRICE, ticket_number=1, order=ORDER, refund="", amount_minor=12_000),),
    payments=(
        ReceivedPayment(
            PAYMENT,
            payer=ORDER,
            source=MoneySource.PROVIDER,
            reference=PAYMENT,
            at_ms=TIMESTAMP_MS,
            day="",
            arrived_minor=0,
        ),
    ),
    buyers=(Buyer(ORDER, "reg_" + "0c" * 16, holder=1),),
)
BODIES: dict[str, Command] = {
    "create_event": commands.CreateEvent(SPEC, "key_" + "0b" * 16),
    "change_event": commands.ChangeEvent(replace(SPEC, waitlist=None, holds=None), if_version=3),
    "open_event": commands.OpenEvent(),
    "close_event": commands.CloseEvent(),
    "cancel_event": commands.CancelEvent(),
    "end_event": commands.EndEvent(),
    "register": commands.Register(
        ANN, ENCRYPTED_PAYLOAD, ("std", "dinner"), form_version=2, access_code="c0" * 16, source=Source.PUBLIC
    ),
    "confirm_hold": commands.ConfirmHold(REGISTRATION, "invoice 17/2027"),
    "extend_hold": commands.ExtendHold(REGISTRATION, ttl_s=600),
    "release_hold": commands.ReleaseHold(REGISTRATION),
    "expire_hold": commands.ExpireHold(REGISTRATION, hold_number=2),
    "cancel": commands.Cancel(REGISTRATION, ticket_number=7),
    "move": commands.Move(REGISTRATION, ticket_number=7, ticket_type="dinner"),
    "transfer": commands.Transfer(REGISTRATION, BOB, ENCRYPTED_PAYLOAD, ticket_number=7),
    "change_answers": commands.ChangeAnswers(REGISTRATION, ANN, ENCRYPTED_PAYLOAD, form_version=2),
    "check_in": commands.CheckIn(
        ticket_number=7, holder=2, scan_id="scan-1", scanned_at_ms=TIMESTAMP_MS, undo=False
    ),
    "erase_person": commands.ErasePerson(ANN),
    "continue_promotions": commands.ContinuePromotions(),
    "adopt_rules": commands.AdoptRules(1),
    "remind": commands.Remind(),
    "remove_attendee": commands.RemoveAttendee(REGISTRATION, ANN, ENCRYPTED_PAYLOAD),
    "attribute_key": commands.AttributeKey(BOB, "key_" + "0c" * 16, REGISTRATION),
    "choose_addon": commands.ChooseAddOn(REGISTRATION, ticket_number=7, ticket_type="workshop"),
    "record_payment": commands.RecordPayment(
        REGISTRATION, ANN, amount_minor=12_000, reference="RF18 5390 0754 7034"
    ),
    "correct_time": commands.CorrectTime(TIMESTAMP_MS + 17),
    "correct_hold": commands.CorrectHold(REGISTRATION, hold_number=2, ahead_ms=86_400_000),
    "question_payment": commands.QuestionPayment(REGISTRATION, "pay_" + "0d" * 16),
    "open_payment": commands.OpenPayment(REGISTRATION, "pay_" + "0e" * 16),
    "close_payment": commands.ClosePayment(REGISTRATION, "pay_" + "0e" * 16),
    "approve": commands.Approve(REGISTRATION),
    "decline": commands.Decline(REGISTRATION, ANN, ENCRYPTED_PAYLOAD),
    "verify_entry": commands.VerifyEntry(REGISTRATION, ANN, "3b" * 16),
    "close_draw": commands.CloseDraw(),
    "fix_round": commands.FixRound(35_732_211),
    "end_ticket": commands.EndTicket(REGISTRATION, ticket_number=1, from_day="day-2"),
    "change_spots": commands.ChangeSeats(REGISTRATION, ticket_numbers=(1,), seats=("Stalls/C/1",)),
    "confirm_publication": commands.ConfirmPublication(),
    "give_up_beacon": commands.GiveUpBeacon(),
    "reveal_draw": commands.RevealDraw("5e" * 32, "51" * 48),
    "add_ticket": commands.AddTicket(REGISTRATION, "dinner"),
    "delete_event": commands.DeleteEvent(),
    "return_money": commands.ReturnMoney(REGISTRATION),
    "issue_invoice": commands.IssueInvoice(REGISTRATION, "HC27-", "en", ENCRYPTED_PAYLOAD),
    "end_practice": commands.EndTestMode(REGISTRATION),
    "use_card": commands.UsePass(REGISTRATION, "vis_" + "0f" * 16, EVENT, starts_ms=1_800_000_000_000),
    "return_visit": commands.ReturnVisit(REGISTRATION, "vis_" + "0f" * 16),
    "correct_card": commands.CorrectPass(REGISTRATION, more=2),
    "withdraw": commands.Withdraw(REGISTRATION),
    "reverse_payment": commands.ReversePayment(
        REGISTRATION, ANN, amount_minor=12_000, source=MoneySource.AT_DOOR
    ),
    "record_refund": commands.RecordRefund(
        REGISTRATION, ANN, amount_minor=12_000, source=MoneySource.BY_HAND, day="2027-01-14"
    ),
    "begin_refund": commands.BeginRefund(
        REGISTRATION,
        ANN,
        f"{PAYMENT}-1",
        amount_minor=12_000,
        source=MoneySource.PROVIDER,
        reference=PAYMENT,
        payments=(PAYMENT,),
    ),
    "end_refund": commands.EndRefund(
        REGISTRATION,
        ANN,
        f"{PAYMENT}-1",
        RefundStatus.SENT,
        amount_minor=12_000,
        source=MoneySource.PROVIDER,
        reference=PAYMENT,
    ),
    "record_dispute": commands.RecordDispute(
        REGISTRATION, "pay_1", withdrawn_minor=2500, offset_minor=2000, is_lost=True
    ),
    "settle_account": commands.SettleAccount(REGISTRATION),
    "leave_occurrence": commands.LeaveOccurrence(REGISTRATION, ANN, "reg_" + "0c" * 16, (7,)),
    "join_occurrence": commands.JoinOccurrence(REGISTRATION, ANN, (7,), HANDOVER, confirm=True),
    "mark_restored": commands.MarkRestored(TIMESTAMP_MS, skip_tickets=10_000),
    "restore_vat": commands.RestoreVat(VatHistory(kept=SPEC.ticket_types[:1], changed_ms=1), if_version=3),
    "follow_event": commands.FollowEvent(REGISTRATION, event_version=3),
    "move_day": commands.MoveDay("day-2", "2027-05-09T10:00", "2027-05-09T12:00"),
    "cancel_day": commands.CancelDay("day-2", refund=True),
    "refund_day": commands.RefundDay(REGISTRATION, "day-2"),
}
BY_REGISTRANT = {
    "register",
    "cancel",
    "move",
    "transfer",
    "change_answers",
    "confirm_hold",
    "release_hold",
    "open_payment",
    "withdraw",
}
BY_SYSTEM = {
    *("end_event", "expire_hold", "continue_promotions", "adopt_rules", "remind"),
    *("remove_attendee", "attribute_key", "correct_time", "correct_hold", "close_payment"),
    *("end_practice", "use_card", "return_visit", "mark_restored", "refund_day"),
    *("begin_refund", "end_refund", "settle_account", "leave_occurrence", "join_occurrence"),
}
WITHOUT_EVENT = {"create_event", "adopt_rules", "correct_time"}


def envelope(kind: str) -> Envelope:
    """Return the example of a kind of command."""
    actor = Actor.ORGANIZER
    if kind in BY_REGISTRANT:
        actor = Actor.REGISTRANT
    if kind in BY_SYSTEM:
        actor = Actor.SYSTEM
    return Envelope(
        id=COMMAND,
        organizer=ORGANIZER,
        event="" if kind in WITHOUT_EVENT else EVENT,
        body=BODIES[kind],
        actor=actor,
        stamp_ms=TIMESTAMP_MS,
        fingerprint="" if actor is Actor.SYSTEM else "f0" * 16,
        holder=1 if actor is Actor.REGISTRANT and kind != "register" else None,
    )


ENVELOPES = {kind: envelope(kind) for kind in KINDS}

TICKETS = (
    Ticket(number=7, ticket_type="std", price_minor=12_000, currency="CHF"),
    Ticket(number=8, ticket_type="dinner", price_minor=19_500, currency="CHF"),
)
STATUSES = {
    FactKind.REGISTRATION_HELD: RegistrationStatus.HELD,
    FactKind.REGISTRATION_HOLD_EXTENDED: RegistrationStatus.HELD,
    FactKind.REGISTRATION_WAITLISTED: RegistrationStatus.WAITLISTED,
    FactKind.REGISTRATION_APPLIED: RegistrationStatus.APPLIED,
    FactKind.REGISTRATION_DECLINED: RegistrationStatus.DECLINED,
    FactKind.REGISTRATION_UNVERIFIED: RegistrationStatus.UNVERIFIED,
    FactKind.REGISTRATION_ENTERED: RegistrationStatus.ENTERED,
    FactKind.REGISTRATION_REFUSED: RegistrationStatus.REFUSED,
    FactKind.REGISTRATION_CANCELLED: RegistrationStatus.CANCELLED,
    FactKind.REGISTRATION_RELEASED: RegistrationStatus.CANCELLED,
    FactKind.REGISTRATION_EXPIRED: RegistrationStatus.EXPIRED,
    FactKind.REGISTRATION_DELETED: RegistrationStatus.DELETED,
}
ADDONS = {
    FactKind.ADDON_CHOSEN: AddOnStatus.WAITING,
    FactKind.ADDON_PROMOTED: AddOnStatus.HELD,
    FactKind.REGISTRATION_PAYMENT_RECORDED: AddOnStatus.GIVEN,
}
EVENT_STATUSES = {
    FactKind.EVENT_OPENED: EventStatus.OPEN,
    FactKind.EVENT_CHANGED: EventStatus.OPEN,
    FactKind.EVENT_CLOSED: EventStatus.CLOSED,
    FactKind.EVENT_CANCELLED: EventStatus.CANCELLED,
    FactKind.EVENT_ENDED: EventStatus.ENDED,
    FactKind.EVENT_REMINDED: EventStatus.OPEN,
    FactKind.EVENT_DAY_MOVED: EventStatus.OPEN,
    FactKind.EVENT_DAY_CANCELLED: EventStatus.OPEN,
    FactKind.EVENT_DELETED: EventStatus.DELETED,
}
ENTRIES = {
    FactKind.REGISTRATION_UNVERIFIED: Entry("", (1 << 48) | 1042),
    FactKind.REGISTRATION_ENTERED: Entry("3b" * 16, (1 << 48) | 1050, listed=True),
}
_CLOSED = DrawProgress(TIMESTAMP_MS, entries=2, list_hash="11" * 32, round=35_732_222)
_REVEALED = replace(_CLOSED, secret="5e" * 32, signature="51" * 48, revealed_ms=TIMESTAMP_MS)
_FIXED = replace(
    _CLOSED,
    pools=(DrawnPool("main", seats=9, outside=1),),
    latest_round=35_732_211,
    round_fixed_ms=TIMESTAMP_MS,
)
DRAWS = {
    FactKind.DRAW_ROUND_FIXED: _FIXED,
    FactKind.DRAW_PUBLISHED: replace(_FIXED, published_ms=TIMESTAMP_MS),
    FactKind.DRAW_CLOSED: _CLOSED,
    FactKind.DRAW_BEACON_GIVEN_UP: replace(_CLOSED, given_up_ms=TIMESTAMP_MS),
    FactKind.DRAW_REVEALED: _REVEALED,
    FactKind.DRAW_FINISHED: replace(_REVEALED, finished_ms=TIMESTAMP_MS, last_seated_place=1),
}


def registration(kind: FactKind) -> Registration:
    """Return a registration as it stands after a fact of this kind."""
    status = STATUSES.get(kind, RegistrationStatus.CONFIRMED)
    held = status is RegistrationStatus.HELD
    tickets = () if status is RegistrationStatus.REFUSED else TICKETS
    if kind is FactKind.REGISTRATION_TICKET_CANCELLED:
        tickets = (replace(TICKETS[0], active=False), TICKETS[1])
    if kind is FactKind.TICKET_CHECKED_IN:
        tickets = (replace(TICKETS[0], checked_in_ms=TIMESTAMP_MS), TICKETS[1])
    if kind is FactKind.REGISTRATION_TRANSFERRED:
        tickets = (replace(TICKETS[0], holder=2, payload=ENCRYPTED_PAYLOAD), TICKETS[1])
    if kind in ADDONS:
        tickets = (
            *TICKETS,
            Ticket(
                number=9,
                ticket_type="workshop",
                price_minor=5_000,
                currency="CHF",
                addon=AddOn(ticket=7, arrival=(1 << 48) | 1042, status=ADDONS[kind]),
            ),
        )
    return Registration(
        id=REGISTRATION,
        event=EVENT,
        arrival=(1 << 48) | 1042,
        status=status,
        person=ANN,
        payload=ENCRYPTED_PAYLOAD,
        items=tickets,
        decided_ms=TIMESTAMP_MS,
        changed_ms=TIMESTAMP_MS,
        version=1 if held else 2,
        access_code="c0" * 16,
        hold_number=1,
        hold_deadline_ms=TIMESTAMP_MS + 900_000 if held else None,
        external_ref="invoice 17/2027" if kind is FactKind.REGISTRATION_CONFIRMED else None,
        payment=Payment(PaymentMethod.TRANSFER, paid_minor=36_500)
        if kind is FactKind.REGISTRATION_PAYMENT_RECORDED
        else UNSET,
        entry=ENTRIES.get(kind, UNSET),
    )


def event_after(kind: FactKind) -> Event:
    """Return an event as it stands after a fact of this kind."""
    status = EVENT_STATUSES.get(kind, EventStatus.DRAFT)
    version = 1 if kind is FactKind.EVENT_CREATED else 4
    reminded = kind is FactKind.EVENT_REMINDED
    spec = replace(SPEC, reminders=(168, 24)) if reminded else SPEC
    first = Day("day-1", SPEC.starts_local, SPEC.ends_local)
    second = ("day-2", "2037-05-09T10:00", "2037-05-09T12:00")
    if kind is FactKind.EVENT_DAY_MOVED:
        spec = spec.with_days([first, Day(*second, moved_from="2037-05-08T10:00")])
    if kind is FactKind.EVENT_DAY_CANCELLED:
        spec = spec.with_days([first, Day(*second, cancelled=True, refund=DayRefund(TIMESTAMP_MS))])
    return Event(
        EVENT,
        ORGANIZER,
        spec,
        "key_" + "0b" * 16,
        TIMESTAMP_MS,
        TIMESTAMP_MS,
        status,
        version,
        TIMESTAMP_MS if reminded else None,
    )


def fact(kind: FactKind) -> Fact:
    """Return the example of a kind of fact."""
    extras: dict[FactKind, dict[str, Any]] = {
        FactKind.EVENT_CHANGED: {"reason": "starts_local,venue"},
        FactKind.REGISTRATION_REFUSED: {"reason": Refusal.WAITLIST_FULL},
        FactKind.REGISTRATION_PROMOTED: {
            "skipped": (Skipped("reg_" + "0c" * 16, "dinner", needs=2, free=1),)
        },
        FactKind.REGISTRATION_TICKET_CANCELLED: {"ticket_number": 7},
        FactKind.REGISTRATION_MOVED: {"ticket_number": 8},
        FactKind.ADDON_CHOSEN: {"ticket_number": 9},
        FactKind.ADDON_PROMOTED: {"ticket_number": 9},
        FactKind.REGISTRATION_TRANSFERRED: {
            "ticket_number": 7,
            "person": BOB,
            "previous": registration(FactKind.REGISTRATION_CONFIRMED),
        },
        FactKind.TICKET_CHECKED_IN: {"ticket_number": 7, "scan_id": "scan-1"},
        FactKind.TICKET_CHECK_IN_UNDONE: {"ticket_number": 7, "scan_id": "scan-2"},
        FactKind.PERSON_ERASED: {"person": ANN},
        FactKind.RULES_ADOPTED: {"rules_version": 1},
        FactKind.EVENT_DAY_MOVED: {"reason": "day-2"},
        FactKind.EVENT_DAY_CANCELLED: {"reason": "day-2"},
        FactKind.EVENT_RESTORED: {"ticket_number": 10_008, "restored_ms": TIMESTAMP_MS},
    }
    extra = extras.get(kind, {})
    if kind is FactKind.RULES_ADOPTED:
        return Fact(kind, "", ORGANIZER, **extra)
    if kind in (FactKind.PERSON_ERASED, FactKind.EVENT_RESTORED):
        return Fact(kind, EVENT, ORGANIZER, **extra)
    if kind in DRAWS:
        opened = event_after(FactKind.EVENT_OPENED)
        drawn = replace(
            opened, spec=replace(SPEC, draw=Draw(TIMESTAMP_MS, commitment="c0" * 32)), draw=DRAWS[kind]
        )
        return Fact(kind, EVENT, ORGANIZER, event_after=drawn)
    if kind.startswith("event."):
        return Fact(kind, EVENT, ORGANIZER, event_after=event_after(kind), **extra)
    return Fact(kind, EVENT, ORGANIZER, registration=registration(kind), **extra)


FACTS = {
    kind: NumberedFact(
        partition=3,
        seq=2_147_483_700,
        offset=2_147_483_648,
        command=COMMAND,
        log_time_ms=TIMESTAMP_MS,
        trace=TRACE,
        fact=fact(kind),
    )
    for kind in FactKind
}
