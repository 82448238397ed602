"""Tests for the mails sent when an add-on is chosen or promoted from its waitlist."""

import pytest

from tests.support.notification.mails import notice_data, registration, rendered
from veltrix.domain.facts import FactKind
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.orders.registration import AddOn, AddOnStatus, RegistrationStatus, Ticket


@pytest.mark.parametrize("kind", [NoticeKind.ADDON_PROMOTED, NoticeKind.ADDON_CHOSEN])
@pytest.mark.parametrize("status", [RegistrationStatus.HELD, RegistrationStatus.CONFIRMED])
def test_unpaid_addon_mail_calls_the_ticket_valid_only_if_it_is_confirmed(kind, status):
    """A reserved ticket expires unless it is paid too."""
    addon = Ticket(2, "std", 4000, "EUR", addon=AddOn(1, 1, AddOnStatus.HELD))
    order = registration(status, seats=(Ticket(1, "std", 9000, "EUR"), addon))
    mail = rendered(notice_data(kind, about=order, fact=FactKind[kind.name], seat=2))
    assert ("Your ticket stays valid" in mail.visible_text) == (status is RegistrationStatus.CONFIRMED)
