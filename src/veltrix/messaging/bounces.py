"""Handles bounces: reads a mail server's report about a notice, and suppresses the address if needed."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.encoding.encryption import AddressHashes, PayloadBroken, decrypt_payload
from veltrix.formatting.email_addresses import canonical_email
from veltrix.messaging.bounce_parser import Fault, Report, Said, Unusable, read_report
from veltrix.observability.logging import get_logger
from veltrix.ports.access import Scope
from veltrix.ports.notification.notices import Deliveries, Notice, Wanted
from veltrix.ports.notification.settings import EVERY_CATEGORY, Reason, Suppression, Suppressions
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock
from veltrix.ports.vault import Vault
from veltrix.web.operations import MAIL, Operation, Shape
from veltrix.web.problems import FaultAt, Problem, invalid_body
from veltrix.web.requests import Answer, Call, json_answer, require_type

_log = get_logger("registration")
TYPES: Final = ("message/rfc822", "multipart/report", "text/plain", "application/octet-stream")
_EXAMPLE: Final = (
    "From: MAILER-DAEMON@mx.example.org\r\nTo: no-reply@tickets.example.org\r\n"
    "Content-Type: multipart/report; report-type=delivery-status; boundary=b\r\n\r\n"
    "--b\r\nContent-Type: message/delivery-status\r\n\r\nReporting-MTA: dns; mx.example.org\r\n\r\n"
    "Final-Recipient: rfc822; ada@example.org\r\nAction: failed\r\nStatus: 5.1.1\r\n\r\n"
    "--b\r\nContent-Type: text/rfc822-headers\r\n\r\n"
    f"Message-ID: <ntc_{'0' * 32}@tickets.example.org>\r\n\r\n--b--\r\n"
)
_ENDS: Final = {Said.HARD: Reason.BOUNCE, Said.COMPLAINT: Reason.COMPLAINT}
_NAMED_MAX: Final = 4
FAULTS: Final = {
    Fault.EMPTY: "report_empty",
    Fault.TOO_LARGE: "report_too_large",
    Fault.NO_REPORT: "report_no_report",
    Fault.BROKEN: "report_broken",
    Fault.NO_STATUS: "report_no_status",
    Fault.TOO_MANY: "report_too_many",
    Fault.NO_NOTICE: "report_no_notice",
}
"""The code of the error text for each fault."""


class Taken(msgspec.Struct):
    """What a report says, and what was done. `suppressed`: nothing more is sent to the notice's address.

    `said` is `hard` (the mailbox does not exist), `complaint`, `soft` (only logged; the mailbox may be full)
    or `delivered` (also for delayed mail).
    """

    notice: str
    said: Said
    status: str
    suppressed: bool


@dataclass(frozen=True, slots=True)
class BounceHandler:
    """Handles bounce reports, for the API and the command line."""

    suppressions: Suppressions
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
        "A raw delivery status notification (RFC 3464) or complaint (ARF, RFC 5965). Addresses that "
        "do not exist, and those of people who complained, are suppressed.",
        scope=Scope.WRITE,
        body=(Shape(None, TYPES[0], "The report", example=_EXAMPLE), Shape(None, TYPES[-1], "The report")),
        answers={200: Shape(Taken, meaning="What the report says, and what was done")},
        problems=("unknown_notice",),
    )
    async def report(self, call: Call) -> Answer:
        """Handle a report about one of the organizer's notices."""
        if b"content-type" in call.headers:
            require_type(call.headers[b"content-type"], TYPES)
        raw = await call.body(limits.REPORT_MAX_BYTES)
        try:
            return json_answer(await self.take(raw, call.organizer_key.organizer))
        except Unusable as unusable:
            raise invalid_body(FaultAt("", FAULTS[unusable.fault])) from None

    async def take(self, raw: bytes, organizer: str | None = None) -> Taken:
        """Handle a report about a notice of this organizer, or of any.

        Raises `Unusable`, or `Problem` unknown_notice.
        """
        report = read_report(raw)
        notice = await self._notice(report, organizer)
        if notice is None:
            raise Problem("unknown_notice")
        suppressed = False
        reason = _ENDS.get(report.said)
        if reason is not None:
            suppressed = await self._suppress(notice, reason, report.status)
        _log.info(
            "mail_came_back",
            notice=notice.id,
            event=notice.event,
            said=report.said.value,
            status=report.status,
            suppressed=suppressed,
        )
        return Taken(notice.id, report.said, report.status, suppressed)

    async def _notice(self, report: Report, organizer: str | None) -> Notice | None:
        """The notice that the report names. Tokens are signed, and Message-IDs cannot be guessed."""
        named = [self.signer.read_bounce(token) for token in report.tokens[:_NAMED_MAX]]
        ids = [each for each in named if each is not None] or list(report.notices[:_NAMED_MAX])
        if not ids:
            return None
        found = await self.deliveries.search(Wanted(organizer=organizer, ids=tuple(ids)), None, _NAMED_MAX)
        return next((each.notice for each in found if not each.notice.to_endpoint), None)

    async def _suppress(self, notice: Notice, reason: Reason, status: str) -> bool:
        """Suppress the address that the notice was sent to. Addresses in the report are ignored: anybody who
        got a mail could send a report that names somebody else."""
        email = await self._address(notice)
        if email is None:
            return False
        address = self.hashes.of(notice.organizer, email)
        now_ms = self.clock.now_ms()
        await self.suppressions.suppress(
            [Suppression(notice.organizer, address, EVERY_CATEGORY, reason, now_ms, f"{status} {notice.id}")]
        )
        return True

    async def _address(self, notice: Notice) -> str | None:
        """The notice's canonical address; None if the person was erased or the registration transferred
        since."""
        registration = await self.queries.registration(notice.registration)
        if registration is None:
            return None
        boxes = [registration.box, *(seat.box for seat in registration.seats if seat.box is not None)]
        box = next((each for each in boxes if each.key_id == notice.key_id), None)
        if box is None and registration.person == notice.recipient:
            box = registration.box  # changed since, by the same person
        if box is None:
            return None
        keys = await self.vault.keys([box.key_id])
        try:
            person = decrypt_payload(box, notice.event, keys.get(box.key_id))
        except PayloadBroken as error:
            _log.error("box_broken", key=box.key_id, error=str(error))
            return None
        return None if person is None else canonical_email(person.email)
