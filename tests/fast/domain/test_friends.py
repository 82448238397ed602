"""Tests correcting a mistyped e-mail address in a group registration.

The contact placed the order; a friend is an attendee with their own ticket link (`submit_as_attendee`). Links
and ticket codes are signed for a holder version, which starts at 1 and is raised to invalidate them.
`link_holders()` lists the versions whose links still work. `Transfer(corrects=True)` corrects the contact's
address, and `ChangeAnswers` a friend's.
"""

from __future__ import annotations

import pytest
from msgspec import UNSET

from tests.support.domain.conference import (
    conference,
    registration_after,
    submit_as_attendee,
    submit_as_buyer,
)
from tests.support.domain.partition import Partition, dummy_payload
from veltrix.domain import commands
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.notices import addressees


def test_corrected_friend_address_receives_a_new_ticket():
    """The link and code are replaced because a stranger may have received them."""
    partition = Partition()
    event = partition.create(conference())
    party = registration_after(partition.register(event, "std", "std", guests=(None, "old")))
    ticket = party.items[1]
    change = commands.ChangeAnswers(party.id, "new", dummy_payload("cmd_" + "1" * 32), form_version=1)
    (fact,) = submit_as_attendee(partition, party, ticket, change).facts
    after = fact.registration.items[1]
    assert (after.person, after.payload, after.is_transferred) == ("new", change.payload, False)
    assert after.link_holders() == [2]
    assert [(addressee.kind, addressee.recipient) for addressee in addressees(fact)] == [
        (NoticeKind.TICKET, "new")
    ]
    assert fact.registration.items[0] == party.items[0]


@pytest.mark.parametrize("lists_friend", [True, False])
def test_friend_can_claim_a_ticket_after_the_contact_address_is_corrected(lists_friend):
    """A stored command may name the friend's ticket (`lists_friend`), which keeps no link valid."""
    partition = Partition()
    event = partition.create(conference())
    party = registration_after(partition.register(event, "std", "std"))
    ticket = party.items[1]
    body = commands.Transfer(
        party.id,
        "new",
        dummy_payload("cmd_" + "1" * 32),
        corrects=True,
        friends=(ticket.number,) if lists_friend else UNSET,
    )
    corrected = registration_after(submit_as_buyer(partition, party, body))
    contact_link_works, friend_link_works = (1 in ticket.link_holders() for ticket in corrected.items)
    assert not contact_link_works
    assert not friend_link_works

    # The friend claims the second ticket by entering an address, and then the contact cancels the order.
    claim = commands.ChangeAnswers(party.id, "friend", dummy_payload("cmd_" + "2" * 32), form_version=1)
    claimed = registration_after(submit_as_attendee(partition, corrected, corrected.items[1], claim))
    after_cancel = registration_after(submit_as_buyer(partition, claimed, commands.Cancel(party.id)))
    # Cancelling a whole registration changes its status, but not its tickets' `active` flags.
    assert [ticket.active for ticket in after_cancel.items] == [True, True]
    assert after_cancel.status == "cancelled"


def test_friends_get_new_codes_with_a_corrected_address():
    """The misdirected mail contained the friends' codes too. Their own links stay valid."""
    partition = Partition()
    event = partition.create(conference())
    party = registration_after(partition.register(event, "std", "std", guests=(None, "ben")))
    body = commands.Transfer(party.id, "new", dummy_payload("cmd_" + "1" * 32), corrects=True)
    (fact,) = submit_as_buyer(partition, party, body).facts
    corrected = fact.registration
    ticket = fact.registration.items[1]
    assert ticket.holder == 2
    assert ticket.link_holders()[-1] == 1, "Ben's original link still works"
    assert ticket.is_transferred is False
    notices = [(NoticeKind.CONFIRMED, "new"), (NoticeKind.TICKET, "ben")]
    assert [(addressee.kind, addressee.recipient) for addressee in addressees(fact)] == notices

    # Ben corrects his own address, which invalidates both of his earlier links.
    change = commands.ChangeAnswers(party.id, "benjamin", dummy_payload("cmd_" + "2" * 32), form_version=1)
    changed = registration_after(submit_as_attendee(partition, corrected, ticket, change))
    assert changed.items[1].link_holders() == [3]

    # Eve receives the ticket without `renewed`, the list that keeps earlier links valid.
    transfer = commands.Transfer(party.id, "eve", dummy_payload("cmd_" + "3" * 32), ticket.number)
    received = submit_as_buyer(partition, changed, transfer).facts[-1].registration
    assert (received.person, received.items[0].renewed) == ("eve", UNSET)
