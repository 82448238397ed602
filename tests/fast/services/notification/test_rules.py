"""Tests for the pure functions that decide who gets which kind of notice (mail) for each fact.

The contact is the person who registered, and a guest holds a single ticket of the registration. An addressee
consists of the id of the key that encrypts their data and their person id, which is None if the fact does not
contain it. A fan-out notifies everybody registered for an event.
"""

from __future__ import annotations

import pytest

from tests.support.notification.harness import event_spec
from veltrix.domain.events.event import Event, EventStatus, SeriesAnnouncement, SeriesMembership
from veltrix.domain.facts import Fact, FactKind
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.notices import addressees, all_addressees, fan_out, person_erased_by
from veltrix.domain.orders.registration import (
    AddOn,
    AddOnStatus,
    EncryptedPayload,
    Payment,
    PaymentMethod,
    Registration,
    RegistrationStatus,
    Ticket,
)
from veltrix.domain.values import replace

EVENT = "evt_" + "0" * 32
CONTACT = ("key_contact", "contact")
"""The contact's key id and person id."""


def empty_payload(key_id: str) -> EncryptedPayload:
    """Return an empty encrypted payload under this key."""
    return EncryptedPayload(key_id, "cmd_" + "1" * 32, form_version=1, sealed=b"")


def registration(status: RegistrationStatus = RegistrationStatus.CONFIRMED, *tickets: Ticket) -> Registration:
    """Return a registration with these tickets, by default a single one."""
    return Registration(
        "reg_" + "a" * 32,
        EVENT,
        arrival=7,
        status=status,
        person="contact",
        payload=empty_payload("key_contact"),
        items=tickets or (Ticket(number=1, ticket_type="std", price_minor=0, currency="EUR"),),
        decided_ms=0,
        changed_ms=0,
    )


def fact(kind: FactKind, order: Registration | None = None, **fields: object) -> Fact:
    new_fact = Fact(kind, EVENT, "org_1", order)
    for name, value in fields.items():
        setattr(new_fact, name, value)
    return new_fact


def notices_for(source_fact: Fact) -> list[tuple[str, str, str | None]]:
    """Return the notice kind, key id and recipient for each addressee of the fact."""
    return [
        (str(addressee.kind), addressee.key_id, addressee.recipient) for addressee in addressees(source_fact)
    ]


NOTICE_KIND_BY_FACT = {
    FactKind.REGISTRATION_CONFIRMED: "confirmed",
    FactKind.REGISTRATION_HELD: "held",
    FactKind.REGISTRATION_WAITLISTED: "waitlisted",
    FactKind.REGISTRATION_APPLIED: "applied",
    FactKind.REGISTRATION_ENTERED: "entered",
    FactKind.REGISTRATION_DECLINED: "declined",
    FactKind.REGISTRATION_PROMOTED: "promoted",
    FactKind.REGISTRATION_CANCELLED: "cancelled",
    FactKind.REGISTRATION_TICKET_CANCELLED: "seat_cancelled",
    FactKind.REGISTRATION_EXPIRED: "expired",
    FactKind.REGISTRATION_RELEASED: "released",
    FactKind.REGISTRATION_HOLD_EXTENDED: "hold_extended",
    FactKind.REGISTRATION_MOVED: "moved",
    FactKind.REGISTRATION_CHANGED: "changed",
    FactKind.REGISTRATION_TRANSFERRED: "received",
    FactKind.REGISTRATION_RECEIVED: "received",
    FactKind.REGISTRATION_PAYMENT_RECORDED: "payment_recorded",
    FactKind.ADDON_CHOSEN: "addon_chosen",
    FactKind.ADDON_PROMOTED: "addon_promoted",
    FactKind.ADDON_EXPIRED: "addon_expired",
}


@pytest.mark.parametrize("kind", FactKind)
def test_each_fact_kind_has_at_most_one_notice_for_the_contact(kind):
    expected = [(NOTICE_KIND_BY_FACT[kind], *CONTACT)] if kind in NOTICE_KIND_BY_FACT else []
    assert notices_for(fact(kind, registration())) == expected


