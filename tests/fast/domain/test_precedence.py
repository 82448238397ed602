"""Tests that when several refusal reasons apply, the first in the `Refusal` enum is reported.

Each case function sets up a state in which the given reasons apply, sends one command and returns the
judgement. `REASONS_BY_CASE` lists the reasons that each case can produce.

`R` is the `Refusal` enum, and a judgement is the result of deciding a command in an in-memory `Partition`. In
stored names, a seat is a ticket, a category a ticket type, a spot a reserved seat, a card a pass, and
practice is test mode. Holder version 7 stands for an outdated link or ticket code; the valid one is 1.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from itertools import combinations, pairwise
from typing import Any

import pytest
from msgspec import UNSET

from tests.support.domain.partition import (
    Partition,
    dummy_payload,
    event_spec,
    make_ticket_type,
    text,
    with_capacity,
)
from tests.support.domain.random_commands import UNTIL_EVENT_END_S
from tests.support.draws import PartitionDraw
from veltrix.domain import commands
from veltrix.domain.accounts.account import MoneySource
from veltrix.domain.commands import Actor
from veltrix.domain.decider import Judgement
from veltrix.domain.events.event import (
    AccessCode,
    BankTransfer,
    CheckInList,
    Day,
    EventSpec,
    Form,
    Holds,
    MembershipTerms,
    OnlinePayment,
    PassTerms,
    PaymentTerms,
    UnpaidLimit,
    Waitlist,
    Window,
)
from veltrix.domain.events.programme import ProgrammeItem, SlotRow
from veltrix.domain.orders.registration import Origin, PaymentMethod
from veltrix.domain.outcomes import Refusal as R  # noqa: N817 - the tables below read better
from veltrix.domain.values import replace

PRECEDENCE = list(R)
PAST_SALE_WINDOW = Window(opens_ms=None, closes_ms=1)


Reasons = frozenset[R]
"""The refusal reasons that a case must make true."""

Case = Callable[[Reasons], Judgement]

SPEC = event_spec(
    capacity=5,
    ticket_types=(
        make_ticket_type("std"),
        make_ticket_type("late", window=PAST_SALE_WINDOW),
        make_ticket_type("other", "main", "side"),
        make_ticket_type("dinner", "side", addon_to=("std",)),
    ),
    pools=(*event_spec(5).pools, *(replace(pool, key="side") for pool in event_spec(5).pools)),
    form=Form(version=2, min_version=2),
)


def set_event_status(partition: Partition, event: str, reasons: Reasons) -> None:
    """Cancel or end the event if the reasons require it."""
    if R.EVENT_CANCELLED in reasons:
        partition.submit(commands.CancelEvent(), event)
    if R.EVENT_ENDED in reasons:
        partition.advance_time(UNTIL_EVENT_END_S)
        partition.submit(commands.EndEvent(), event)


def sender_for(reasons: Reasons) -> dict[str, Any]:
    """Return envelope overrides that send as another organizer if the event must be unknown."""
    return {"organizer": "org_2"} if R.UNKNOWN_EVENT in reasons else {}


def create_event(reasons: Reasons) -> Judgement:
    partition = Partition()
    if R.SLUG_TAKEN in reasons:
        partition.create(event_spec())
    spec = event_spec(pools=()) if R.INVALID_CHANGE in reasons else event_spec()
    return partition.submit(commands.CreateEvent(spec, "key_hash"))


def change_event(reasons: Reasons) -> Judgement:
    partition = Partition()
    event = partition.create(SPEC)
    set_event_status(partition, event, reasons)
    spec = replace(SPEC, slug="other") if R.INVALID_CHANGE in reasons else replace(SPEC, one_per_email=True)
    version = partition.event(event).version - (R.VERSION_CONFLICT in reasons)
    return partition.submit(commands.ChangeEvent(spec, version), event, **sender_for(reasons))


def close_event(reasons: Reasons) -> Judgement:
    partition = Partition()
    event = partition.create(SPEC, opened=R.NOT_OPEN not in reasons)
    set_event_status(partition, event, reasons)
    return partition.submit(commands.CloseEvent(), event, **sender_for(reasons))


def cancel_day(reasons: Reasons) -> Judgement:
    partition = Partition()
    spec = SPEC.with_days(
        Day(f"day-{day}", f"2031-05-0{day}T10:00", f"2031-05-0{day}T12:00") for day in (1, 2)
    )
    event = partition.create(spec)
    if R.EVENT_POSTPONED in reasons:
        postponed = replace(spec, postponed_ms=partition.now_ms)
        partition.submit(commands.ChangeEvent(postponed, partition.event(event).version), event)
    day = "unknown" if R.INVALID_CHANGE in reasons else "day-2"
    return partition.submit(commands.CancelDay(day, refund=False), event)


def end_event(reasons: Reasons) -> Judgement:
    partition = Partition()
    event = partition.create(SPEC, opened=R.NOT_OPEN not in reasons)
    set_event_status(partition, event, reasons)
    if R.NOT_ENDED_YET not in reasons:
        partition.advance_time(UNTIL_EVENT_END_S)
    return partition.submit(commands.EndEvent(), event, **sender_for(reasons))


def _party(reasons: Reasons) -> tuple[str, ...]:
    """Return the ticket types to order, including an invalid one for each reason that needs it."""
    party = ["std", "std"]
    if R.TICKET_TYPE_NOT_ON_SALE in reasons:
        party.insert(0, "late")
    if R.UNKNOWN_TICKET_TYPE in reasons:
        party.append("none")
    if R.ADDON_NOT_ALLOWED in reasons:
        party.append("dinner")
    return tuple(party)


def _register_spec(reasons: Reasons, now_ms: int) -> EventSpec:
    """Return an event specification that triggers the reasons that depend on event settings."""
    spec = replace(
        SPEC,
        tickets_per_registration=len(_party(reasons)) - 1 if R.PARTY_TOO_LARGE in reasons else 10,
        one_per_email=R.ALREADY_REGISTERED in reasons,
        invited_only=R.NOT_INVITED in reasons,
        tickets_per_person=1 if R.TICKETS_PER_PERSON in reasons else None,
    )
    if R.SLOT_NOT_OFFERED in reasons:
        entry = ProgrammeItem(
            "10:00",
            spec.title,
            slots=SlotRow("entry", minutes=20, count=2, capacity=9, ticket_types=("std",)),
        )
        spec = replace(spec, programme=(entry,))
    if R.WINDOW_NOT_OPEN_YET in reasons:
        spec = replace(spec, windows=(Window(opens_ms=None, closes_ms=5), Window(now_ms + 1)))
    if R.WINDOW_OVER in reasons:
        spec = replace(
            spec, windows=(Window(opens_ms=None, closes_ms=5), Window(opens_ms=5, closes_ms=now_ms))
        )
    codes = (
        AccessCode("good"),
        AccessCode("used", uses=1),
        AccessCode("side", uses=1, ticket_types=("other",)),
    )
    if reasons & {R.ACCESS_CODE_REQUIRED, R.ACCESS_CODE_INVALID, R.ACCESS_CODE_USED_UP}:
        spec = replace(spec, access_codes=codes)
    if R.WAITLIST_FULL in reasons:
        spec = replace(spec, waitlist=Waitlist(1))
    if R.FULL in reasons:
        spec = with_capacity(spec, main=0)
    return spec


def register_unpaid(reasons: Reasons) -> Judgement:
    """Order a second unpaid ticket for an event that limits unpaid tickets."""
    partition = Partition()
    spec = replace(
        with_capacity(SPEC, main=1 if R.WAITLIST_FULL in reasons else 5),
        ticket_types=(make_ticket_type("std", price_minor=100),),
        tickets_per_registration=1,
        waitlist=Waitlist(1),
        holds=None,
        payment=PaymentTerms(at_door=True),
        unpaid_limit=UnpaidLimit(1, 1),
    )
    event = partition.create(spec)
    order = {"form_version": 2, "payment": PaymentMethod.AT_DOOR}
    partition.registered(event, origin=Origin("network", "mailbox"), **order)
    partition.registered(event, **order)
    network = "network" if R.NETWORK_UNPAID in reasons else "other network"
    mailbox = "mailbox" if R.MAILBOX_UNPAID in reasons else "other mailbox"
    return partition.register(event, origin=Origin(network, mailbox), **order)


def register(reasons: Reasons) -> Judgement:
    partition = Partition()
    event = partition.create(replace(SPEC, waitlist=Waitlist(1)))
    used_code = "side" if R.ACCESS_CODE_INVALID in reasons else "used"
    invitation = commands.Invited(7, companions=9) if R.INVITATION_USED in reasons else UNSET
    partition.register(
        event, "std", person="first", form_version=2, access_code=used_code, invitation=invitation
    )
    if R.ALREADY_REGISTERED in reasons:
        partition.register(event, "std", person="we", form_version=2)
    if R.WAITLIST_FULL in reasons:
        for _ in range(5):
            partition.register(event, "std", form_version=2)
    ends_s = UNTIL_EVENT_END_S if R.EVENT_ENDED in reasons else 0
    spec = _register_spec(reasons, partition.now_ms + ends_s * 1000)
    partition.submit(commands.ChangeEvent(spec, partition.event(event).version), event)
    set_event_status(partition, event, reasons)
    if R.NOT_OPEN in reasons:
        partition.submit(commands.CloseEvent(), event)
    code: str | None = "good"
    if R.ACCESS_CODE_USED_UP in reasons:
        code = used_code
    elif R.ACCESS_CODE_INVALID in reasons:
        code = "wrong"
    if R.ACCESS_CODE_REQUIRED in reasons:
        code = None
    return partition.register(
        event,
        *_party(reasons),
        person="we",
        form_version=1 if R.FORM_VERSION_OUTDATED in reasons else 2,
        access_code=code,
        invitation=invitation,
        payment=PaymentMethod.AT_DOOR if R.PAYMENT_REFUSED in reasons else UNSET,
        prices=(5,) if R.PRICE_REFUSED in reasons else UNSET,
        **sender_for(reasons),
    )


def register_as_member(reasons: Reasons) -> Judgement:
    """Order tickets of two lists."""
    partition = Partition()
    ticket_types = tuple(make_ticket_type(key, membership=MembershipTerms(key)) for key in ("club", "choir"))
    event = partition.create(event_spec(ticket_types=ticket_types, one_per_email=True))
    if R.ALREADY_REGISTERED in reasons:
        partition.registered(event, "club", person="we", actor=Actor.ORGANIZER)
    return partition.register(
        event,
        *["club"] * (2 if R.TICKETS_PER_MEMBER in reasons else 1),
        "choir",
        person="we",
        payment=PaymentMethod.AT_DOOR if R.PAYMENT_REFUSED in reasons else UNSET,
        memberships={"club": 1, "choir": 0 if R.MEMBERSHIP_REQUIRED in reasons else 1},
    )


class TargetRegistration:
    """A two-ticket registration, set up so that the given reasons apply to commands about it."""

    def __init__(self, reasons: Reasons, *, held: bool = False, has_pass: bool = False) -> None:
        self.partition = Partition()
        holds = Holds(60, registrant_may_confirm=R.ORGANIZER_MUST_CONFIRM not in reasons) if held else None
        may_leave = R.ORGANIZER_MUST_CHANGE not in reasons
        spec = replace(SPEC, holds=holds, passing_on=may_leave, returning=may_leave)
        if has_pass:
            passes = tuple(
                replace(ticket_type, pass_terms=PassTerms(visits=1, months=1, visit_ticket_type="std"))
                for ticket_type in spec.ticket_types[:1]
            )
            spec = replace(spec, ticket_types=(*passes, *spec.ticket_types[1:]))
        if R.PAYMENT_REFUSED in reasons:
            spec = replace(spec, payment=PaymentTerms(transfer=BankTransfer("We", "DE02", days=14)))
        if R.TEST_MODE_TICKET in reasons:
            priced = tuple(replace(ticket_type, price_minor=500) for ticket_type in spec.ticket_types)
            spec = replace(spec, ticket_types=priced, payment=PaymentTerms(online=OnlinePayment()))
        self.event = self.partition.create(spec)
        self.id = self.partition.registered(self.event, "std", "std", person="we", form_version=2)
        self.ticket_number = self.partition.registration(self.id).items[0].number
        if R.TEST_MODE_TICKET in reasons:
            self.partition.submit(
                commands.RecordPayment(self.id, "we", amount_minor=1_000, test_mode=True), self.event
            )
        self.reasons = reasons
        self.by_registrant = True
        self.by_ticket_link = False

    def send(self, build_command: Callable[[str, int], commands.Command]) -> Judgement:
        """Send the command that `build_command` returns for the registration id and first ticket number."""
        partition, reasons = self.partition, self.reasons
        if reasons & {R.TICKET_CHECKED_IN, R.ALREADY_CHECKED_IN}:
            partition.submit(commands.CheckIn(self.ticket_number, holder=1, scan_id="scan"), self.event)
        if reasons & {R.NOT_ACTIVE, R.NOT_CONFIRMED}:
            partition.submit(commands.Cancel(self.id), self.event)
        if R.NOT_OPEN in reasons:
            partition.submit(commands.CloseEvent(), self.event)
        set_event_status(partition, self.event, reasons)
        registration = "reg_none" if R.UNKNOWN_REGISTRATION in reasons else self.id
        ticket_number = 99 if R.UNKNOWN_TICKET in reasons else self.ticket_number
        body = build_command(registration, ticket_number)
        if isinstance(body, commands.CheckIn | commands.ExpireHold) or not self.by_registrant:
            return partition.submit(body, self.event, **sender_for(reasons))
        return partition.submit(
            body,
            self.event,
            actor=Actor.REGISTRANT,
            holder=7 if R.LINK_REPLACED in reasons else 1,
            ticket_number=self.ticket_number if self.by_ticket_link else None,
            **sender_for(reasons),
        )


def confirm_hold(reasons: Reasons) -> Judgement:
    order = TargetRegistration(reasons, held=R.NOT_HELD not in reasons)
    if R.NOT_HELD in reasons and R.ORGANIZER_MUST_CONFIRM in reasons:
        spec = replace(SPEC, holds=Holds(60, registrant_may_confirm=False))
        order.partition.submit(commands.ChangeEvent(spec, if_version=2), order.event)
    return order.send(lambda registration, _: commands.ConfirmHold(registration))


def _decide_application(reasons: Reasons, command: Callable[[str, int], commands.Command]) -> Judgement:
    order = TargetRegistration(reasons)
    partition, event = order.partition, order.event
    spec = replace(SPEC, needs_approval=True)
    partition.submit(commands.ChangeEvent(spec, if_version=2), event)
    if R.NOT_APPLIED not in reasons:
        order.id = partition.registered(event, "std", form_version=2)
    if R.FULL in reasons:
        partition.submit(commands.ChangeEvent(with_capacity(spec, main=2), if_version=3), event)
    order.by_registrant = bool(reasons & {R.ORGANIZER_MUST_CONFIRM, R.LINK_REPLACED})
    return order.send(command)


def approve(reasons: Reasons) -> Judgement:
    return _decide_application(reasons, lambda registration, _: commands.Approve(registration))


def decline(reasons: Reasons) -> Judgement:
    return _decide_application(reasons, lambda registration, _: commands.Decline(registration, "we"))


def verify_entry(reasons: Reasons) -> Judgement:
    """Verify a person's second draw entry."""
    draw = PartitionDraw(one_per_email=R.ALREADY_REGISTERED in reasons)
    draw.enter(person="we")
    entry = draw.request(person="we")
    set_event_status(draw.partition, draw.event, reasons)
    if R.NOT_OPEN in reasons:
        draw.submit(commands.CloseEvent())
    return draw.verify(entry, "we" if R.ALREADY_ENTERED in reasons else "other mailbox")


