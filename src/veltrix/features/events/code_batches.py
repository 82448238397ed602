"""Lists the single-use access codes of a batch, and shows a buyer what a code unlocks.

The codes of a batch are not stored; they are derived from the event's key.
"""

from __future__ import annotations

from typing import Annotated

import msgspec
from msgspec import Meta

from veltrix.domain.codes import locked_ticket_types, times_used
from veltrix.domain.events.event import AccessCode, EventStatus
from veltrix.domain.money.pricing import price_with
from veltrix.domain.outcomes import Refusal
from veltrix.foundation.commands.code_lookup import AccessCodeLookup
from veltrix.foundation.commands.event_cache import CachedEvent, EventCache
from veltrix.foundation.commands.single_use_codes import derive_batch_codes
from veltrix.foundation.schemas.registration_responses import Price
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.operations import EVENTS, PUBLIC, Idempotency, Operation
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest
from veltrix.ports.access import Scope
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock


class SingleUseCode(msgspec.Struct):
    """One code, and whether a seat uses it."""

    code: str
    used: bool


class SingleUseCodes(msgspec.Struct):
    """All codes of a batch."""

    key: str
    label: str
    codes: list[SingleUseCode]


class CodeBody(msgspec.Struct, forbid_unknown_fields=True):
    """A code that somebody entered."""

    code: Annotated[str, Meta(min_length=1, max_length=200)]


class CodePrice(msgspec.Struct):
    """A category that the code applies to, and its price with the code."""

    ticket_type: str = msgspec.field(name="category")
    price: Price


class CodeOut(msgspec.Struct):
    """The categories that a code applies to. `seats_left`: how many more seats it can be used for; null is
    unlimited."""

    ticket_types: list[CodePrice] = msgspec.field(name="categories")
    tickets_left: int | None = msgspec.field(name="seats_left")


class AccessCodeOperations:
    def __init__(
        self,
        queries: Queries,
        clock: Clock,
        event_cache: EventCache,
        typed_codes: AccessCodeLookup,
    ) -> None:
        self._queries = queries
        self._clock = clock
        self._event_cache = event_cache
        self._code_lookup = typed_codes

    @Operation(
        "GET",
        "/v1/events/{event}/code-batches/{batch}",
        "getCodeBatch",
        "List single-use codes",
        EVENTS,
        "The codes of a batch stay the same, so they can be read at any time.",
        scope=Scope.READ,
        returns="The codes",
        problems=("unknown_event", "unknown_batch"),
    )
    async def list_batch(self, batch_id: str, cached_event: CachedEvent) -> SingleUseCodes:
        batch = next(
            (candidate for candidate in cached_event.event.spec.code_batches if candidate.batch == batch_id),
            None,
        )
        if batch is None:
            raise Problem("unknown_batch")
        uses = await self._use_counts(cached_event)
        codes = [
            SingleUseCode(code, times_used(uses, f"{batch.batch}/{number}") > 0)
            for number, code in enumerate(derive_batch_codes(cached_event.hashes, batch))
        ]
        return SingleUseCodes(batch.batch, batch.effect.label, codes)

    @Operation(
        "POST",
        "/v1/events/{event}/codes",
        "checkCode",
        "Check a code",
        PUBLIC,
        "Failed attempts are limited per IP address and event. After 20 wrong codes, one attempt is allowed "
        "every 30 seconds. Valid single-use codes are exempt.",
        open_to=Audience.EVERYBODY,
        idempotency=Idempotency.READ_ONLY,
        example={"code": "K7QM-3F9T-XA2B"},
        returns="The categories that the code applies to, with their prices",
        problems=(
            "unknown_event",
            Refusal.ACCESS_CODE_INVALID,
            Refusal.ACCESS_CODE_USED_UP,
            "too_many_codes",
        ),
    )
    async def check(self, request: HttpRequest, event_id: str, body: CodeBody) -> CodeOut:
        cached_event = await self._event_cache.find(event_id)
        if cached_event.event.status is EventStatus.DRAFT:
            raise Problem("unknown_event")
        code = self.find_valid_code(request, cached_event, body.code)
        uses_left = None
        if code.uses is not None:
            uses_left = code.uses - times_used(await self._use_counts(cached_event), code.hash)
        if uses_left is not None and uses_left <= 0:
            raise Problem(Refusal.ACCESS_CODE_USED_UP.value)
        prices = []
        locked = locked_ticket_types(cached_event.event.spec)
        for ticket_type in cached_event.event.spec.ticket_types:
            needs_code = ticket_type.hidden or ticket_type.key in locked
            type_keys = (ticket_type.key,)
            is_offered = code.unlocks(type_keys) if needs_code else code.applies_to(type_keys)
            if is_offered:
                prices.append(
                    CodePrice(ticket_type.key, Price(price_with(code, ticket_type), ticket_type.currency))
                )
        return CodeOut(prices, uses_left)

    def find_valid_code(self, request: HttpRequest, cached_event: CachedEvent, text: str) -> AccessCode:
        """Return the access code that a buyer entered.

        Raises `Problem` if the code is unknown or not valid now, or if the client has tried too many codes.
        """
        code = self._code_lookup.find(request, cached_event, text)
        now_ms = self._clock.now_ms()
        if code is None or (code.valid is not None and not code.valid.contains(now_ms)):
            raise Problem(Refusal.ACCESS_CODE_INVALID.value)
        return code

    async def _use_counts(self, cached_event: CachedEvent) -> dict[str, int]:
        view = await self._queries.event(cached_event.event.id)
        return {} if view is None else dict(view.code_uses)