def test_promotion_to_a_hold_has_its_own_notice_kind():
    held = fact(FactKind.REGISTRATION_PROMOTED, registration(RegistrationStatus.HELD))
    assert notices_for(held) == [("promoted_held", *CONTACT)]


def test_transfer_notifies_the_new_and_the_former_holder():
    before = replace(registration(), person="former", payload=empty_payload("key_former"))
    source_fact = fact(FactKind.REGISTRATION_TRANSFERRED, registration(), previous=before, person="contact")
    assert notices_for(source_fact) == [("received", *CONTACT), ("handed_over", "key_former", "former")]


def test_transfer_to_oneself_gives_one_notice():
    source_fact = fact(
        FactKind.REGISTRATION_TRANSFERRED,
        replace(registration(), payload=empty_payload("key_new")),
        previous=registration(),
    )
    assert notices_for(source_fact) == [("received", "key_new", "contact")]


TRANSFERRED_TICKET = Ticket(
    number=2, ticket_type="std", price_minor=0, currency="EUR", holder=2, payload=empty_payload("key_guest")
)


def test_ticket_transfer_notifies_guest_and_contact():
    source_fact = fact(
        FactKind.REGISTRATION_TRANSFERRED,
        registration(
            RegistrationStatus.CONFIRMED,
            Ticket(number=1, ticket_type="std", price_minor=0, currency="EUR"),
            TRANSFERRED_TICKET,
        ),
        ticket_number=2,
        person="guest",
    )
    assert notices_for(source_fact) == [("ticket", "key_guest", "guest"), ("seat_handed_over", *CONTACT)]


def test_second_ticket_transfer_also_notifies_the_former_guest():
    before = registration(
        RegistrationStatus.CONFIRMED,
        Ticket(number=1, ticket_type="std", price_minor=0, currency="EUR"),
        TRANSFERRED_TICKET,
    )
    after = replace(
        before,
        items=(before.items[0], replace(TRANSFERRED_TICKET, holder=3, payload=empty_payload("key_second"))),
    )
    source_fact = fact(
        FactKind.REGISTRATION_TRANSFERRED, after, ticket_number=2, person="second", previous=before
    )
    assert notices_for(source_fact) == [
        ("ticket", "key_second", "second"),
        ("seat_handed_over", *CONTACT),
        ("ticket_withdrawn", "key_guest", None),
    ]


@pytest.mark.parametrize(
    ("kind", "ticket_number", "expected_kind"),
    [
        (FactKind.REGISTRATION_CONFIRMED, None, "ticket"),
        (FactKind.REGISTRATION_PROMOTED, None, "ticket"),
        (FactKind.REGISTRATION_MOVED, 2, "ticket"),
        (FactKind.REGISTRATION_MOVED, 1, None),
        (FactKind.REGISTRATION_CANCELLED, None, "ticket_withdrawn"),
        (FactKind.REGISTRATION_TICKET_CANCELLED, 2, "ticket_withdrawn"),
        (FactKind.REGISTRATION_TICKET_CANCELLED, 1, None),
        (FactKind.REGISTRATION_EXPIRED, None, "ticket_withdrawn"),
        (FactKind.REGISTRATION_HOLD_EXTENDED, None, None),
        (FactKind.REGISTRATION_CHANGED, None, None),
    ],
)
def test_holder_of_a_transferred_ticket_is_notified_only_about_that_ticket(
    kind, ticket_number, expected_kind
):
    order = registration(
        RegistrationStatus.CONFIRMED,
        Ticket(number=1, ticket_type="std", price_minor=0, currency="EUR"),
        TRANSFERRED_TICKET,
    )
    guest_notices = [
        (notice_kind, key_id, recipient)
        for notice_kind, key_id, recipient in notices_for(fact(kind, order, ticket_number=ticket_number))
        if key_id != "key_contact"
    ]
    assert guest_notices == ([] if expected_kind is None else [(expected_kind, "key_guest", None)])


