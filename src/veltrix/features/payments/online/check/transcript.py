"""Records the responses of a provider without secrets or personal data, so that tests can replay them.

A response keeps its shape, but only the listed fields keep their values.
"""

from __future__ import annotations

import re
from typing import Annotated, Any, Final

import msgspec
from msgspec import Meta

from veltrix.ports.payment_setup import Send

_TRANSCRIPT_EXCHANGES_MAX: Final = 200
_LIST_ITEMS_MAX: Final = 20  # longer lists in a response are truncated

_KEPT_FIELDS: Final = re.compile(
    r"id|object|resource|type|mode|livemode|method|currency|value|fee|amount(_total|_refunded)?|code|param|field"
    r"|(payment_|reconciliation_)?status|reporting_category|created|createdAt|settledAt|arrival_date|has_more"
    r"|disputed|isCancelable|paymentId|payment_intent|enabled_events"
)
_FREE_FORM_FIELDS: Final = (
    "metadata",
    "details",
    "custom_fields",
    "customer_details",
    "individual",
    "company",
)
"""Fields with arbitrary third-party content, in which even the names in `_KEPT_FIELDS` are not safe."""
_OWN_VALUE: Final = re.compile(r"chk_[0-9a-f]+(-\w+)*|https?://[^@?]+/payment-notices/[\w/-]+")
"""Values that we generated and that are safe to keep: a check's ids and our webhook URLs."""
_NEXT_PAGE: Final = re.compile(r"[?&](from=\w+)")


class ProviderExchange(msgspec.Struct):
    """A request to the provider, and its response without secrets or personal data."""

    request: Annotated[str, Meta(description="The method and path", examples=["GET /v1/balance"])]
    status: Annotated[int, Meta(description="The response's HTTP status", examples=[200])]
    response: Annotated[str, Meta(description="The response as JSON; empty if it was none", examples=["{}"])]


async def record_exchange(transcript: list[ProviderExchange], request: str, send: Send) -> tuple[int, bytes]:
    status, body = await send()
    try:
        response = msgspec.json.encode(_redact(msgspec.json.decode(body))).decode()
    except msgspec.DecodeError:
        response = ""
    if len(transcript) < _TRANSCRIPT_EXCHANGES_MAX:
        transcript.append(ProviderExchange(request, status, response))
    return status, body


def _redact(value: Any, field: str = "") -> Any:
    if isinstance(value, list):
        return [_redact(item, field) for item in value[:_LIST_ITEMS_MAX]]
    if isinstance(value, dict):
        if field in _FREE_FORM_FIELDS:
            return {name: item for name, item in value.items() if _OWN_VALUE.fullmatch(str(item))}
        return {name: _redact(item, name) for name, item in value.items()}
    if _KEPT_FIELDS.fullmatch(field) or _OWN_VALUE.fullmatch(str(value)):
        return value
    if field == "href" and (cursor := _NEXT_PAGE.search(str(value))):
        return f"?{cursor[1]}"
    # Other types become their empty value: 0, False or None.
    return "…" if isinstance(value, str) else type(value)()
