"""Tests the rules for ticket types that require a membership list, beyond what the model test covers."""

import pytest

from tests.support.domain.partition import Partition, dummy_payload, event_spec, make_ticket_type
from veltrix.domain.commands import (
    Actor,
    AddTicket,
    Allowance,
    ExpireHold,
    Invited,
    RecordPayment,
    Transfer,
)
from veltrix.domain.events.event import BankTransfer, MembershipTerms, PaymentTerms
from veltrix.domain.orders.registration import RegistrationStatus
from veltrix.domain.outcomes import Refusal
from veltrix.domain.validation.event import check_spec

CLUB = MembershipTerms("club")
AS_ADA = {"person": "ada", "memberships": {"club": 1}}


def create_event(*ticket_types, **changes):
    partition = Partition()
    return partition, partition.create(event_spec(ticket_types=ticket_types, **changes))


def test_the_price_steps_of_a_ticket_type_share_the_limit():
    early = make_ticket_type("early", membership=CLUB)
    partition, event = create_event(early, make_ticket_type("late", membership=CLUB, after="early"))
    partition.registered(event, "early", **AS_ADA)
    assert partition.register(event, "late", **AS_ADA).decision.refusal is Refusal.TICKETS_PER_MEMBER


def test_a_group_ticket_counts_once():
    partition, event = create_event(make_ticket_type("court", membership=CLUB, admits=2))
    partition.registered(event, "court", "court", **AS_ADA)
    second = partition.register(event, "court", "court", **AS_ADA)
    assert second.decision.refusal is Refusal.TICKETS_PER_MEMBER


@pytest.mark.parametrize("orders_again", [False, True])
def test_a_late_payment_reinstates_an_order_only_within_the_limit(orders_again):
    payment = PaymentTerms(transfer=BankTransfer("Club", "DE02120300000000202051", days=1))
    partition, event = create_event(
        make_ticket_type("std", price_minor=500, membership=CLUB), payment=payment
    )
    first = partition.registered(event, **AS_ADA)
    while (order := partition.registration(first)).status is RegistrationStatus.HELD:
        partition.advance_time(10 * 86_400)
        partition.submit(ExpireHold(first, order.hold_number), event, actor=Actor.SYSTEM)
    if orders_again:
        partition.registered(event, **AS_ADA)
    partition.submit(RecordPayment(first, "ada", 500, "bank"), event)
    expected = RegistrationStatus.EXPIRED if orders_again else RegistrationStatus.CONFIRMED
    assert partition.registration(first).status is expected


def test_only_the_organizer_corrects_a_members_address():
    partition, event = create_event(make_ticket_type("std", membership=CLUB))
    correction = Transfer(partition.registered(event, **AS_ADA), "bo", dummy_payload("x"), corrects=True)
    by_buyer = partition.submit(correction, event, actor=Actor.REGISTRANT, holder=1)
    assert by_buyer.decision.refusal is Refusal.ORGANIZER_MUST_CHANGE
    assert partition.submit(correction, event).decision.refusal is None


def test_an_invited_companion_gets_no_members_ticket():
    partition, event = create_event(make_ticket_type("std"), make_ticket_type("club", membership=CLUB))
    order = partition.registered(event, person="ada", invitation=Invited(1, companions=1))
    command = AddTicket(order, "club", Allowance("ada", companions=1))
    by_buyer = partition.submit(command, event, actor=Actor.REGISTRANT, holder=1)
    assert by_buyer.decision.refusal is Refusal.MEMBERSHIP_REQUIRED


def test_a_list_needs_a_ticket_type_for_people():
    dinner = make_ticket_type("dinner", addon_to=(), membership=CLUB)
    faults = check_spec(event_spec(ticket_types=(make_ticket_type("std"), dinner)))
    assert [fault.code for fault in faults] == ["membership_of_addon"]
