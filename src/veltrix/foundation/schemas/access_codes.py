"""The API bodies of access codes and batches of single-use codes, and their conversion from and to
`EventSpec`.

An access code unlocks ticket types or gives a discount; its text is stored only encrypted. Parsers append
validation errors to `faults`.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Annotated, Final

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.domain import limits
from veltrix.domain.codes import codes_used
from veltrix.domain.events.event import AccessCode, CodeBatch, Discount, DiscountKind, EventSpec, Window
from veltrix.domain.values import replace
from veltrix.formats.encoding.encryption import KeyedHashes
from veltrix.formats.formatting.sanitizing import sanitize_line
from veltrix.foundation.schemas.registration_requests import parse_instant
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.web.problems import FieldFault

CODE_ID_CHARS: Final = 12
Key = Annotated[str, Meta(min_length=1, max_length=64)]
Label = Annotated[str, Meta(max_length=limits.TEXT_MAX_CHARS)]
Instant = Annotated[str, Meta(max_length=40, examples=["2027-03-01T09:00:00Z"])]
Amount = Annotated[int, Meta(ge=0, le=limits.PRICE_MAX_MINOR)]


class DiscountIn(msgspec.Struct, forbid_unknown_fields=True, omit_defaults=True):
    """A discount: set exactly one of `percent`, `amount_minor` and `price_minor`, the new price."""

    percent: Annotated[float, Meta(ge=0, le=100)] | None = None
    amount_minor: Amount | None = None
    price_minor: Amount | None = None
    skips_groups: bool = False


class AccessCodeIn(msgspec.Struct, forbid_unknown_fields=True, omit_defaults=True):
    """An access code. Send `code` for a new one, or `id` to keep an existing one.

    It is valid for `categories`, or for all if that is empty. If it `locks`, these categories require a code;
    without categories, the whole event does. By default, codes lock unless they have a `discount`.
    """

    code: Annotated[str, Meta(min_length=1, max_length=200)] | None = None
    id: Annotated[str, Meta(max_length=CODE_ID_CHARS)] | None = None
    label: Label = ""
    uses: Annotated[int, Meta(ge=1, le=1_000_000)] | None = None
    ticket_types: Annotated[list[Key], Meta(max_length=limits.TICKET_TYPES_MAX)] = msgspec.field(
        default_factory=list, name="categories"
    )
    discount: DiscountIn | None = None
    locks: bool | None = None
    opens_at: Instant | None = None
    closes_at: Instant | None = None


class CodeBatchIn(msgspec.Struct, forbid_unknown_fields=True, omit_defaults=True):
    """A batch of single-use codes, each for one seat. Read them at
    `/v1/events/{event}/code-batches/{key}`."""

    key: Key
    count: Annotated[int, Meta(ge=1, le=limits.CODES_PER_BATCH_MAX)]
    label: Label = ""
    ticket_types: Annotated[list[Key], Meta(max_length=limits.TICKET_TYPES_MAX)] = msgspec.field(
        default_factory=list, name="categories"
    )
    discount: DiscountIn | None = None
    locks: bool | None = None
    opens_at: Instant | None = None
    closes_at: Instant | None = None


class DiscountOut(msgspec.Struct):
    """A discount: exactly one of `percent`, `amount_minor` and `price_minor` is set."""

    percent: float | None
    amount_minor: int | None
    price_minor: int | None
    skips_groups: bool | UnsetType = UNSET


class AccessCodeOut(msgspec.Struct):
    """An access code. `used` is null if it is not known yet.

    `code` is its text, unless only its hash is stored.
    """

    id: str
    label: str
    uses: int | None
    used: int | None
    ticket_types: list[str] = msgspec.field(name="categories")
    discount: DiscountOut | None = None
    locks: bool = True
    opens_at: str | None = None
    closes_at: str | None = None
    code: str | UnsetType = UNSET


class CodeBatchOut(msgspec.Struct):
    """A batch of single-use codes, each for one seat. `used` is null if it is not known yet."""

    key: str
    count: int
    label: str
    ticket_types: list[str] = msgspec.field(name="categories")
    discount: DiscountOut | None
    locks: bool
    opens_at: str | None
    closes_at: str | None
    used: int | None = None


def parse_window(
    pointer: str, opens_at: str | None, closes_at: str | None, faults: list[FieldFault]
) -> Window | None:
    """Return the period between two times, either of which may be missing; None if both are."""
    bounds_ms: list[int | None] = []
    for name, text in (("opens_at", opens_at), ("closes_at", closes_at)):
        ms = None if text is None else parse_instant(text)
        if text is not None and ms is None:
            faults.append(FieldFault(f"{pointer}/{name}", "no_time"))
        bounds_ms.append(ms)
    return None if bounds_ms == [None, None] else Window(*bounds_ms)


def format_opens_at(window: Window | None) -> str | None:
    return None if window is None or window.opens_ms is None else format_timestamp(window.opens_ms)


def format_closes_at(window: Window | None) -> str | None:
    return None if window is None or window.closes_ms is None else format_timestamp(window.closes_ms)


def parse_access_codes(
    bodies: list[AccessCodeIn], hashes: KeyedHashes, existing: Sequence[AccessCode], faults: list[FieldFault]
) -> Iterable[AccessCode]:
    """Yield the codes in a request. `existing` are the event's existing codes, which a body keeps by `id`."""
    by_id = {code.hash[:CODE_ID_CHARS]: code for code in existing}
    for index, body in enumerate(bodies):
        pointer = f"/access_codes/{index}"
        encrypted = None
        if body.code is not None and body.code.strip():
            hashed = hashes.access_code(body.code)
            if text := sanitize_line(body.code):
                encrypted = hashes.encrypt_code(text)
        elif known := by_id.get(body.id or ""):
            hashed, encrypted = known.hash, known.encrypted
        else:
            faults.append(FieldFault(pointer, "unknown_code"))
            continue
        yield replace(_parse_code_terms(pointer, body, hashed, body.uses, faults), encrypted=encrypted)


