"""Tests the text of the mails sent when an add-on (an extra for a ticket, such as a workshop) is chosen or
promoted from its waitlist.

An add-on is stored as another `Ticket` in the order's `items`, here number 2. `HELD` means reserved until it
is paid.
"""

import pytest

from tests.support.notification.mails import notice_data, registration, render_notice
from veltrix.domain.facts import FactKind
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.orders.registration import AddOn, AddOnStatus, RegistrationStatus, Ticket


@pytest.mark.parametrize("kind", [NoticeKind.ADDON_PROMOTED, NoticeKind.ADDON_CHOSEN])
@pytest.mark.parametrize("status", [RegistrationStatus.HELD, RegistrationStatus.CONFIRMED])
def test_unpaid_addon_mail_calls_the_ticket_valid_only_if_it_is_confirmed(kind, status):
    """If the whole order is unpaid, the main ticket can expire too, so the mail must not promise that it
    stays valid.
    """
    addon = Ticket(
        number=2,
        ticket_type="std",
        price_minor=4000,
        currency="EUR",
        addon=AddOn(ticket=1, arrival=1, status=AddOnStatus.HELD),
    )
    order = registration(
        status, items=(Ticket(number=1, ticket_type="std", price_minor=9000, currency="EUR"), addon)
    )
    mail = render_notice(notice_data(kind, about=order, fact=FactKind[kind.name], ticket_number=2))
    assert ("Your ticket stays valid" in mail.visible_text) == (status is RegistrationStatus.CONFIRMED)