def move_entry(reasons: Reasons) -> Judgement:
    """Change the ticket type of a draw entry."""
    draw = PartitionDraw(ticket_types=(make_ticket_type("std"), make_ticket_type("vip")))
    entry = draw.enter()
    if R.ENTRY_LOCKED in reasons:
        draw.close()
    return draw.submit(
        commands.Move(
            entry, ticket_number=1, ticket_type="none" if R.UNKNOWN_TICKET_TYPE in reasons else "vip"
        ),
        Actor.ORGANIZER,
    )


def admit_guest(reasons: Reasons) -> Judgement:
    """Add two guests ahead of the waitlist. A seating plan has one seat, and cannot grow."""
    draw = PartitionDraw(
        capacity=1,
        hall="[main]\nA: 1" if R.FULL in reasons else None,
        tickets_per_person=1 if R.TICKETS_PER_PERSON in reasons else None,
    )
    if R.DRAW_HAS_PRIORITY in reasons:
        draw.close()
    guests = commands.Register("we", dummy_payload("cmd_guests"), ("std", "std"), 1, ahead_of_waitlist=True)
    return draw.submit(guests, Actor.ORGANIZER)


def give_up_beacon(reasons: Reasons) -> Judgement:
    draw = PartitionDraw()
    draw.close()
    draw.partition.advance_time(30 if R.DRAW_NOT_DUE in reasons else 600)
    set_event_status(draw.partition, draw.event, reasons)
    return draw.submit(
        commands.GiveUpBeacon(), Actor.SYSTEM if R.ORGANIZER_MUST_CHANGE in reasons else Actor.ORGANIZER
    )


