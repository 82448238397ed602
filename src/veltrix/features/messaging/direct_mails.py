"""Sends direct mails: those that a feature requests explicitly, such as an invitation.

Other mails are rendered by the notification service when a registration or event changes. A direct mail is
prepared here, and the service only delivers it:

1. The caller describes the content as a `DirectMail`.
2. `_render` turns that into a `Letter`, with subject and body.
3. `_encode` turns the letter into a MIME message, a `Mail`.
4. `_action` encrypts the message into an `AdminAction`, a task in the notification service's queue.
"""

from __future__ import annotations

from dataclasses import replace

import msgspec

from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import EventSpec
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.notices import thread_of
from veltrix.features.messaging.direct_mail_rendering import DirectMail, render_mail
from veltrix.features.messaging.suppressions import email_hashes
from veltrix.formats.encoding.encryption import NONCE_BYTES, encrypt_secret
from veltrix.formats.formatting.email_addresses import mailable_email
from veltrix.formats.formatting.formats import language_of, written_language
from veltrix.formats.formatting.locales import regional
from veltrix.foundation.commands.submitter import RandomBytes
from veltrix.foundation.records.brandings import BrandingStore
from veltrix.ports.members import Member
from veltrix.ports.notification.admin_actions import AdminAction, AdminActionKind, direct_mail_id
from veltrix.ports.notification.channel import Mail
from veltrix.ports.notification.notices import EMAIL, UNSENT, NoticeFilter, NoticeStatus
from veltrix.ports.notification.previews import Letter
from veltrix.ports.registration import NotificationPorts
from veltrix.ports.system import Clock, Entropy


class DirectMailer:
    def __init__(
        self,
        clock: Clock,
        entropy: Entropy,
        signer: Signer,
        random_bytes: RandomBytes,
        brandings: BrandingStore,
        notification: NotificationPorts,
        base_url: str,
    ) -> None:
        self._base_url = base_url
        self._clock = clock
        self._entropy = entropy
        self._signer = signer
        self._random_bytes = random_bytes
        self._brandings = brandings
        self._notification = notification

    async def language(self, locale: str, spec: EventSpec, organizer: str, event_id: str) -> str:
        """Return the mail language that best fits `locale` among the event's languages, with its region."""
        branding = await self._brandings.find(organizer, event_id)
        language = written_language(locale, spec, branding.languages)
        if spec.languages and language not in spec.languages:
            language = language_of(*spec.languages)
        return regional(language, branding.region)

    async def send(
        self,
        organizer: str,
        email: str,
        name: str,
        mail: DirectMail,
        dedup_key: str = "",
        order: str = "",
        *,
        requested_by: str = "",
    ) -> int | None:
        """Queue a mail in an organizer's name, with the organizer's contact details and imprint.

        `dedup_key` is scoped to the recipient. Mails with the same `order` id are sent in sequence.
        `requested_by` is an e-mail address. Erasing the personal data of that person or of the recipient
        deletes the mail.

        Return the task's number, which `status` accepts, or None if the address is invalid.
        """
        if mailable_email(email) is None:
            return None
        action = replace(
            await self.prepare(organizer, email, name, mail, dedup_key),
            # For a direct mail, this filter names the sequence of mails (thread) that it joins.
            wanted=NoticeFilter(registration=thread_of(order)) if order else None,
            # An address has one hash per spelling, and the first is the canonical one.
            by=email_hashes(self._signer, organizer, requested_by)[0] if requested_by else "",
        )
        return await self._notification.notification_settings.add_action(action)

    async def send_to_member(
        self, member: Member, email: str, name: str, mail: DirectMail, idempotency_key: str
    ) -> None:
        """Queue a mail from Veltrix itself to a team member. Removing the member deletes the mail."""
        if mailable_email(email) is not None:
            encoded = self._encode(render_mail(mail, name), email)
            scoped_key = idempotency_key and f"{idempotency_key} {member.id}"
            action = self._action(member.organizer, mail.kind, encoded, member.address, scoped_key)
            await self._notification.notification_settings.add_action(action)

    async def compose(self, organizer: str, email: str, mail: DirectMail, sender: str) -> Mail:
        """Build a mail in an organizer's name without queueing it. `email` must be valid."""
        return self._encode(replace(await self._render(organizer, mail, ""), sender=sender), email)

    async def prepare(
        self, organizer: str, email: str, name: str, mail: DirectMail, idempotency_key: str
    ) -> AdminAction:
        """Build a mail's task without storing it, so that the caller can store many in one transaction.

        `email` must be valid.
        """
        encoded = self._encode(await self._render(organizer, mail, name), email)
        address_hash = email_hashes(self._signer, organizer, email)[0]
        return self._action(
            organizer,
            mail.kind,
            encoded,
            address_hash,
            idempotency_key and f"{idempotency_key} {organizer} {address_hash}",
        )

    def _encode(self, letter: Letter, email: str) -> Mail:
        """Encode a rendered mail (`Letter`) as a MIME message, using the service that also makes previews."""
        recipient = mailable_email(email)
        renderer = self._notification.previews
        assert recipient is not None
        message_id = f"ltr_{self._entropy.token(16).hex()}"
        content = renderer.letter(letter, recipient, message_id, self._clock.now_ms())
        return Mail(message_id, letter.sender, recipient, content)

    def _action(
        self, organizer: str, kind: NoticeKind, mail: Mail, address_hash: str, idempotency_key: str
    ) -> AdminAction:
        """Build the task that holds an encrypted mail. Erasure finds the mail by `address_hash`."""
        encrypted = encrypt_secret(
            msgspec.msgpack.encode((mail.recipient, mail.content)),
            self._notification.secret_key,
            self._random_bytes.token(NONCE_BYTES),
            organizer,
            AdminActionKind.DIRECT_MAIL,
        )
        return AdminAction(
            AdminActionKind.DIRECT_MAIL,
            organizer,
            self._clock.now_ms(),
            # For a direct mail, `target` holds the kind of mail.
            target=kind.spec.stored_as or kind.value,
            addresses=(address_hash,),
            payload=encrypted,
            request=idempotency_key,
        )

    async def _render(self, organizer: str, mail: DirectMail, name: str) -> Letter:
        branding = await self._brandings.find(organizer, mail.event)
        # One mail about several booked dates can replace the usual mail for each date. If the organizer has
        # their own template for the usual mail, combine it with the list of dates.
        if mail.replaces and (
            templates := await self._notification.notification_settings.templates(organizer)
        ):
            booked_dates = render_mail(mail, name, branding, self._base_url, "booked_dates.{}.j2")
            if letter := self._notification.previews.customized(booked_dates, mail.replaces, templates):
                return letter
        return render_mail(mail, name, branding, self._base_url)

    async def status(self, number: int | None) -> NoticeStatus:
        """The delivery status of the mail whose number `send` returned."""
        if number is None:  # the address was invalid
            return NoticeStatus.DEAD
        deliveries = await self._notification.deliveries.search(
            NoticeFilter(ids=(direct_mail_id(number, EMAIL),)), None, limit=1
        )
        if not deliveries:
            return NoticeStatus.PENDING
        return NoticeStatus.SUPPRESSED if deliveries[0].shown_status == UNSENT else deliveries[0].status
