"""Tests correcting a mistyped e-mail address in a group registration.

The contact placed the order; a friend is an attendee with their own ticket link (`submit_as_attendee`). Links
and ticket codes are signed for a holder version, which starts at 1 and is raised to invalidate them.
`link_holders()` lists the versions whose links still work. `Transfer(corrects=True)` corrects the contact's
address, and `ChangeAnswers` a friend's.

The behaviour changed in version 8 of the business rules. Older versions must keep theirs for replay.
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
from tests.support.domain.partition import dummy_payload, partition_with_rules
from tests.support.rules_versions import VERSION_7, VERSION_8, VERSION_9
from veltrix.domain import commands
from veltrix.domain.limits import NEWEST_RULES
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.notices import addressees


@pytest.mark.parametrize(
    ("version", "person", "notice_kind"),
    [
        (VERSION_7, "old", NoticeKind.CHANGED),
        (VERSION_8, "new", NoticeKind.TICKET),
        (NEWEST_RULES, "new", NoticeKind.TICKET),
    ],
)
def test_corrected_friend_address_receives_a_new_ticket(version, person, notice_kind):
    """The link and code are replaced because a stranger may have received them. Rules 7 keep both."""
    partition = partition_with_rules(version)
    event = partition.create(conference())
    party = registration_after(partition.register(event, "std", "std", guests=(None, "old")))
    ticket = party.items[1]
    change = commands.ChangeAnswers(party.id, "new", dummy_payload("cmd_" + "1" * 32), form_version=1)
    (fact,) = submit_as_attendee(partition, party, ticket, change).facts
    after = fact.registration.items[1]
    assert (after.person, after.payload, after.is_transferred) == (person, change.payload, False)
    assert after.link_holders() == [2 if version >= VERSION_8 else 1]
    assert [(addressee.kind, addressee.recipient) for addressee in addressees(fact)] == [
        (notice_kind, person)
    ]
    assert fact.registration.items[0] == party.items[0]


@pytest.mark.parametrize("lists_friend", [True, False])
@pytest.mark.parametrize("version", [VERSION_7, VERSION_8, NEWEST_RULES])
def test_friend_can_claim_a_ticket_after_the_contact_address_is_corrected(version, lists_friend):
    """`lists_friend` says whether the correction names the friend's ticket, whose link old rules then keep
    valid.
    """
    partition = partition_with_rules(version)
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
    assert friend_link_works == (lists_friend and version < NEWEST_RULES)

    # The friend claims the second ticket by entering an address, and then the contact cancels the order.
    claim = commands.ChangeAnswers(party.id, "friend", dummy_payload("cmd_" + "2" * 32), form_version=1)
    claimed = registration_after(submit_as_attendee(partition, corrected, corrected.items[1], claim))
    after_cancel = registration_after(submit_as_buyer(partition, claimed, commands.Cancel(party.id)))
    friend_keeps_ticket = version == VERSION_7 and not lists_friend
    # Cancelling a whole registration changes its status, but not its tickets' `active` flags.
    assert [ticket.active for ticket in after_cancel.items] == (
        [False, True] if friend_keeps_ticket else [True, True]
    )
    assert (after_cancel.status == "cancelled") is not friend_keeps_ticket


@pytest.mark.parametrize(
    ("version", "holder"), [(VERSION_7, 1), (VERSION_8, 2), (VERSION_9, 2), (NEWEST_RULES, 2)]
)
def test_friends_get_new_codes_with_a_corrected_address(version, holder):
    """The misdirected mail contained the friends' codes too. Their own links stay valid."""
    partition = partition_with_rules(version)
    event = partition.create(conference())
    party = registration_after(partition.register(event, "std", "std", guests=(None, "ben")))
    body = commands.Transfer(party.id, "new", dummy_payload("cmd_" + "1" * 32), corrects=True)
    (fact,) = submit_as_buyer(partition, party, body).facts
    corrected = fact.registration
    ticket = fact.registration.items[1]
    assert ticket.holder == holder
    assert ticket.link_holders()[-1] == 1, "Ben's original link still works"
    assert ticket.is_transferred is False
    notices = [(NoticeKind.CONFIRMED, "new")]
    if holder == 2:  # Ben's code has changed
        notices.append((NoticeKind.TICKET, "ben"))
    assert [(addressee.kind, addressee.recipient) for addressee in addressees(fact)] == notices

    # Ben corrects his own address. Since rules 8, that invalidates both of his earlier links.
    change = commands.ChangeAnswers(party.id, "benjamin", dummy_payload("cmd_" + "2" * 32), form_version=1)
    changed = registration_after(submit_as_attendee(partition, corrected, ticket, change))
    assert changed.items[1].link_holders() == [1 if version == VERSION_7 else 3]

    # Eve receives the ticket without `renewed`, the list that keeps earlier links valid.
    transfer = commands.Transfer(party.id, "eve", dummy_payload("cmd_" + "3" * 32), ticket.number)
    received = submit_as_buyer(partition, changed, transfer).facts[-1].registration
    assert (received.person, received.items[0].renewed) == ("eve", UNSET)