def extend_hold(reasons: Reasons) -> Judgement:
    order = TargetRegistration(reasons, held=R.NOT_HELD not in reasons)
    return order.send(lambda registration, _: commands.ExtendHold(registration, ttl_s=60))


def release_hold(reasons: Reasons) -> Judgement:
    order = TargetRegistration(reasons, held=R.NOT_HELD not in reasons)
    return order.send(lambda registration, _: commands.ReleaseHold(registration))


def expire_hold(reasons: Reasons) -> Judgement:
    order = TargetRegistration(reasons, held=True)
    order.partition.advance_time(59 if R.HOLD_NOT_DUE in reasons else 60)
    return order.send(lambda registration, _: commands.ExpireHold(registration, hold_number=1))


def pay(reasons: Reasons) -> Judgement:
    """Record a payment, or provoke a refusal by refunding money that was never paid."""
    order = TargetRegistration(reasons)
    order.by_registrant = R.ORGANIZER_MUST_CONFIRM in reasons
    amount_minor = -1 if R.PAYMENT_REFUSED in reasons else 1
    return order.send(lambda registration, _: commands.RecordPayment(registration, "we", amount_minor))


def refund(reasons: Reasons) -> Judgement:
    """Manually refund an overpayment, whose refund may already be in progress."""
    order = TargetRegistration(reasons)
    source = MoneySource.TRANSFER
    order.by_registrant = R.ORGANIZER_MUST_CONFIRM in reasons
    order.partition.submit(
        commands.RecordPayment(order.id, "we", amount_minor=1, payment="pay_1"), order.event
    )
    if R.REFUND_IN_PROGRESS in reasons:
        begin = commands.BeginRefund(
            order.id, "we", "rfd_1", amount_minor=1, source=source, reference="", payments=("pay_1",)
        )
        order.partition.submit(begin, order.event)
    return order.send(
        lambda registration, _: commands.RecordRefund(registration, "we", amount_minor=1, source=source)
    )


