"""A fully populated example of each kind of command and fact, for the golden files of the wire format."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from msgspec import UNSET

from veltrix.domain import commands as ask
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

MS = 1_800_000_000_123
ORGANIZER = "org_acme"
COMMAND = "cmd_00112233445566778899aabbccddeeff"
EVENT = "evt_01a3185c50000003fd9b4a6b28a68dee"
REGISTRATION = "reg_01a3185c507b0003d9339139e17a7ddf"
ANN = "a1" * 16
BOB = "b0" * 16
BOX = EncryptedPayload("key_" + "0a" * 16, COMMAND, 2, bytes(range(250, 256)) * 4)
TRACE = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"

SPEC = EventSpec(
    slug="autumn-2027",
    title=Text("de", {"de": "Herbsttagung", "en": "Autumn meeting"}),
    time_zone="Europe/Zurich",
    starts_local="2027-10-01T09:00",
    ends_local="2027-10-02T17:30",
    pools=(PoolSpec("main", 300), PoolSpec("dinner", 40)),
    categories=(
        TicketType("std", Text("en", {"en": "Standard"}), ("main",), 12_000, "CHF"),
        TicketType(
            "dinner",
            Text("en", {"en": "With dinner"}),
            ("main", "dinner"),
            19_500,
            "CHF",
            Window(MS, MS + 86_400_000),
        ),
    ),
    description=Text("en", {"en": "Two days “by the lake”\n…"}),
    venue=Text("en", {"en": "Kursaal, Zürich"}),
    windows=(Window(MS, None),),
    seats_per_registration=4,
    seats_per_person=6,
    one_per_email=True,
    waitlist=Waitlist(50, WaitlistMode.SKIP, True),
    holds=Holds(900, False),
    form=Form(
        2,
        1,
        (
            Question("company", Text("en", {"en": "Company"}), required=True),
            Question(
                "meal",
                Text("en", {"en": "Meal"}),
                QuestionKind.CHOICE,
                QuestionScope.SEAT,
                False,
                {"any": Text("en", {"en": "Anything"}), "veg": Text("en", {"en": "Vegetarian"})},
            ),
        ),
    ),
    access_codes=(AccessCode("c0" * 16, "Members", 20, ("std",)), AccessCode("c1" * 16)),
)

ORDER, PAYMENT = "ord_" + "0d" * 16, "pay_" + "0e" * 16
HANDOVER = Handover(
    REGISTRATION,
    (12_000,),
    (TicketCharge(1, ORDER, Pot.PRICE, 12_000, "std", ((810, 1),)),),
    (Funds(PAYMENT, Pot.PRICE, 1, ORDER, "", 12_000),),
    (ReceivedPayment(PAYMENT, ORDER, MoneySource.PROVIDER, PAYMENT, MS, "", 0),),
    (Buyer(ORDER, "reg_" + "0c" * 16, 1),),
)
BODIES: dict[str, Command] = {
    "create_event": ask.CreateEvent(SPEC, "key_" + "0b" * 16),
    "change_event": ask.ChangeEvent(replace(SPEC, waitlist=None, holds=None), 3),
    "open_event": ask.OpenEvent(),
    "close_event": ask.CloseEvent(),
    "cancel_event": ask.CancelEvent(),
    "end_event": ask.EndEvent(),
    "register": ask.Register(ANN, BOX, ("std", "dinner"), 2, "c0" * 16, Source.PUBLIC),
    "confirm_hold": ask.ConfirmHold(REGISTRATION, "invoice 17/2027"),
    "extend_hold": ask.ExtendHold(REGISTRATION, 600),
    "release_hold": ask.ReleaseHold(REGISTRATION),
    "expire_hold": ask.ExpireHold(REGISTRATION, 2),
    "cancel": ask.Cancel(REGISTRATION, 7),
    "move": ask.Move(REGISTRATION, 7, "dinner"),
    "transfer": ask.Transfer(REGISTRATION, BOB, BOX, 7),
    "change_answers": ask.ChangeAnswers(REGISTRATION, ANN, BOX, 2),
    "check_in": ask.CheckIn(7, 2, "scan-1", MS, False),
    "erase_person": ask.ErasePerson(ANN),
    "continue_promotions": ask.ContinuePromotions(),
    "adopt_rules": ask.AdoptRules(1),
    "remind": ask.Remind(),
    "remove_attendee": ask.RemoveAttendee(REGISTRATION, ANN, BOX),
    "attribute_key": ask.AttributeKey(BOB, "key_" + "0c" * 16, REGISTRATION),
    "choose_addon": ask.ChooseAddOn(REGISTRATION, 7, "workshop"),
    "record_payment": ask.RecordPayment(REGISTRATION, ANN, 12_000, "RF18 5390 0754 7034"),
    "correct_time": ask.CorrectTime(MS + 17),
    "correct_hold": ask.CorrectHold(REGISTRATION, 2, 86_400_000),
    "question_payment": ask.QuestionPayment(REGISTRATION, "pay_" + "0d" * 16),
    "open_payment": ask.OpenPayment(REGISTRATION, "pay_" + "0e" * 16),
    "close_payment": ask.ClosePayment(REGISTRATION, "pay_" + "0e" * 16),
    "approve": ask.Approve(REGISTRATION),
    "decline": ask.Decline(REGISTRATION, ANN, BOX),
    "verify_entry": ask.VerifyEntry(REGISTRATION, ANN, "3b" * 16),
    "close_draw": ask.CloseDraw(),
    "fix_round": ask.FixRound(35_732_211),
    "change_spots": ask.ChangeSeats(REGISTRATION, (1,), ("Stalls/C/1",)),
    "confirm_publication": ask.ConfirmPublication(),
    "give_up_beacon": ask.GiveUpBeacon(),
    "reveal_draw": ask.RevealDraw("5e" * 32, "51" * 48),
    "add_ticket": ask.AddTicket(REGISTRATION, "dinner"),
    "delete_event": ask.DeleteEvent(),
    "return_money": ask.ReturnMoney(REGISTRATION),
    "issue_invoice": ask.IssueInvoice(REGISTRATION, "HC27-", "en", BOX),
    "end_practice": ask.EndTestMode(REGISTRATION),
    "use_card": ask.UsePass(REGISTRATION, "vis_" + "0f" * 16, EVENT, 1_800_000_000_000),
    "return_visit": ask.ReturnVisit(REGISTRATION, "vis_" + "0f" * 16),
    "correct_card": ask.CorrectPass(REGISTRATION, 2),
    "withdraw": ask.Withdraw(REGISTRATION),
    "reverse_payment": ask.ReversePayment(REGISTRATION, ANN, 12_000, MoneySource.AT_DOOR),
    "record_refund": ask.RecordRefund(REGISTRATION, ANN, 12_000, MoneySource.BY_HAND, day="2027-01-14"),
    "begin_refund": ask.BeginRefund(
        REGISTRATION, ANN, f"{PAYMENT}-1", 12_000, MoneySource.PROVIDER, PAYMENT, (PAYMENT,)
    ),
    "end_refund": ask.EndRefund(
        REGISTRATION, ANN, f"{PAYMENT}-1", RefundStatus.SENT, 12_000, MoneySource.PROVIDER, PAYMENT
    ),
    "record_dispute": ask.RecordDispute(REGISTRATION, "pay_1", 2500, 2000, is_lost=True),
    "settle_account": ask.SettleAccount(REGISTRATION),
    "leave_occurrence": ask.LeaveOccurrence(REGISTRATION, ANN, "reg_" + "0c" * 16, (7,)),
    "join_occurrence": ask.JoinOccurrence(REGISTRATION, ANN, (7,), HANDOVER, confirm=True),
    "mark_restored": ask.MarkRestored(MS, 10_000),
    "follow_event": ask.FollowEvent(REGISTRATION, 3),
    "move_day": ask.MoveDay("day-2", "2027-05-09T10:00", "2027-05-09T12:00"),
    "cancel_day": ask.CancelDay("day-2", refund=True),
    "refund_day": ask.RefundDay(REGISTRATION, "day-2"),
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
        stamp_ms=MS,
        fingerprint="" if actor is Actor.SYSTEM else "f0" * 16,
        holder=1 if actor is Actor.REGISTRANT and kind != "register" else None,
    )


ENVELOPES = {kind: envelope(kind) for kind in KINDS}

SEATS = (Ticket(7, "std", 12_000, "CHF"), Ticket(8, "dinner", 19_500, "CHF"))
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
_CLOSED = DrawProgress(MS, 2, "11" * 32, round=35_732_222)
_REVEALED = replace(_CLOSED, secret="5e" * 32, signature="51" * 48, revealed_ms=MS)
_FIXED = replace(_CLOSED, pools=(DrawnPool("main", 9, 1),), latest_round=35_732_211, round_fixed_ms=MS)
DRAWS = {
    FactKind.DRAW_ROUND_FIXED: _FIXED,
    FactKind.DRAW_PUBLISHED: replace(_FIXED, published_ms=MS),
    FactKind.DRAW_CLOSED: _CLOSED,
    FactKind.DRAW_BEACON_GIVEN_UP: replace(_CLOSED, given_up_ms=MS),
    FactKind.DRAW_REVEALED: _REVEALED,
    FactKind.DRAW_FINISHED: replace(_REVEALED, finished_ms=MS, last_seated_place=1),
}


def registration(kind: FactKind) -> Registration:
    """Return a registration as it stands after a fact of this kind."""
    status = STATUSES.get(kind, RegistrationStatus.CONFIRMED)
    held = status is RegistrationStatus.HELD
    tickets = () if status is RegistrationStatus.REFUSED else SEATS
    if kind is FactKind.REGISTRATION_SEAT_CANCELLED:
        tickets = (replace(SEATS[0], active=False), SEATS[1])
    if kind is FactKind.SEAT_CHECKED_IN:
        tickets = (replace(SEATS[0], checked_in_ms=MS), SEATS[1])
    if kind is FactKind.REGISTRATION_TRANSFERRED:
        tickets = (replace(SEATS[0], holder=2, box=BOX), SEATS[1])
    if kind in ADDONS:
        tickets = (
            *SEATS,
            Ticket(9, "workshop", 5_000, "CHF", addon=AddOn(7, (1 << 48) | 1042, ADDONS[kind])),
        )
    return Registration(
        id=REGISTRATION,
        event=EVENT,
        arrival=(1 << 48) | 1042,
        status=status,
        person=ANN,
        box=BOX,
        seats=tickets,
        decided_ms=MS,
        changed_ms=MS,
        version=1 if held else 2,
        access_code="c0" * 16,
        hold_number=1,
        hold_deadline_ms=MS + 900_000 if held else None,
        external_ref="invoice 17/2027" if kind is FactKind.REGISTRATION_CONFIRMED else None,
        payment=Payment(PaymentMethod.TRANSFER, 36_500)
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
    first, second = (
        Day("day-1", SPEC.starts_local, SPEC.ends_local),
        ("day-2", "2037-05-09T10:00", "2037-05-09T12:00"),
    )
    if kind is FactKind.EVENT_DAY_MOVED:
        spec = spec.with_days([first, Day(*second, moved_from="2037-05-08T10:00")])
    if kind is FactKind.EVENT_DAY_CANCELLED:
        spec = spec.with_days([first, Day(*second, cancelled=True, refund=DayRefund(MS))])
    return Event(
        EVENT, ORGANIZER, spec, "key_" + "0b" * 16, MS, MS, status, version, MS if reminded else None
    )


def fact(kind: FactKind) -> Fact:
    """Return the example of a kind of fact."""
    extras: dict[FactKind, dict[str, Any]] = {
        FactKind.EVENT_CHANGED: {"reason": "starts_local,venue"},
        FactKind.REGISTRATION_REFUSED: {"reason": Refusal.WAITLIST_FULL},
        FactKind.REGISTRATION_PROMOTED: {"skipped": (Skipped("reg_" + "0c" * 16, "dinner", 2, 1),)},
        FactKind.REGISTRATION_SEAT_CANCELLED: {"seat": 7},
        FactKind.REGISTRATION_MOVED: {"seat": 8},
        FactKind.ADDON_CHOSEN: {"seat": 9},
        FactKind.ADDON_PROMOTED: {"seat": 9},
        FactKind.REGISTRATION_TRANSFERRED: {
            "seat": 7,
            "person": BOB,
            "previous": registration(FactKind.REGISTRATION_CONFIRMED),
        },
        FactKind.SEAT_CHECKED_IN: {"seat": 7, "scan_id": "scan-1"},
        FactKind.SEAT_CHECK_IN_UNDONE: {"seat": 7, "scan_id": "scan-2"},
        FactKind.PERSON_ERASED: {"person": ANN},
        FactKind.RULES_ADOPTED: {"rules_version": 1},
        FactKind.EVENT_DAY_MOVED: {"reason": "day-2"},
        FactKind.EVENT_DAY_CANCELLED: {"reason": "day-2"},
        FactKind.EVENT_RESTORED: {"seat": 10_008, "restored_ms": MS},
    }
    extra = extras.get(kind, {})
    if kind is FactKind.RULES_ADOPTED:
        return Fact(kind, "", ORGANIZER, **extra)
    if kind in (FactKind.PERSON_ERASED, FactKind.EVENT_RESTORED):
        return Fact(kind, EVENT, ORGANIZER, **extra)
    if kind in DRAWS:
        opened = event_after(FactKind.EVENT_OPENED)
        drawn = replace(opened, spec=replace(SPEC, draw=Draw(MS, commitment="c0" * 32)), draw=DRAWS[kind])
        return Fact(kind, EVENT, ORGANIZER, event_after=drawn)
    if kind.startswith("event."):
        return Fact(kind, EVENT, ORGANIZER, event_after=event_after(kind), **extra)
    return Fact(kind, EVENT, ORGANIZER, registration=registration(kind), **extra)


FACTS = {
    kind: NumberedFact(3, 2_147_483_700, 2_147_483_648, COMMAND, MS, TRACE, fact(kind)) for kind in FactKind
}
