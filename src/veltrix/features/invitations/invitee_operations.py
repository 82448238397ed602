"""The API operations for invitees: read and decline. They accept by registering with their `invitation`."""

from __future__ import annotations

from veltrix.domain.outcomes import Refusal
from veltrix.features.invitations.answers import InvitationAnswers
from veltrix.features.invitations.schemas import OwnInvitation
from veltrix.features.invitations.store import companions_allowed
from veltrix.foundation.schemas.events import event_out
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.links import Links
from veltrix.foundation.web.operations import INVITATIONS, Operation
from veltrix.foundation.web.requests import HttpRequest
from veltrix.foundation.web.signatures import NoBody


class InviteeOperations:
    def __init__(self, answers: InvitationAnswers, links: Links) -> None:
        self._links = links
        self._answers = answers

    @Operation(
        "GET",
        "/v1/invitations/{invitation}",
        "getInvitation",
        "Read an invitation",
        INVITATIONS,
        "To accept it, register its address with `invitation`.",
        open_to=Audience.INVITEE,
        returns="The invitation",
        problems=("unknown_invitation",),
    )
    async def read(self, invitation_id: str) -> OwnInvitation:
        opened = await self._answers.open(invitation_id)
        event = opened.view.event
        invitation = opened.invitation
        companions = companions_allowed(event, invitation)
        details = event_out(event, self._links.event_page(event.id))
        return OwnInvitation(
            event.id, invitation.name, invitation.email, opened.message, companions, opened.answer, details
        )

    @Operation(
        "POST",
        "/v1/invitations/{invitation}/decline",
        "declineInvitation",
        "Decline an invitation",
        INVITATIONS,
        "Cancels a free registration that was made with it. Any other must be cancelled by its own link. The"
        " invitation can still be accepted later.",
        open_to=Audience.INVITEE,
        replay="read",
        returns="The invitation",
        problems=(
            "unknown_invitation",
            Refusal.INVITATION_USED,
            Refusal.EVENT_CANCELLED,
            Refusal.ORGANIZER_MUST_CHANGE,
            Refusal.TICKET_CHECKED_IN,
            Refusal.VERSION_CONFLICT,
        ),
    )
    async def decline(self, request: HttpRequest, invitation: str, _body: NoBody) -> OwnInvitation:
        await self._answers.decline(request, await self._answers.open(invitation))
        return await self.read(invitation)