def choose_addon(reasons: Reasons) -> Judgement:
    order = TargetRegistration(reasons)
    order.by_ticket_link = R.ORGANIZER_MUST_CHANGE in reasons
    type_key = "other" if R.ADDON_NOT_ALLOWED in reasons else "dinner"
    _change_offer(order, reasons)
    if R.UNKNOWN_TICKET_TYPE in reasons:
        type_key = "none"
    slot = "none/1" if R.SLOT_NOT_OFFERED in reasons else UNSET
    return order.send(
        lambda registration, ticket_number: commands.ChooseAddOn(registration, ticket_number, type_key, slot)
    )


def change_seats(reasons: Reasons) -> Judgement:
    """Reseat two of three tickets, which initially have seats 1 to 3."""
    partition = Partition()
    event = partition.create(event_spec(5, hall="[main]\nA: 1-5"))
    order = partition.registered(event, "std", "std", "std")
    seats = "/A/3" if R.SEAT_TAKEN in reasons else "/A/4", "/A/9" if R.SEAT_NOT_OFFERED in reasons else "/A/5"
    return partition.submit(
        commands.ChangeSeats(order, (1, 7 if R.UNKNOWN_TICKET in reasons else 2), seats), event
    )


def cancel_ticket(reasons: Reasons) -> Judgement:
    return TargetRegistration(reasons).send(commands.Cancel)


