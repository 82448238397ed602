"""Suppressions: addresses to which an organizer sends no mail, or no mail of one category, such as reminders.

This module has the API operations, and the service that they share with the command line. Addresses are never
stored in plain text, so `Suppression.address` is a keyed hash.

A stored hash may be of another spelling, such as `ada@strasse.de` for `ada@straße.de`. A lookup
therefore tries the hash of each spelling, the canonical one first. New suppressions use the canonical one.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Annotated, Final

import msgspec
from msgspec import Meta

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.mail.spec import OPTIONAL_CATEGORIES
from veltrix.features.messaging.lifted_suppressions import LiftedSuppressions
from veltrix.formats.encoding.encryption import AddressHashes
from veltrix.formats.formatting.email_addresses import stored_email_forms
from veltrix.foundation.schemas.registration_requests import Email, check_email, check_line, email_spellings
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.web.cursors import encode_cursor, page_size, parse_cursor
from veltrix.foundation.web.operations import CURSOR, LIMIT, MAIL, Operation, QueryParam
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body, invalid_query
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.notification.admin_actions import AdminAction, AdminActionKind
from veltrix.ports.notification.settings import EVERY_CATEGORY, USER_CHOSEN_REASONS, Reason, Suppression
from veltrix.ports.registration import NotificationPorts
from veltrix.ports.system import Clock

SUPPRESSION_CATEGORIES: Final = (EVERY_CATEGORY, *OPTIONAL_CATEGORIES)


class SuppressBody(msgspec.Struct, forbid_unknown_fields=True):
    """An address that gets no more mail, or none of one category."""

    email: Email
    category: Annotated[str, Meta(max_length=64, examples=list(SUPPRESSION_CATEGORIES))] = EVERY_CATEGORY
    detail: Annotated[str, Meta(max_length=limits.SUPPRESSION_DETAIL_MAX_CHARS)] = ""


class SuppressionOut(msgspec.Struct):
    """A suppression. `address` is a hash of the e-mail address, which is not stored."""

    address: str
    category: str
    reason: Reason
    detail: str
    created_at: str


class SuppressionPage(msgspec.Struct):
    """A page of suppressions."""

    items: list[SuppressionOut]
    next_cursor: str | None


class BounceOut(msgspec.Struct):
    """An address that a mail server permanently rejected while mail was sent."""

    address: str
    detail: str
    created_at: str


class BouncePage(msgspec.Struct):
    """A page of bounced addresses."""

    items: list[BounceOut]
    next_cursor: str | None


@dataclass(frozen=True, slots=True)
class SuppressionService:
    """Operations on suppressions, for the API and the command line. Raise `Problem` for invalid requests."""

    notification_ports: NotificationPorts
    hashes: AddressHashes
    clock: Clock
    lifted: LiftedSuppressions | None
    """Records removed unsubscriptions and complaints, so that a restore can reinstate those that a stolen
    API key removed. None on the command line, which needs no API key."""

    async def page(
        self, organizer: str, email: str | None, after: tuple[str, str] | None, limit: int
    ) -> list[Suppression]:
        """Return a page of suppressions, optionally for one `email`.

        `after` is an (address, category) cursor.
        """
        if email is None:
            return await self.notification_ports.notification_settings.suppressions(organizer, after, limit)
        spelling_hashes = address_hashes(self.hashes, organizer, email_spellings("query:email", email))
        suppressions = sorted(
            await suppressions_of(self.notification_ports, organizer, spelling_hashes),
            key=lambda suppression: (suppression.address, suppression.category),
        )
        return [
            suppression
            for suppression in suppressions
            if after is None or (suppression.address, suppression.category) > after
        ][:limit]

    async def add(self, organizer: str, body: SuppressBody) -> tuple[Suppression, bool]:
        """Suppress an address unless it already is. Return the suppression and whether it is new."""
        faults = list(validate_category("/category", body.category))
        if body.detail:
            faults += check_line("/detail", body.detail)
        spellings = stored_email_forms(body.email)
        if not spellings:
            faults = [*check_email("/email", body.email), *faults]
        if faults:
            raise invalid_body(*faults)
        address_hash = self.hashes.of(organizer, spellings[0])
        now_ms = self.clock.now_ms()
        suppression = Suppression(organizer, address_hash, body.category, Reason.MANUAL, now_ms, body.detail)
        added = await self.notification_ports.notification_settings.suppress([suppression])
        stored = await suppressions_of(self.notification_ports, organizer, [address_hash])
        current = next((existing for existing in stored if existing.category == body.category), suppression)
        return current, bool(added)

    async def remove(self, organizer: str, address: str, category: str, by: str) -> None:
        """Remove the suppression of an address, given in plain text or as its hash.

        Removing the suppression of all mail also clears the address's bounces. `by` identifies who asked.

        Two different addresses can share a stored hash (see `stored_email_forms`). Both then get mail again,
        because the stored data cannot distinguish them.
        """
        if category not in SUPPRESSION_CATEGORIES:
            raise invalid_query("category", "wrong_value", expected=", ".join(SUPPRESSION_CATEGORIES))
        spelling_hashes = [address]
        if "@" in address:
            spelling_hashes = address_hashes(self.hashes, organizer, email_spellings("query:email", address))
        removed = False
        for suppression in await suppressions_of(self.notification_ports, organizer, spelling_hashes):
            if suppression.category == category:
                if self.lifted:
                    await self.lifted.add(suppression, self.clock.now_ms())
                removed |= await self.notification_ports.notification_settings.unsuppress(
                    organizer, suppression.address, category
                )
        recipient = (organizer, spelling_hashes[0])
        if category == EVERY_CATEGORY and recipient in await self.notification_ports.deliveries.bounced(
            [recipient]
        ):
            now_ms = self.clock.now_ms()
            # Bounces are stored by the notification service, so ask that service to clear them.
            action = AdminAction(
                AdminActionKind.UNBOUNCE, organizer, now_ms, addresses=(spelling_hashes[0],), by=by
            )
            await self.notification_ports.notification_settings.add_action(action)
            removed = True
        if not removed:
            raise Problem("unknown_suppression")


_EMAIL: Final = QueryParam("email", "Only this address.", {"type": "string", "format": "email"})
_CATEGORY: Final = QueryParam(
    "category",
    "The category; `*` is all mail.",
    {"type": "string", "enum": list(SUPPRESSION_CATEGORIES), "default": EVERY_CATEGORY},
)


class SuppressionOperations:
    def __init__(
        self,
        clock: Clock,
        notification_ports: NotificationPorts,
        hashes: AddressHashes,
        lifted: LiftedSuppressions,
    ) -> None:
        self._notification_ports = notification_ports
        self._service = SuppressionService(notification_ports, hashes, clock, lifted)

    @Operation(
        "GET",
        "/v1/suppressions",
        "listSuppressions",
        "List suppressed addresses",
        MAIL,
        "Only a keyed hash of each address is stored.",
        scope=Scope.READ,
        query=(_EMAIL, CURSOR, LIMIT),
        returns="A page",
        problems=("bad_cursor",),
    )
    async def list_suppressions(self, organizer: str, query: Query) -> SuppressionPage:
        """A page of an organizer's suppressions, or those of one address."""
        limit = page_size(query)
        cursor_scope = f"{organizer}?{query.get('email', '')}"
        position = parse_cursor(query, "suppressions", cursor_scope, str)
        address_hash, _, category = (position or "").partition(" ")
        after = None if position is None else (address_hash, category)
        suppressions = await self._service.page(organizer, query.get("email"), after, limit + 1)
        page = suppressions[:limit]
        next_cursor = None
        if len(suppressions) > limit:
            next_cursor = encode_cursor(
                "suppressions", cursor_scope, f"{page[-1].address} {page[-1].category}"
            )
        return SuppressionPage([suppression_out(suppression) for suppression in page], next_cursor)

    @Operation(
        "POST",
        "/v1/suppressions",
        "suppress",
        "Suppress an address",
        MAIL,
        "For all mail (`*`), or for one category. An existing suppression stays as it is.",
        scope=Scope.WRITE,
        replay="_replay_addition",
        example={"email": "ada@example.org", "category": "*", "detail": "asked by phone"},
        returns="The suppression",
    )
    async def add(self, organizer: str, body: SuppressBody) -> SuppressionOut:
        suppression, _ = await self._service.add(organizer, body)
        return suppression_out(suppression)

    async def _replay_addition(self, organizer: str, body: SuppressBody) -> SuppressionOut:
        """Answer a repeated `add` request (same Idempotency-Key) without adding the suppression again."""
        for suppression in await self._service.page(organizer, body.email, None, limits.PAGE_MAX_ROWS):
            if suppression.category == body.category:
                return suppression_out(suppression)
        raise Problem("unknown_suppression")

    @Operation(
        "DELETE",
        "/v1/suppressions/{address}",
        "unsuppress",
        "Remove a suppression",
        MAIL,
        "By e-mail address, or by `address` from the list. `*` also removes the address's bounces.",
        scope=Scope.WRITE,
        query=(_CATEGORY,),
        problems=("unknown_suppression",),
    )
    async def remove(self, key: ApiKey, address: str, query: Query) -> None:
        category = query.get("category", EVERY_CATEGORY)
        await self._service.remove(key.organizer, address, category, key.id)

    @Operation(
        "GET",
        "/v1/bounces",
        "listBounces",
        "List bounced addresses",
        MAIL,
        "Addresses that a mail server refused permanently during delivery. Remove one like a suppression.",
        scope=Scope.READ,
        query=(CURSOR, LIMIT),
        returns="A page",
        problems=("bad_cursor",),
    )
    async def list_bounces(self, organizer: str, query: Query) -> BouncePage:
        """A page of addresses that bounced while mail was sent."""
        limit = page_size(query)
        after = parse_cursor(query, "bounces", organizer, str) or ""
        bounces = await self._notification_ports.deliveries.bounces(organizer, after, limit + 1)
        page = bounces[:limit]
        next_cursor = encode_cursor("bounces", organizer, page[-1].address) if len(bounces) > limit else None
        items = [
            BounceOut(bounce.address, bounce.detail, format_timestamp(bounce.created_ms)) for bounce in page
        ]
        return BouncePage(items, next_cursor)