GUEST_TICKET = Ticket(
    number=2,
    ticket_type="std",
    price_minor=0,
    currency="EUR",
    payload=empty_payload("key_guest"),
    person="guest",
)
GUEST_ADDON = Ticket(
    number=3,
    ticket_type="workshop",
    price_minor=0,
    currency="EUR",
    addon=AddOn(ticket=2, arrival=7, status=AddOnStatus.GIVEN),
)


@pytest.mark.parametrize(
    ("kind", "ticket_number", "expected_kind"),
    [
        (FactKind.REGISTRATION_CONFIRMED, None, "ticket"),
        (FactKind.REGISTRATION_WAITLISTED, None, "ticket"),
        (FactKind.REGISTRATION_CANCELLED, None, "ticket_withdrawn"),
        (FactKind.REGISTRATION_TICKET_CANCELLED, 1, None),
        (FactKind.REGISTRATION_TICKET_CANCELLED, 2, "ticket_withdrawn"),
        (FactKind.REGISTRATION_TICKET_CANCELLED, 3, "seat_cancelled"),
        (FactKind.REGISTRATION_MOVED, 3, "moved"),
        (FactKind.ADDON_CHOSEN, 3, "addon_chosen"),
        (FactKind.ADDON_PROMOTED, 3, "addon_promoted"),
        (FactKind.REGISTRATION_PAYMENT_RECORDED, None, None),
        (FactKind.REGISTRATION_HOLD_EXTENDED, None, None),
    ],
)
def test_guest_is_notified_only_about_their_ticket_and_its_addons(kind, ticket_number, expected_kind):
    order = registration(
        RegistrationStatus.CONFIRMED,
        Ticket(number=1, ticket_type="std", price_minor=0, currency="EUR"),
        GUEST_TICKET,
        GUEST_ADDON,
    )
    guest_notices = [
        (notice_kind, key_id, recipient)
        for notice_kind, key_id, recipient in notices_for(fact(kind, order, ticket_number=ticket_number))
        if key_id != "key_contact"
    ]
    assert guest_notices == ([] if expected_kind is None else [(expected_kind, "key_guest", "guest")])


@pytest.mark.parametrize("kind", [FactKind.REGISTRATION_HELD, FactKind.REGISTRATION_EXPIRED])
def test_guest_is_notified_only_of_holds_that_await_a_bank_transfer(kind):
    status = RegistrationStatus.HELD if kind is FactKind.REGISTRATION_HELD else RegistrationStatus.EXPIRED
    short_hold = registration(
        status, Ticket(number=1, ticket_type="std", price_minor=0, currency="EUR"), GUEST_TICKET
    )
    assert len(notices_for(fact(kind, short_hold))) == 1
    long_hold = replace(short_hold, payment=Payment(PaymentMethod.TRANSFER))
    assert [recipient for _, _, recipient in notices_for(fact(kind, long_hold))] == ["contact", "guest"]


def test_expired_addon_notifies_only_the_contact_and_its_attendee():
    expired_addon = replace(
        GUEST_ADDON, active=False, addon=AddOn(ticket=2, arrival=7, status=AddOnStatus.EXPIRED)
    )
    other_guest_ticket = replace(GUEST_TICKET, number=4, payload=empty_payload("key_other"), person="other")
    order = registration(
        RegistrationStatus.CONFIRMED,
        Ticket(number=1, ticket_type="std", price_minor=0, currency="EUR"),
        GUEST_TICKET,
        expired_addon,
        other_guest_ticket,
    )
    assert notices_for(fact(FactKind.ADDON_EXPIRED, order)) == [
        ("addon_expired", *CONTACT),
        ("addon_expired", "key_guest", "guest"),
    ]


def test_guest_changing_their_own_data_is_the_only_one_notified():
    order = registration(
        RegistrationStatus.CONFIRMED,
        Ticket(number=1, ticket_type="std", price_minor=0, currency="EUR"),
        GUEST_TICKET,
    )
    assert notices_for(fact(FactKind.REGISTRATION_CHANGED, order, ticket_number=2)) == [
        ("changed", "key_guest", "guest")
    ]