def change_ticket_type(reasons: Reasons) -> Judgement:
    order = TargetRegistration(reasons)
    type_key = "dinner" if R.ADDON_NOT_ALLOWED in reasons else "other"
    _change_offer(order, reasons)
    if R.UNKNOWN_TICKET_TYPE in reasons:
        type_key = "none"
    return order.send(
        lambda registration, ticket_number: commands.Move(registration, ticket_number, type_key)
    )


def _change_offer(order: TargetRegistration, reasons: Reasons) -> None:
    """Take the ticket types off sale, raise their price or sell them out, as the reasons require."""
    spec = order.partition.event(order.event).spec
    if R.TICKET_TYPE_NOT_ON_SALE in reasons:
        spec = replace(
            spec,
            ticket_types=tuple(
                replace(ticket_type, window=PAST_SALE_WINDOW) for ticket_type in spec.ticket_types
            ),
        )
    if R.PAYMENT_REFUSED in reasons:
        spec = replace(
            spec,
            ticket_types=tuple(replace(ticket_type, price_minor=500) for ticket_type in spec.ticket_types),
        )
    if R.FULL in reasons:
        spec = with_capacity(spec, side=0)
    order.partition.submit(commands.ChangeEvent(spec, if_version=2), order.event)


def _transfer(reasons: Reasons, *, whole: bool) -> Judgement:
    order = TargetRegistration(reasons)
    partition = order.partition
    partition.register(order.event, "std", person="they", form_version=2)
    spec = replace(
        partition.event(order.event).spec,
        one_per_email=R.ALREADY_REGISTERED in reasons,
        tickets_per_person=2 if whole else 1,
    )
    if R.TICKETS_PER_PERSON not in reasons:
        spec = replace(spec, tickets_per_person=None)
    partition.submit(commands.ChangeEvent(spec, if_version=2), order.event)
    payload = dummy_payload("cmd_" + "0" * 32)
    return order.send(
        lambda registration, ticket_number: commands.Transfer(
            registration, "they", payload, None if whole else ticket_number
        )
    )


def transfer_registration(reasons: Reasons) -> Judgement:
    return _transfer(reasons, whole=True)


def transfer_ticket(reasons: Reasons) -> Judgement:
    return _transfer(reasons, whole=False)


def change_answers(reasons: Reasons) -> Judgement:
    version = 1 if R.FORM_VERSION_OUTDATED in reasons else 2
    payload = dummy_payload("cmd_" + "0" * 32)
    return TargetRegistration(reasons).send(
        lambda registration, _: commands.ChangeAnswers(registration, "we", payload, version)
    )


def check_in(reasons: Reasons) -> Judgement:
    holder = 7 if R.TICKET_REPLACED in reasons else 1
    undo = R.NOT_CHECKED_IN in reasons
    return TargetRegistration(reasons).send(
        lambda _, ticket_number: commands.CheckIn(ticket_number, holder, "scan-2", undo=undo)
    )


def check_in_on_list(reasons: Reasons) -> Judgement:
    order = TargetRegistration(reasons)
    partition, event = order.partition, order.event
    day = CheckInList("day", text("Day"), window=Window(opens_ms=None, closes_ms=partition.now_ms + 30_000))
    spec = replace(partition.event(event).spec, check_in_lists=(day,))
    partition.submit(commands.ChangeEvent(spec, if_version=2), event)
    if R.ALREADY_CHECKED_IN in reasons:
        partition.submit(
            commands.CheckIn(order.ticket_number, holder=1, scan_id="scan-1", list_key="day"), event
        )
    if R.NOT_ON_LIST in reasons:
        other = replace(spec, check_in_lists=(replace(day, ticket_types=("other",)),))
        partition.submit(commands.ChangeEvent(other, if_version=3), event)
    if R.LIST_NOT_OPEN in reasons:
        partition.advance_time(60)
    holder = 7 if R.TICKET_REPLACED in reasons else 1
    undo = R.NOT_CHECKED_IN in reasons
    return order.send(
        lambda _, ticket_number: commands.CheckIn(ticket_number, holder, "scan-2", undo=undo, list_key="day")
    )