def validate_category(pointer: str, category: str) -> Iterable[FieldFault]:
    if category not in SUPPRESSION_CATEGORIES:
        yield FieldFault(pointer, "wrong_value", {"expected": ", ".join(SUPPRESSION_CATEGORIES)})


def address_hashes(hashes: AddressHashes, organizer: str, forms: Iterable[str]) -> list[str]:
    """Return the hash of each spelling of an address."""
    return [hashes.of(organizer, form) for form in forms]


def email_hashes(signer: Signer, organizer: str, email: str) -> list[str]:
    """The hashes of an address's spellings, the canonical one first."""
    return address_hashes(AddressHashes.from_secret(signer.secret), organizer, stored_email_forms(email))


async def suppressions_of(
    notification_ports: NotificationPorts, organizer: str, addresses: Sequence[str]
) -> list[Suppression]:
    """Return all suppressions of one address. `addresses` are the hashes of its spellings.

    Under the first, canonical spelling, every suppression counts. Another spelling may be another mailbox, so
    its bounces and complaints are ignored; only unsubscriptions and manual suppressions count.
    """
    suppressions: list[Suppression] = []
    for address_hash in addresses:
        # Rows are sorted by (hash, category), so this page starts with all rows of the hash, if any.
        page = await notification_ports.notification_settings.suppressions(
            organizer, (address_hash, ""), len(SUPPRESSION_CATEGORIES)
        )
        suppressions += [
            suppression
            for suppression in page
            if suppression.address == address_hash
            and (address_hash == addresses[0] or suppression.reason in USER_CHOSEN_REASONS)
        ]
    return suppressions


async def suppressed_categories(
    notification_ports: NotificationPorts, organizer: str, addresses: Sequence[str]
) -> list[frozenset[str]]:
    """Return the suppressed mail categories of each address hash. A bounce suppresses all categories."""
    if not addresses:
        return []
    recipients = [(organizer, address) for address in addresses]
    suppressed = await notification_ports.notification_settings.suppressed(recipients)
    bounced = await notification_ports.deliveries.bounced(recipients)
    return [
        frozenset(SUPPRESSION_CATEGORIES)
        if recipient in bounced or EVERY_CATEGORY in suppressed.get(recipient, ())
        else suppressed.get(recipient, frozenset())
        for recipient in recipients
    ]


def suppression_out(suppression: Suppression) -> SuppressionOut:
    return SuppressionOut(
        suppression.address,
        suppression.category,
        suppression.reason,
        suppression.reported[0],  # the detail text, without the id of the reported mail
        format_timestamp(suppression.created_ms),
    )
