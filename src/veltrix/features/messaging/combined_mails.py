"""Sends the combined mail: one mail a day with a link to all tickets, which replaces further ticket mails
once a mailbox exceeds its limit (`foundation/commands/mail_limit.py`).

The mail contains no visitor input. Its link covers only one organizer's tickets, because organizers may be
able to read what their mail account sends.

A button on the linked page lifts the limit for that organizer. Otherwise, a combined order also gets no
reminder, and no mail when it expires.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final, NamedTuple

import msgspec

from veltrix.domain import limits
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.features.messaging.deliverability import DeliverabilityChecker, DeliveryProblem
from veltrix.features.messaging.direct_mail_rendering import DirectMail
from veltrix.features.messaging.direct_mails import DirectMailer
from veltrix.formats.encoding.encryption import NONCE_BYTES, Person
from veltrix.formats.encoding.url_tokens import decrypt_token, encrypt_token
from veltrix.formats.formatting.email_addresses import mailbox_of
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.records.brandings import BrandingStore
from veltrix.foundation.web.links import Links
from veltrix.foundation.web.problems import Problem
from veltrix.ports.registration import Ports

# Bound into the encryption, so that a token made for another purpose is not accepted here.
_PURPOSE: Final = "combined mail"


class MailboxProof(NamedTuple):
    """The content of the link's token: access to one address's tickets with one organizer."""

    organizer: str
    email: str
    until_ms: int


_decoder: Final = msgspec.msgpack.Decoder(MailboxProof)


@dataclass(frozen=True)
class CombinedMail(DirectMail):
    kind = NoticeKind.COMBINED
    organizer: str
    url: str
    days: int = limits.COMBINED_MAIL_DAYS


@dataclass(frozen=True, slots=True)
class CombinedMails:
    """Sends combined mails and verifies the tokens in their links."""

    ports: Ports
    secret_key: bytes
    links: Links
    event_cache: EventCache
    brandings: BrandingStore
    deliverability: DeliverabilityChecker
    mailer: DirectMailer

    async def send(self, organizer: str, event: str, person: Person) -> None:
        """Send the combined mail.

        It goes to the address without its `+tag`, so that a stranger cannot choose who gets the link.
        """
        mailbox = mailbox_of(person.email)
        now_ms = self.ports.clock.now_ms()
        problem = await self.deliverability.delivery_problem(organizer, mailbox)
        # Send nothing if the address has bounced, or if all mail to it was turned off.
        if problem in (DeliveryProblem.RETURNED, DeliveryProblem.OFF):
            return
        proof = MailboxProof(organizer, person.email, now_ms + limits.COMBINED_MAIL_DAYS * limits.DAY_MS)
        token = encrypt_token(
            proof, self.secret_key, self.ports.entropy.token(NONCE_BYTES), owner=_PURPOSE, purpose=_PURPOSE
        )
        spec = (await self.event_cache.find(event)).event.spec
        language = await self.mailer.language(person.locale, spec, organizer, event)
        branding = await self.brandings.find(organizer)
        mail = CombinedMail(
            language, branding.name or organizer, self.links.file(f"/a/{token}/tickets?lang={language}")
        )
        await self.mailer.send(
            organizer,
            mailbox,
            name="",
            mail=mail,
            dedup_key=f"combined {now_ms // limits.DAY_MS}",
            requested_by=person.email,
        )

    def verify(self, token: str) -> MailboxProof:
        """Decrypt a link's token. Raises `Problem` tickets_link_over if it is invalid or expired."""
        proof = decrypt_token(token, _decoder, self.secret_key, owner=_PURPOSE, purpose=_PURPOSE)
        if proof is None or proof.until_ms <= self.ports.clock.now_ms():
            raise Problem("tickets_link_over")
        return proof