def use_pass(reasons: Reasons) -> Judgement:
    order = TargetRegistration(reasons, has_pass=R.PASS_USED_UP not in reasons)
    order.by_registrant = False
    return order.send(lambda registration, _: commands.UsePass(registration, "vis_1", "evt_1", starts_ms=0))


def delete_event(reasons: Reasons) -> Judgement:
    partition = Partition()
    event = partition.create(SPEC, opened=R.NOT_DELETABLE in reasons)
    return partition.submit(commands.DeleteEvent(), event, **sender_for(reasons))


COMMON_REASONS = (R.UNKNOWN_EVENT, R.EVENT_CANCELLED, R.UNKNOWN_REGISTRATION, R.LINK_REPLACED)
REASONS_BY_CASE: dict[Case, tuple[R, ...]] = {
    create_event: (R.SLUG_TAKEN, R.INVALID_CHANGE),
    change_event: (R.UNKNOWN_EVENT, R.VERSION_CONFLICT, R.EVENT_CANCELLED, R.EVENT_ENDED, R.INVALID_CHANGE),
    close_event: (R.UNKNOWN_EVENT, R.EVENT_CANCELLED, R.EVENT_ENDED, R.NOT_OPEN),
    cancel_day: (R.EVENT_POSTPONED, R.INVALID_CHANGE),
    delete_event: (R.UNKNOWN_EVENT, R.NOT_DELETABLE),
    end_event: (R.UNKNOWN_EVENT, R.EVENT_CANCELLED, R.NOT_OPEN, R.NOT_ENDED_YET),
    register: (
        R.UNKNOWN_EVENT,
        R.EVENT_CANCELLED,
        R.EVENT_ENDED,
        R.NOT_OPEN,
        R.WINDOW_NOT_OPEN_YET,
        R.WINDOW_OVER,
        R.ACCESS_CODE_REQUIRED,
        R.ACCESS_CODE_INVALID,
        R.ACCESS_CODE_USED_UP,
        R.NOT_INVITED,
        R.INVITATION_USED,
        R.FORM_VERSION_OUTDATED,
        R.UNKNOWN_TICKET_TYPE,
        R.TICKET_TYPE_NOT_ON_SALE,
        R.PARTY_TOO_LARGE,
        R.SLOT_NOT_OFFERED,
        R.ADDON_NOT_ALLOWED,
        R.PRICE_REFUSED,
        R.PAYMENT_REFUSED,
        R.ALREADY_REGISTERED,
        R.TICKETS_PER_PERSON,
        R.FULL,
        R.WAITLIST_FULL,
    ),
    register_as_member: (
        R.PAYMENT_REFUSED,
        R.MEMBERSHIP_REQUIRED,
        R.TICKETS_PER_MEMBER,
        R.ALREADY_REGISTERED,
    ),
    register_unpaid: (R.WAITLIST_FULL, R.MAILBOX_UNPAID, R.NETWORK_UNPAID),
    confirm_hold: (*COMMON_REASONS, R.NOT_HELD, R.ORGANIZER_MUST_CONFIRM),
    approve: (*COMMON_REASONS, R.EVENT_ENDED, R.NOT_APPLIED, R.ORGANIZER_MUST_CONFIRM, R.FULL),
    decline: (*COMMON_REASONS, R.EVENT_ENDED, R.NOT_APPLIED, R.ORGANIZER_MUST_CONFIRM),
    verify_entry: (R.EVENT_CANCELLED, R.EVENT_ENDED, R.NOT_OPEN, R.ALREADY_ENTERED, R.ALREADY_REGISTERED),
    admit_guest: (R.TICKETS_PER_PERSON, R.DRAW_HAS_PRIORITY, R.FULL),
    move_entry: (R.UNKNOWN_TICKET_TYPE, R.ENTRY_LOCKED),
    give_up_beacon: (R.EVENT_CANCELLED, R.DRAW_NOT_DUE, R.ORGANIZER_MUST_CHANGE),
    extend_hold: (*COMMON_REASONS, R.NOT_HELD),
    release_hold: (*COMMON_REASONS, R.NOT_HELD),
    expire_hold: (R.UNKNOWN_EVENT, R.HOLD_NOT_DUE),
    pay: (R.UNKNOWN_EVENT, R.UNKNOWN_REGISTRATION, R.ORGANIZER_MUST_CONFIRM, R.PAYMENT_REFUSED),
    refund: (R.UNKNOWN_EVENT, R.UNKNOWN_REGISTRATION, R.ORGANIZER_MUST_CONFIRM, R.REFUND_IN_PROGRESS),
    choose_addon: (
        *COMMON_REASONS,
        R.EVENT_ENDED,
        R.NOT_OPEN,
        R.NOT_ACTIVE,
        R.ORGANIZER_MUST_CHANGE,
        R.UNKNOWN_TICKET,
        R.UNKNOWN_TICKET_TYPE,
        R.TICKET_TYPE_NOT_ON_SALE,
        R.SLOT_NOT_OFFERED,
        R.ADDON_NOT_ALLOWED,
        R.FULL,
    ),
    change_seats: (R.UNKNOWN_TICKET, R.SEAT_NOT_OFFERED, R.SEAT_TAKEN),
    cancel_ticket: (
        *COMMON_REASONS,
        R.NOT_ACTIVE,
        R.ORGANIZER_MUST_CHANGE,
        R.UNKNOWN_TICKET,
        R.TICKET_CHECKED_IN,
    ),
    change_ticket_type: (
        *COMMON_REASONS,
        R.NOT_ACTIVE,
        R.UNKNOWN_TICKET,
        R.TICKET_CHECKED_IN,
        R.UNKNOWN_TICKET_TYPE,
        R.TICKET_TYPE_NOT_ON_SALE,
        R.ADDON_NOT_ALLOWED,
        R.PAYMENT_REFUSED,
        R.FULL,
    ),
    transfer_registration: (
        *COMMON_REASONS,
        R.NOT_ACTIVE,
        R.ORGANIZER_MUST_CHANGE,
        R.TICKET_CHECKED_IN,
        R.ALREADY_REGISTERED,
        R.TICKETS_PER_PERSON,
    ),
    transfer_ticket: (
        *COMMON_REASONS,
        R.NOT_ACTIVE,
        R.ORGANIZER_MUST_CHANGE,
        R.UNKNOWN_TICKET,
        R.TICKET_CHECKED_IN,
        R.ALREADY_REGISTERED,
        R.TICKETS_PER_PERSON,
    ),
    change_answers: (*COMMON_REASONS, R.NOT_ACTIVE, R.FORM_VERSION_OUTDATED),
    use_pass: (R.UNKNOWN_EVENT, R.EVENT_CANCELLED, R.UNKNOWN_REGISTRATION, R.NOT_ACTIVE, R.PASS_USED_UP),
    check_in: (
        R.UNKNOWN_EVENT,
        R.EVENT_CANCELLED,
        R.UNKNOWN_TICKET,
        R.TICKET_REPLACED,
        R.TEST_MODE_TICKET,
        R.NOT_CONFIRMED,
        R.ALREADY_CHECKED_IN,
        R.NOT_CHECKED_IN,
    ),
    check_in_on_list: (
        R.UNKNOWN_EVENT,
        R.EVENT_CANCELLED,
        R.UNKNOWN_TICKET,
        R.TICKET_REPLACED,
        R.TEST_MODE_TICKET,
        R.NOT_CONFIRMED,
        R.NOT_ON_LIST,
        R.LIST_NOT_OPEN,
        R.ALREADY_CHECKED_IN,
        R.NOT_CHECKED_IN,
    ),
}

