"""Suppressions: addresses that get no mail from an organizer. Only keyed hashes of them are stored."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Annotated, Final

import msgspec
from msgspec import Meta

from veltrix.commands.settings import LiveSettings
from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.notices import CATEGORIES
from veltrix.encoding.encryption import AddressHashes
from veltrix.formatting.email_addresses import spellings
from veltrix.ports.access import Scope
from veltrix.ports.notification.admin_actions import AdminAction, AdminActionKind
from veltrix.ports.notification.settings import EVERY_CATEGORY, OF_PEOPLE, Reason, Suppression
from veltrix.ports.registration import NotificationPorts
from veltrix.ports.system import Clock
from veltrix.schemas.registration_requests import Email, check_email, check_line, email_spellings
from veltrix.schemas.registration_responses import time_of
from veltrix.web.cursors import page_size, read_cursor, write_cursor
from veltrix.web.operations import CURSOR, LIMIT, MAIL, Operation, Param, Shape
from veltrix.web.problems import FaultAt, Problem, invalid_body, invalid_query
from veltrix.web.requests import Answer, Call, json_answer

SUPPRESSION_CATEGORIES: Final = (EVERY_CATEGORY, *CATEGORIES)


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


_decoder = msgspec.json.Decoder(SuppressBody)


@dataclass(frozen=True, slots=True)
class SuppressionService:
    """Operations on suppressions, for the API and the command line. Raise `Problem` for invalid requests."""

    notification_ports: NotificationPorts
    hashes: AddressHashes
    clock: Clock

    async def page(
        self, organizer: str, email: str | None, after: tuple[str, str] | None, limit: int
    ) -> list[Suppression]:
        """An organizer's suppressions after `after`, of all addresses or of one."""
        if email is None:
            return await self.notification_ports.notification_settings.suppressions(organizer, after, limit)
        addresses = address_hashes(self.hashes, organizer, email_spellings("query:email", email))
        found = sorted(
            await suppressions_of(self.notification_ports, organizer, addresses),
            key=lambda each: (each.address, each.category),
        )
        return [each for each in found if after is None or (each.address, each.category) > after][:limit]

    async def add(self, organizer: str, body: SuppressBody) -> tuple[Suppression, bool]:
        """Suppress an address. An existing suppression stays. Returns it, and whether it is new."""
        faults = list(known("/category", body.category))
        if body.detail:
            faults += check_line("/detail", body.detail)
        found = spellings(body.email)
        if not found:
            faults[:0] = check_email("/email", body.email)
        if faults:
            raise invalid_body(*faults)
        address, now_ms = self.hashes.of(organizer, found[0]), self.clock.now_ms()
        made = Suppression(organizer, address, body.category, Reason.MANUAL, now_ms, body.detail)
        new = await self.notification_ports.notification_settings.suppress([made])
        kept = await suppressions_of(self.notification_ports, organizer, [address])
        return next((each for each in kept if each.category == body.category), made), bool(new)

    async def remove(self, organizer: str, named: str, category: str, by: str) -> None:
        """Remove the suppression of an address (or of its hash), and forget its bounces.

        If release 0.1 stored another address under the same hash, that one gets mail again too: nothing
        stored distinguishes them.
        """
        if category not in SUPPRESSION_CATEGORIES:
            raise invalid_query("category", "wrong_value", expected=", ".join(SUPPRESSION_CATEGORIES))
        addresses = [named]
        if "@" in named:
            addresses = address_hashes(self.hashes, organizer, email_spellings("query:email", named))
        removed = False
        for each in await suppressions_of(self.notification_ports, organizer, addresses):
            if each.category == category:
                removed |= await self.notification_ports.notification_settings.unsuppress(
                    organizer, each.address, category
                )
        asked = (organizer, addresses[0])
        if category == EVERY_CATEGORY and asked in await self.notification_ports.deliveries.bounced([asked]):
            now_ms = self.clock.now_ms()
            action = AdminAction(
                AdminActionKind.UNBOUNCE, organizer, now_ms, addresses=(addresses[0],), by=by
            )
            await self.notification_ports.notification_settings.add_action(action)
            removed = True
        if not removed:
            raise Problem("unknown_suppression")


_EMAIL: Final = Param("email", "Only this address.", {"type": "string", "format": "email"})
_CATEGORY: Final = Param(
    "category",
    "The category; `*` is all mail.",
    {"type": "string", "enum": list(SUPPRESSION_CATEGORIES), "default": EVERY_CATEGORY},
)