def test_contact_and_attendee_in_one_person_get_one_notice():
    own_ticket = replace(GUEST_TICKET, person="contact")
    order = registration(RegistrationStatus.CONFIRMED, own_ticket)
    assert notices_for(fact(FactKind.REGISTRATION_CONFIRMED, order)) == [("confirmed", *CONTACT)]


def event(status: EventStatus = EventStatus.OPEN) -> Event:
    return Event(EVENT, "org_1", event_spec(), "key_hash", created_ms=0, changed_ms=0, status=status)


@pytest.mark.parametrize(
    ("reason", "status", "expected"),
    [
        ("venue", EventStatus.OPEN, NoticeKind.EVENT_CHANGED),
        ("title,starts_local", EventStatus.CLOSED, NoticeKind.EVENT_CHANGED),
        ("title,description,pools", EventStatus.OPEN, None),
        ("venue", EventStatus.DRAFT, None),
        (None, EventStatus.OPEN, None),
    ],
)
def test_only_time_or_venue_changes_of_published_events_notify_everyone(reason, status, expected):
    source_fact = fact(FactKind.EVENT_CHANGED, event_after=event(status), reason=reason)
    assert fan_out(source_fact) == expected
    assert addressees(source_fact) == []


def test_event_cancellation_notifies_everyone():
    source_fact = fact(FactKind.EVENT_CANCELLED, event_after=event(EventStatus.CANCELLED))
    assert fan_out(source_fact) is NoticeKind.EVENT_CANCELLED


@pytest.mark.parametrize(
    ("announced", "changed", "cancelled"),
    [
        (None, NoticeKind.EVENT_CHANGED, NoticeKind.EVENT_CANCELLED),
        (SeriesAnnouncement.CHANGE, None, NoticeKind.EVENT_CANCELLED),
        (SeriesAnnouncement.CANCELLATION, None, None),
    ],
)
def test_change_announced_by_the_series_is_not_announced_again(announced, changed, cancelled):
    """A series sends one mail for a change to many dates."""
    after = event()
    after = replace(after, spec=replace(after.spec, series=SeriesMembership("srs_1", announced)))
    assert fan_out(fact(FactKind.EVENT_CHANGED, event_after=after, reason="venue")) == changed
    assert fan_out(fact(FactKind.EVENT_CANCELLED, event_after=after)) == cancelled


def test_fan_out_reaches_the_contact_and_holders_of_active_tickets():
    cancelled_ticket = replace(TRANSFERRED_TICKET, number=3, active=False, payload=empty_payload("key_gone"))
    order = registration(
        RegistrationStatus.CONFIRMED,
        Ticket(number=1, ticket_type="std", price_minor=0, currency="EUR"),
        TRANSFERRED_TICKET,
        cancelled_ticket,
    )
    recipients = [
        (addressee.key_id, addressee.recipient)
        for addressee in all_addressees(order, NoticeKind.EVENT_CANCELLED)
    ]
    assert recipients == [CONTACT, ("key_guest", None)]


def test_only_person_erased_facts_count_as_erasures():
    assert person_erased_by(fact(FactKind.PERSON_ERASED, person="p")) == (EVENT, "p")
    assert person_erased_by(fact(FactKind.REGISTRATION_CHANGED, registration(), person="p")) is None


@pytest.mark.parametrize("method", [PaymentMethod.ONLINE, PaymentMethod.TRANSFER])
def test_guest_gets_no_mail_while_the_contact_pays_online(method):
    """A bank transfer takes days, so the guest is notified of that reservation."""
    order = registration(
        RegistrationStatus.HELD,
        Ticket(number=1, ticket_type="std", price_minor=900, currency="EUR"),
        replace(TRANSFERRED_TICKET, person="guest"),
    )
    notices = notices_for(fact(FactKind.REGISTRATION_HELD, replace(order, payment=Payment(method))))
    assert (("ticket", "key_guest", "guest") in notices) == (method is PaymentMethod.TRANSFER)
