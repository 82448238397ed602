"""Acts on bounce reports and spam complaints.

For example, a ticket mail to ada@example.org comes back with "5.1.1 no such user". The report quotes the
mail's id, which leads to our record of the mail (`Notice`) and of the attempts to send it (`Delivery`). The
mail is marked as failed, and Ada's address is suppressed: the organizer sends nothing more to it.

A `Notice` has no readable address, so the address is recovered from the registration's encrypted personal
data. The suppression list stores only its hash.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.features.messaging.bounce_parser import (
    BounceReport,
    ReportFault,
    Said,
    UnusableReport,
    parse_bounce_report,
)
from veltrix.formats.encoding.encryption import AddressHashes, DecryptionError, decrypt_payload
from veltrix.formats.formatting.email_addresses import canonical_email
from veltrix.foundation.web.operations import MAIL, BodySchema, Operation
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.requests import HttpRequest, require_media_type
from veltrix.observability.logging import get_logger
from veltrix.ports.access import Scope
from veltrix.ports.notification.admin_actions import AdminAction, AdminActionKind
from veltrix.ports.notification.notices import Deliveries, Delivery, Notice, NoticeFilter, NoticeStatus
from veltrix.ports.notification.settings import (
    EVERY_CATEGORY,
    NotificationSettingsStore,
    Reason,
    Suppression,
)
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock
from veltrix.ports.vault import Vault

_log = get_logger("registration")

SENDING_LIMIT_ATTEMPTS: Final = 72  # outlasts three daily limits
REPORT_MEDIA_TYPES: Final = ("message/rfc822", "multipart/report", "text/plain", "application/octet-stream")
_EXAMPLE: Final = (
    "From: MAILER-DAEMON@mx.example.org\r\nTo: no-reply@tickets.example.org\r\n"
    "Content-Type: multipart/report; report-type=delivery-status; boundary=b\r\n\r\n"
    "--b\r\nContent-Type: message/delivery-status\r\n\r\nReporting-MTA: dns; mx.example.org\r\n\r\n"
    "Final-Recipient: rfc822; ada@example.org\r\nAction: failed\r\nStatus: 5.1.1\r\n\r\n"
    "--b\r\nContent-Type: text/rfc822-headers\r\n\r\n"
    f"Message-ID: <ntc_{'0' * 32}@tickets.example.org>\r\n\r\n--b--\r\n"
)
_SUPPRESSION_REASONS: Final = {Said.HARD: Reason.BOUNCE, Said.COMPLAINT: Reason.COMPLAINT}
_REFERENCES_MAX: Final = 4
"""How many of the mail ids or tokens that a report quotes are looked up."""
REPORT_FAULT_CODES: Final = {
    ReportFault.EMPTY: "report_empty",
    ReportFault.TOO_LARGE: "report_too_large",
    ReportFault.NO_REPORT: "report_no_report",
    ReportFault.BROKEN: "report_broken",
    ReportFault.NO_STATUS: "report_no_status",
    ReportFault.TOO_MANY: "report_too_many",
    ReportFault.NO_NOTICE: "report_no_notice",
}
"""The code of the error text for each fault."""


class Taken(msgspec.Struct):
    """A parsed bounce report and the action taken. `suppressed`: nothing more is sent to the notice's
    address.

    `said` is `hard` (the mailbox does not exist), `complaint`, `soft` (the mailbox may be full)
    or `delivered` (also for delayed mail).
    """

    notice: str
    said: Said
    status: str
    suppressed: bool


@dataclass(frozen=True, slots=True)
class BounceHandler:
    """Handles bounce reports, for the API and the command line."""

    store: NotificationSettingsStore
    deliveries: Deliveries
    queries: Queries
    vault: Vault
    signer: Signer
    hashes: AddressHashes
    clock: Clock

    @Operation(
        "POST",
        "/v1/bounces",
        "reportBounce",
        "Report a bounce",
        MAIL,
        "A raw failure notice, in RFC 3464 or any other format, or a complaint (RFC 5965). Addresses that "
        "do not exist, and those of people who complained, are suppressed.",
        scope=Scope.WRITE,
        upload_max_bytes=limits.REPORT_MAX_BYTES,
        replay="_replay_report",
        body=(
            BodySchema(None, REPORT_MEDIA_TYPES[0], "The report", example=_EXAMPLE),
            BodySchema(None, REPORT_MEDIA_TYPES[-1], "The report"),
        ),
        returns="The parsed report and the action taken",
        problems=("unknown_notice",),
    )
    async def report(self, request: HttpRequest, organizer: str) -> Taken:
        if b"content-type" in request.headers:
            require_media_type(request.headers[b"content-type"], REPORT_MEDIA_TYPES)
        raw = await request.body(limits.REPORT_MAX_BYTES)
        try:
            return await self.process(raw, organizer)
        except UnusableReport as error:
            raise invalid_body(FieldFault("", REPORT_FAULT_CODES[error.fault])) from None

    async def _replay_report(self, request: HttpRequest, organizer: str) -> Taken:
        """Return the response to a repeated request, without processing the report again."""
        report = parse_bounce_report(await request.body(limits.REPORT_MAX_BYTES))
        delivery = await self._find_delivery(report, organizer)
        notice = delivery.notice
        address_hash = await self._address_hash(notice) if report.kind in _SUPPRESSION_REASONS else None
        suppressed = address_hash is not None and bool(
            await self.store.suppressed([(notice.organizer, address_hash)])
        )
        return Taken(notice.id, report.kind, report.status, suppressed)

    async def process(self, raw: bytes, organizer: str | None = None) -> Taken:
        """Process a raw report about a notice of this organizer, or of any organizer if None.

        Raises the parser's error for an unusable report, or `Problem` unknown_notice.
        """
        report = parse_bounce_report(raw)
        delivery = await self._find_delivery(report, organizer)
        notice = delivery.notice
        if report.has_failed:
            await self.store.add_action(self._action_after_failure(report, delivery))
        suppressed = False
        reason = _SUPPRESSION_REASONS.get(report.kind)
        if reason is not None:
            suppressed = await self._suppress(notice, reason, report.status)
        _log.info(
            "mail_came_back",
            notice=notice.id,
            event=notice.event,
            said=report.kind.value,
            status=report.status,
            suppressed=suppressed,
        )
        return Taken(notice.id, report.kind, report.status, suppressed)

    def _action_after_failure(self, report: BounceReport, delivery: Delivery) -> AdminAction:
        """Return a task for the notification service: drop the mail, or resend it if it hit a sending limit.

        The mail account's other mails are not paused, because any recipient could forge such a report.
        """
        notice = delivery.notice
        kind = AdminActionKind.DROP
        detail = f"it came back: {report.status}"
        notice_filter = NoticeFilter(ids=(notice.id,))
        if report.is_over_limit and delivery.attempts < SENDING_LIMIT_ATTEMPTS:
            kind = AdminActionKind.REPLAY
            detail = f"bounce: sending limit {report.status}".rstrip()
            notice_filter = NoticeFilter(ids=(notice.id,), statuses=frozenset({NoticeStatus.ACCEPTED}))
        # The time identifies the attempt. Its number is used again if the server was unreachable.
        idempotency_key = f"bounce {notice.id} {delivery.tried_ms}"
        return AdminAction(
            kind, notice.organizer, self.clock.now_ms(), notice_filter, detail, request=idempotency_key
        )

    async def _find_delivery(self, report: BounceReport, organizer: str | None) -> Delivery:
        """Return the delivery that the report refers to, or raise `Problem`.

        The reference can be trusted because tokens are signed and ids cannot be guessed.
        """
        token_ids = [self.signer.read_bounce(token) for token in report.tokens[:_REFERENCES_MAX]]
        ids = [notice_id for notice_id in token_ids if notice_id is not None] or list(
            report.notices[:_REFERENCES_MAX]
        )
        if ids:
            notice_filter = NoticeFilter(organizer=organizer, ids=tuple(ids))
            for delivery in await self.deliveries.search(notice_filter, None, _REFERENCES_MAX):
                if not delivery.notice.to_endpoint:  # webhooks are notices too, but cannot bounce
                    return delivery
        raise Problem("unknown_notice")

    async def _suppress(self, notice: Notice, reason: Reason, status: str) -> bool:
        """Suppress the address that the notice was sent to, and return whether it was found.

        Addresses in the report are ignored, because any recipient could send a report that names somebody
        else.
        """
        address_hash = await self._address_hash(notice)
        if address_hash is None:
            return False
        now_ms = self.clock.now_ms()
        await self.store.suppress(
            [
                Suppression(
                    notice.organizer, address_hash, EVERY_CATEGORY, reason, now_ms, f"{status} {notice.id}"
                )
            ]
        )
        return True

    async def _address_hash(self, notice: Notice) -> str | None:
        """Return the hash of the address that the notice was sent to.

        Return None for a mail to the organizer's team, or if the person was erased or the registration
        transferred since.
        """
        if notice.kind in (NoticeKind.SIGN_IN, NoticeKind.INVITATION):
            return None
        if notice.is_news:
            return notice.recipient
        if notice.is_direct:
            # A direct mail was queued as a task with the number `notice.seq`, which holds the address hash.
            actions = await self.store.actions(after_seq=notice.seq - 1, limit=1)
            return next(
                (address_hash for action in actions if action.payload for address_hash in action.addresses),
                None,
            )
        registration = await self.queries.registration(notice.registration)
        if registration is None:
            return None
        # The contact and each attendee have their own encrypted data. The key id shows who got the mail.
        payloads = [
            registration.payload,
            *(
                ticket.payload
                for ticket in registration.guests(with_ended=True)
                if ticket.payload is not None
            ),
        ]
        payload = next((candidate for candidate in payloads if candidate.key_id == notice.key_id), None)
        if payload is None and registration.person == notice.recipient:
            payload = registration.payload  # the same contact has edited their encrypted details since
        if payload is None:
            return None
        keys = await self.vault.keys([payload.key_id])
        try:
            person = decrypt_payload(payload, notice.event, keys.get(payload.key_id))
        except DecryptionError as error:
            _log.error("box_broken", key=payload.key_id, error=str(error))
            return None
        email = None if person is None else canonical_email(person.email)
        return None if email is None else self.hashes.of(notice.organizer, email)
