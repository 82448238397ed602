"""Tests that an invitation admits one registration, with at most the allowed number of companions.

The rules run in an in-memory `Partition`. Its `register` returns the decision, whereas `registered` asserts
success and returns the registration id. Each "std" argument orders one standard ticket.
"""

from __future__ import annotations

import pytest

from tests.support.domain.partition import Partition, dummy_payload, event_spec, make_ticket_type
from veltrix.domain.accounts.account import MoneySource
from veltrix.domain.commands import (
    Actor,
    Cancel,
    ExpireHold,
    Invited,
    RecordPayment,
    Transfer,
)
from veltrix.domain.events.event import OnlinePayment, PaymentTerms, SeriesMembership, Waitlist
from veltrix.domain.outcomes import Refusal
from veltrix.domain.validation.event import check_spec

# Invitation number 50, for Ada and one companion.
ADA_INVITATION = Invited(number=50, companions=1)


def create_invitation_only_event(**changes):
    partition = Partition()
    return partition, partition.create(event_spec(invited_only=True, **changes))


def test_only_invited_people_and_organizers_register():
    """The public is refused, also where a waitlist has room."""
    partition, event = create_invitation_only_event(waitlist=Waitlist(size=5))
    assert partition.register(event).decision.refusal is Refusal.NOT_INVITED
    partition.registered(event, actor=Actor.ORGANIZER)
    assert partition.registration(partition.registered(event, invitation=ADA_INVITATION)).invitation == 50


def test_too_many_companions_are_refused_without_consuming_the_invitation():
    partition, event = create_invitation_only_event()
    party_of_three = partition.register(event, "std", "std", "std", invitation=ADA_INVITATION)
    assert party_of_three.decision.refusal is Refusal.PARTY_TOO_LARGE
    partition.registered(event, "std", "std", invitation=ADA_INVITATION)


@pytest.mark.parametrize("capacity", [10, 1])
def test_invitation_is_in_use_until_its_registration_is_cancelled(capacity):
    """With a capacity of 1, Ada is only waitlisted, which uses the invitation too."""
    partition, event = create_invitation_only_event(capacity=capacity, waitlist=Waitlist(size=5))
    partition.registered(event, invitation=Invited(number=49))
    first = partition.registered(event, invitation=ADA_INVITATION)
    assert partition.register(event, invitation=ADA_INVITATION).decision.refusal is Refusal.INVITATION_USED
    partition.submit(Cancel(first), event)
    partition.registered(event, invitation=ADA_INVITATION)
    assert (
        partition.register(event, invitation=Invited(number=49)).decision.refusal is Refusal.INVITATION_USED
    )


@pytest.mark.parametrize("ticket_number", [None, 1])
def test_transferring_tickets_does_not_free_the_invitation(ticket_number):
    """Otherwise one invitation would admit any number of people."""
    partition, event = create_invitation_only_event()
    first = partition.registered(event, invitation=ADA_INVITATION)
    assert (
        partition.submit(Transfer(first, "bob", dummy_payload("bob"), ticket_number), event).decision.refusal
        is None
    )
    assert partition.register(event, invitation=ADA_INVITATION).decision.refusal is Refusal.INVITATION_USED


@pytest.mark.parametrize(
    ("registers_again", "statuses"), [(False, ["confirmed"]), (True, ["expired", "held"])]
)
def test_a_late_payment_seats_an_invitation_only_once(registers_again, statuses):
    """An expired registration is not reinstated if another has used the invitation since."""
    paid = {
        "ticket_types": (make_ticket_type("std", price_minor=500),),
        "payment": PaymentTerms(online=OnlinePayment()),
    }
    partition, event = create_invitation_only_event(**paid)
    first = partition.registered(event, person="ada", invitation=ADA_INVITATION)
    partition.advance_time(3600)
    partition.submit(ExpireHold(first, hold_number=1), event, actor=Actor.SYSTEM)
    if registers_again:
        partition.registered(event, person="ada", invitation=ADA_INVITATION)
    partition.submit(RecordPayment(first, "ada", amount_minor=500, source=MoneySource.TRANSFER), event)
    assert partition.statuses(event) == statuses


def test_series_cannot_be_invitation_only():
    """Multi-date bookings, passes and rebooking do not support invitations."""
    (fault,) = check_spec(event_spec(invited_only=True, series=SeriesMembership("srs_1")))
    assert fault.code == "invited_series"