class Suppressions:
    """Handlers of suppressions."""

    def __init__(
        self,
        clock: Clock,
        settings: LiveSettings,
        notification_ports: NotificationPorts,
        hashes: AddressHashes,
    ) -> None:
        self._settings = settings
        self._notification_ports = notification_ports
        self._service = SuppressionService(notification_ports, hashes, clock)

    @Operation(
        "GET",
        "/v1/suppressions",
        "listSuppressions",
        "List suppressed addresses",
        MAIL,
        "Only a keyed hash of each address is stored.",
        scope=Scope.READ,
        query=(_EMAIL, CURSOR, LIMIT),
        answers={200: Shape(SuppressionPage, meaning="A page")},
        problems=("bad_cursor",),
    )
    async def listed(self, call: Call) -> Answer:
        """A page of an organizer's suppressions, or those of one address."""
        query = call.query("email", "cursor", "limit")
        organizer, limit = call.organizer_key.organizer, page_size(query)
        of = f"{organizer}?{query.get('email', '')}"
        place = read_cursor(query, "suppressions", of, str)
        address, _, category = (place or "").partition(" ")
        after = None if place is None else (address, category)
        found = await self._service.page(organizer, query.get("email"), after, limit + 1)
        page = found[:limit]
        following = None
        if len(found) > limit:
            following = write_cursor("suppressions", of, f"{page[-1].address} {page[-1].category}")
        return json_answer(SuppressionPage([suppression_out(each) for each in page], following))

    @Operation(
        "POST",
        "/v1/suppressions",
        "suppress",
        "Suppress an address",
        MAIL,
        "For all mail (`*`), or for one category. An existing suppression stays as it is.",
        scope=Scope.WRITE,
        body=(
            Shape(
                SuppressBody,
                example={"email": "ada@example.org", "category": "*", "detail": "asked by phone"},
            ),
        ),
        answers={200: Shape(SuppressionOut, meaning="The suppression")},
    )
    async def add(self, call: Call) -> Answer:
        """Suppress an address."""
        body = await call.json(_decoder, self._settings.current.body_max_bytes)
        kept, _ = await self._service.add(call.organizer_key.organizer, body)
        return json_answer(suppression_out(kept))

    @Operation(
        "DELETE",
        "/v1/suppressions/{address}",
        "unsuppress",
        "Remove a suppression",
        MAIL,
        "By e-mail address, or by `address` from the list. `*` also removes the address's bounces.",
        scope=Scope.WRITE,
        query=(_CATEGORY,),
        answers={204: None},
        problems=("unknown_suppression",),
    )
    async def remove(self, call: Call) -> Answer:
        """Remove a suppression."""
        category, key = call.query("category").get("category", EVERY_CATEGORY), call.organizer_key
        await self._service.remove(key.organizer, call.params["address"], category, key.id)
        return Answer(204)

    @Operation(
        "GET",
        "/v1/bounces",
        "listBounces",
        "List bounced addresses",
        MAIL,
        "Addresses that a mail server refused permanently during delivery. Remove one like a suppression.",
        scope=Scope.READ,
        query=(CURSOR, LIMIT),
        answers={200: Shape(BouncePage, meaning="A page")},
        problems=("bad_cursor",),
    )
    async def bounced(self, call: Call) -> Answer:
        """A page of addresses that bounced while mail was sent."""
        query = call.query("cursor", "limit")
        organizer, limit = call.organizer_key.organizer, page_size(query)
        after = read_cursor(query, "bounces", organizer, str) or ""
        found = await self._notification_ports.deliveries.bounces(organizer, after, limit + 1)
        page = found[:limit]
        following = write_cursor("bounces", organizer, page[-1].address) if len(found) > limit else None
        items = [BounceOut(each.address, each.detail, time_of(each.created_ms)) for each in page]
        return json_answer(BouncePage(items, following))


def known(pointer: str, category: str) -> Iterable[FaultAt]:
    """The fault of an unknown category."""
    if category not in SUPPRESSION_CATEGORIES:
        yield FaultAt(pointer, "wrong_value", {"expected": ", ".join(SUPPRESSION_CATEGORIES)})


def address_hashes(hashes: AddressHashes, organizer: str, forms: Iterable[str]) -> list[str]:
    """The hash of each of an address's `spellings`."""
    return [hashes.of(organizer, each) for each in forms]


def hashes_of(signer: Signer, organizer: str, email: str) -> list[str]:
    """The hashes of an address's spellings, the present one first."""
    return address_hashes(AddressHashes.under(signer.secret), organizer, spellings(email))


async def suppressions_of(
    notification_ports: NotificationPorts, organizer: str, addresses: Sequence[str]
) -> list[Suppression]:
    """All suppressions of one address; `addresses` are the hashes of its spellings."""
    kept: list[Suppression] = []
    for address in addresses:
        found = await notification_ports.notification_settings.suppressions(
            organizer, (address, ""), len(SUPPRESSION_CATEGORIES)
        )
        kept += [
            each
            for each in found
            if each.address == address and (address == addresses[0] or each.reason in OF_PEOPLE)
        ]
    return kept


def suppression_out(suppression: Suppression) -> SuppressionOut:
    """The response for a suppression."""
    return SuppressionOut(
        suppression.address,
        suppression.category,
        suppression.reason,
        suppression.reported[0],
        time_of(suppression.created_ms),
    )