# Groups of mutually exclusive reasons, for any command.
EXCLUSIVE = (
    {R.EVENT_CANCELLED, R.EVENT_ENDED, R.NOT_OPEN},  # an event has one status
    {R.EVENT_ENDED, R.NOT_ENDED_YET},
    {R.EVENT_ENDED, R.EVENT_POSTPONED},
    {R.WINDOW_NOT_OPEN_YET, R.WINDOW_OVER},
    {R.ACCESS_CODE_REQUIRED, R.ACCESS_CODE_INVALID},  # a missing code is not an invalid one
    {R.ACCESS_CODE_REQUIRED, R.ACCESS_CODE_USED_UP},
    {R.NOT_INVITED, R.INVITATION_USED},
    {R.ALREADY_CHECKED_IN, R.NOT_CHECKED_IN},
    {R.LIST_NOT_OPEN, R.NOT_CHECKED_IN},  # a check-in can be undone at any time
    {R.UNKNOWN_REGISTRATION, R.LINK_REPLACED},  # an unknown registration has no other state
    {R.UNKNOWN_REGISTRATION, R.NOT_ACTIVE},
    {R.UNKNOWN_REGISTRATION, R.NOT_HELD},
    {R.UNKNOWN_REGISTRATION, R.ORGANIZER_MUST_CONFIRM},
    {R.UNKNOWN_REGISTRATION, R.UNKNOWN_TICKET},
    {R.UNKNOWN_REGISTRATION, R.TICKET_CHECKED_IN},
    {R.UNKNOWN_REGISTRATION, R.FULL},
    {R.UNKNOWN_TICKET, R.TICKET_CHECKED_IN},
    {R.UNKNOWN_TICKET, R.TICKET_REPLACED},
    {R.UNKNOWN_TICKET, R.TEST_MODE_TICKET},
    {R.TEST_MODE_TICKET, R.ALREADY_CHECKED_IN},
    {R.UNKNOWN_TICKET, R.NOT_CONFIRMED},
    {R.UNKNOWN_TICKET, R.NOT_ON_LIST},
    {R.UNKNOWN_TICKET, R.LIST_NOT_OPEN},
    {R.UNKNOWN_TICKET, R.ALREADY_CHECKED_IN},
    {R.UNKNOWN_TICKET, R.NOT_CHECKED_IN},
    {R.UNKNOWN_TICKET, R.FULL},  # an unknown ticket needs no pool
)
# Groups of reasons that are mutually exclusive for one command only.
EXCLUSIVE_BY_CASE: dict[Case, tuple[set[R], ...]] = {
    change_ticket_type: ({R.UNKNOWN_TICKET_TYPE, R.TICKET_TYPE_NOT_ON_SALE}, {R.UNKNOWN_TICKET_TYPE, R.FULL}),
    cancel_ticket: ({R.ORGANIZER_MUST_CHANGE, R.UNKNOWN_TICKET},),  # the first needs an existing ticket
}
# Adjacent reasons that belong to different commands or log records, and so never coincide.
UNRELATED_PAIRS = {
    (R.MALFORMED, R.QUARANTINED),
    (R.QUARANTINED, R.UNKNOWN_EVENT),
    (R.UNKNOWN_EVENT, R.SLUG_TAKEN),
    (R.SLUG_TAKEN, R.VERSION_CONFLICT),
    (R.INVALID_CHANGE, R.NOT_OPEN),
    (R.NOT_ENDED_YET, R.NOT_DELETABLE),
    (R.NOT_DELETABLE, R.DRAW_NOT_DUE),
    (R.NETWORK_UNPAID, R.ENTRY_LOCKED),
    (R.ENTRY_LOCKED, R.SEAT_NOT_OFFERED),
    (R.DRAW_NOT_DUE, R.WINDOW_NOT_OPEN_YET),
    (R.TICKETS_PER_MEMBER, R.ALREADY_ENTERED),
    (R.INVITATION_USED, R.UNKNOWN_REGISTRATION),
    (R.NOT_ACTIVE, R.NOT_APPLIED),
    (R.NOT_APPLIED, R.NOT_HELD),
    (R.NOT_HELD, R.HOLD_NOT_DUE),
    (R.HOLD_NOT_DUE, R.ORGANIZER_MUST_CONFIRM),
    (R.ORGANIZER_MUST_CONFIRM, R.ORGANIZER_MUST_CHANGE),
    (R.TICKET_CHECKED_IN, R.TICKET_REPLACED),
    (R.NOT_CONFIRMED, R.PASS_USED_UP),
    (R.PASS_USED_UP, R.REFUND_IN_PROGRESS),
    (R.REFUND_IN_PROGRESS, R.NOT_ON_LIST),
    (R.NOT_CHECKED_IN, R.FORM_VERSION_OUTDATED),
}
# Reasons for log records that cannot be decoded. tests/fast/formats/encoding checks their order.
UNREADABLE_RECORD_PAIRS = {(R.OVERSIZED, R.UNKNOWN_VERSION), (R.UNKNOWN_VERSION, R.MALFORMED)}