def parse_code_batches(bodies: list[CodeBatchIn], faults: list[FieldFault]) -> Iterable[CodeBatch]:
    for index, body in enumerate(bodies):
        # A batch has no code hash of its own, and each of its codes can be used once.
        yield CodeBatch(
            body.key,
            body.count,
            _parse_code_terms(f"/code_batches/{index}", body, hashed="", uses=1, faults=faults),
        )


def access_codes_out(
    spec: EventSpec, uses: dict[str, int] | None, hashes: KeyedHashes | None
) -> list[AccessCodeOut]:
    """Return the event's codes, for its organizer; with `hashes`, also their texts."""
    return [
        AccessCodeOut(
            code.hash[:CODE_ID_CHARS],
            code.label,
            code.uses,
            None if uses is None else uses.get(code.hash, 0),
            list(code.ticket_types),
            _discount_out(code.discount),
            code.locks,
            format_opens_at(code.valid),
            format_closes_at(code.valid),
            hashes.decrypt_code(code.encrypted) if hashes and code.encrypted else UNSET,
        )
        for code in spec.access_codes
    ]


def code_batches_out(spec: EventSpec, uses: dict[str, int] | None) -> list[CodeBatchOut]:
    """Return the event's batches, for its organizer."""
    return [
        CodeBatchOut(
            batch.batch,
            batch.count,
            batch.effect.label,
            list(batch.effect.ticket_types),
            _discount_out(batch.effect.discount),
            batch.effect.locks,
            format_opens_at(batch.effect.valid),
            format_closes_at(batch.effect.valid),
            None if uses is None else codes_used(uses, batch.batch),
        )
        for batch in spec.code_batches
    ]


def _parse_code_terms(
    pointer: str, body: AccessCodeIn | CodeBatchIn, hashed: str, uses: int | None, faults: list[FieldFault]
) -> AccessCode:
    discount = (
        None if body.discount is None else _parse_discount(f"{pointer}/discount", body.discount, faults)
    )
    locks_by_default = discount is None
    return AccessCode(
        hashed,
        body.label,
        uses,
        tuple(body.ticket_types),
        discount,
        locks_by_default if body.locks is None else body.locks,
        parse_window(pointer, body.opens_at, body.closes_at, faults),
    )


def _parse_discount(pointer: str, body: DiscountIn, faults: list[FieldFault]) -> Discount | None:
    # Percentages are stored in basis points.
    discounts = [
        Discount(kind, value, body.skips_groups)
        for kind, value in (
            (DiscountKind.PERCENT, None if body.percent is None else round(body.percent * 100)),
            (DiscountKind.AMOUNT, body.amount_minor),
            (DiscountKind.PRICE, body.price_minor),
        )
        if value is not None
    ]
    if len(discounts) != 1:
        faults.append(FieldFault(pointer, "one_discount"))
        return None
    return discounts[0]


def _discount_out(discount: Discount | None) -> DiscountOut | None:
    if discount is None:
        return None
    value = discount.value
    return DiscountOut(
        value / 100 if discount.kind is DiscountKind.PERCENT else None,
        value if discount.kind is DiscountKind.AMOUNT else None,
        value if discount.kind is DiscountKind.PRICE else None,
        discount.skips_groups or UNSET,
    )
