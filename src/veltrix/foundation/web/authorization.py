"""Who may use an operation or a page. Each declares it with two fields, which the router enforces.

`scope` is the permission that an API key, or a member through their role, needs. `open_to` names who else is
admitted, by the credential they hold; by default nobody. So `scope=Scope.READ, open_to=Audience.HOLDER`
admits organizers with read access, and ticket holders for their own registration; with `Audience.EVERYBODY`
the operation is public, and organizers see more.

When a credential is revoked, the streams and downloads that were opened with it end too.
"""

from __future__ import annotations

from enum import Flag, auto
from typing import Final, Protocol

from veltrix.ports.access import Scope


class Audience(Flag):
    """Callers without an API key, by the credential they hold. Each member says how long it is valid."""

    NOBODY = 0
    """Only API keys. A caller with a registration link gets the problem `organizers_only`."""
    EVERYBODY = auto()
    """No credential is needed."""
    CONTACT = auto()
    """A registration link, until the whole registration is transferred. Still valid after a cancellation."""
    GUEST = auto()
    """The link of a single ticket, until it is transferred. It shows and changes this ticket only."""
    HOLDER = CONTACT | GUEST
    """A registration link or the link of a single ticket."""
    FORMER_HOLDER = auto()
    """The order link of somebody who transferred a whole registration, until their address is corrected. It
    shows their order, and neither tickets nor the new holder."""
    SENDER = auto()
    """The receipt of the caller's own request. It shows the response to that request."""
    OFFER_LINK = auto()
    """The link of a ticket transfer offer, for some days, until the ticket has a new holder."""
    ADDRESSEE = auto()
    """A mailed confirmation link: a day for a registration's new address, and a week for a sign-up."""
    SUBSCRIBER = auto()
    """The unsubscribe link from a mail."""
    TICKET_CODE = auto()
    """A ticket code, perhaps from a photo. It shows the event, but no personal data."""
    SIGN_IN_LINK = auto()
    """A sign-in link: single use, for some minutes or days, while the member exists."""
    HELPER = auto()
    """A link for helpers at the door, until it expires or an organizer revokes it."""
    DOOR = auto()
    """A device that checks people in at one event, until it is locked out, or its link or session ends."""
    MEMBER = auto()
    """A console session, until it ends or the member is removed. A role change applies immediately."""

    PREVIEW_LINK = auto()
    """The preview link of a draft event, until the event opens or the organizer revokes the link."""
    PAYER = auto()
    """The payment QR code that a helper shows at the door. It shows the amount due, but no personal data."""
    WALLET = auto()
    """The token of an Apple Wallet pass. It shows this wallet pass."""
    INVITEE = auto()
    """The link of an invitation to an event, until it is revoked.

    It allows accepting or declining for the invited address. Mails may be forwarded, so it never shows an
    order or a ticket.
    """


AUDIENCE_DESCRIPTIONS: Final = {
    Audience.EVERYBODY: "everybody",
    Audience.CONTACT: "holders of the registration's link",
    Audience.GUEST: "holders of a ticket's link (for that ticket)",
    Audience.FORMER_HOLDER: "previous holders (for their own order)",
    Audience.SENDER: "the sender of the request",
    Audience.OFFER_LINK: "holders of the offer's link",
    Audience.ADDRESSEE: "holders of the mailed link",
    Audience.INVITEE: "holders of the invitation's link",
}
"""How the OpenAPI description names each audience."""


class AccessRule(Protocol):
    """The part of an operation's declaration that says who may call it."""

    @property
    def scope(self) -> Scope | None:
        """The scope that an API key or a member needs."""

    @property
    def open_to(self) -> Audience | None:
        """Who may call the operation without that scope."""
