"""Who may use an operation or a page. Each declaration says it with two fields, and the router enforces them:

- `scope`: what an API key, or a member by their role, has to be allowed.
- `open_to`: who else is let in, because of something that they have. Without it, nobody is.

For example:

    scope=Scope.READ                                organizers who may read
    scope=Scope.READ, open_to=Who.HOLDER        those, and people about their own registration or ticket
    scope=Scope.READ, open_to=Who.EVERYBODY     everybody; organizers who may read see more
    open_to=Who.MEMBER                          every signed-in member

What somebody has opened ends with their right to it, also streams and downloads.
"""

from __future__ import annotations

from enum import Flag, auto
from typing import Final, Protocol

from veltrix.ports.access import Scope


class Who(Flag):
    """Somebody without an API key, by what they have. The texts say how long it opens anything."""

    NOBODY = 0
    """Beside keys. Who comes with the link of a registration is told that only organizers may."""
    EVERYBODY = auto()
    """Needs nothing."""
    CONTACT = auto()
    """The link of a registration, until all of it is passed on. It also shows what was cancelled."""
    GUEST = auto()
    """The link of a single ticket, until that is passed on. It shows and changes this ticket only."""
    HOLDER = CONTACT | GUEST
    """One of these links."""
    SENDER = auto()
    """The receipt of their own request. It shows what that was answered with."""
    RECEIVER = auto()
    """The link of an offered ticket, for some days, until somebody has the ticket."""
    ADDRESSEE = auto()
    """The link from a mail to a new address of their registration, for a day."""
    SUBSCRIBER = auto()
    """The link to stop mails, from a mail to their address."""
    FINDER = auto()
    """The code of a ticket, perhaps on a photo. It shows the event, and no person."""
    INVITED = auto()
    """A link to sign in: once, for some minutes or days, while the member exists."""
    HELPER = auto()
    """A link for helpers at the door, until it expires or an organizer ends it."""
    DOOR = auto()
    """A device that checks people in at one event, until it is locked out, or its link or session ends."""
    MEMBER = auto()
    """A session of the console, until it ends or the member is removed. A changed role applies at once."""

    COLLEAGUE = auto()
    """The link of a draft, until that opens or the organizer ends the link. It shows the draft's page."""
    PAYER = auto()
    """The QR code with which a helper at the door lets somebody pay. It shows what is owed, and no person."""
    WALLET = auto()
    """The token of a pass in the wallet of an iPhone. It shows this pass."""


WORDS: Final = {
    Who.EVERYBODY: "everybody",
    Who.CONTACT: "whoever has the link of the registration",
    Who.GUEST: "whoever has the link of a single ticket, for this ticket",
    Who.SENDER: "whoever sent the request",
    Who.RECEIVER: "whoever has the link of the offer",
    Who.ADDRESSEE: "whoever has the link from the mail",
}
"""How the API's description calls them."""


class AccessRule(Protocol):
    """The part of an operation's declaration that says who may call it."""

    @property
    def scope(self) -> Scope | None:
        """The scope that an API key or a member needs."""

    @property
    def open_to(self) -> Who | None:
        """Who may call the operation without that scope."""