def can_coincide(case: Case, reasons: set[R]) -> bool:
    """Return whether the reasons can all apply to one command."""
    return not any(len(group & reasons) > 1 for group in (*EXCLUSIVE, *EXCLUSIVE_BY_CASE.get(case, ())))


def cases() -> Iterator[Any]:
    """Yield each case's single reasons and compatible pairs."""
    for case, listed in REASONS_BY_CASE.items():
        for size in (1, 2):
            for reasons in combinations(listed, size):
                if can_coincide(case, set(reasons)):
                    name = f"{case.__name__}:{'+'.join(reasons)}"
                    yield pytest.param(case, reasons, id=name)


@pytest.mark.parametrize(("case", "reasons"), list(cases()))
def test_reason_with_the_highest_precedence_is_reported(case: Case, reasons: tuple[R, ...]):
    decision = case(Reasons(reasons)).decision
    assert decision.refusal is min(reasons, key=PRECEDENCE.index), decision.detail


@pytest.mark.parametrize("case", list(REASONS_BY_CASE), ids=lambda case: case.__name__)
def test_each_case_is_accepted_when_no_reason_applies(case: Case):
    decision = case(Reasons()).decision
    assert decision.refusal is None, decision.detail


def test_every_adjacent_pair_of_reasons_is_covered_or_declared_impossible():
    covered = {
        pair
        for case, listed in REASONS_BY_CASE.items()
        for pair in combinations(sorted(listed, key=PRECEDENCE.index), 2)
        if can_coincide(case, set(pair))
    }
    missing = [
        pair
        for pair in pairwise(PRECEDENCE)
        if pair not in covered | UNRELATED_PAIRS | UNREADABLE_RECORD_PAIRS
        and not any(set(pair) <= group for group in EXCLUSIVE)
    ]
    assert not missing
    # The first four reasons concern log records that cannot be decoded or decided.
    assert {refusal for listed in REASONS_BY_CASE.values() for refusal in listed} == set(PRECEDENCE[4:])
