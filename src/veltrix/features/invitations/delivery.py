"""Looks up the delivery status of invitation mails."""

from __future__ import annotations

from collections.abc import Sequence

from veltrix.features.invitations.schemas import InvitationDelivery
from veltrix.features.invitations.store import Invitation
from veltrix.ports.notification.admin_actions import direct_mail_id
from veltrix.ports.notification.notices import EMAIL, FAILED, UNSENT, Deliveries, NoticeFilter, NoticeStatus


async def deliveries_of(
    store: Deliveries, invitations: Sequence[Invitation]
) -> dict[int, InvitationDelivery]:
    """Return the delivery status by invitation number.

    An invitation counts as sent if the mail server accepted the first mail or any reminder, because they all
    contain the same link.
    """
    # `Invitation.mails` holds the sequence numbers of the first mail and of later mails.
    ids = {mail: direct_mail_id(mail, EMAIL) for invitation in invitations for mail in invitation.mails}
    deliveries = await store.search(NoticeFilter(ids=tuple(ids.values())), None, len(ids)) if ids else []
    statuses = {delivery.notice.seq: delivery.shown_status for delivery in deliveries}
    return {
        invitation.number: _delivery(invitation, [statuses.get(mail) for mail in invitation.mails])
        for invitation in invitations
    }


def _delivery(invitation: Invitation, statuses: list[str | None]) -> InvitationDelivery:
    if NoticeStatus.ACCEPTED in statuses:
        return InvitationDelivery.SENT
    last = statuses[-1] if statuses else None
    if last in FAILED or invitation.is_suppressed:
        return InvitationDelivery.UNDELIVERABLE
    return InvitationDelivery.UNSENT if last == UNSENT else InvitationDelivery.WAITING
