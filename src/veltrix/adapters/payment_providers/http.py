"""Sends requests to payment providers. Responses are never logged, because they contain personal data."""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Mapping
from copy import copy
from http import HTTPStatus
from typing import Any, Final, Protocol, Self, TypeVar
from urllib.parse import unquote, urlencode

import msgspec

from veltrix.adapters.outbound.retry_after import retry_after_s
from veltrix.adapters.outbound.route import Route
from veltrix.adapters.payment_providers.transport import Transport
from veltrix.domain.money.currencies import MINOR_DIGITS
from veltrix.ports.errors import OutcomeUnknown, Rejected, Unavailable
from veltrix.ports.payment_provider import (
    CheckoutRequest,
    NotPermitted,
    ProviderAccount,
    RateLimit,
    RefundOrder,
    TooManyRequests,
)
from veltrix.ports.payment_setup import Interceptor

_CONFLICT_STATUSES: Final = frozenset({409, 425})
_AUTH_ERRORS: Final = {401: Rejected, 403: NotPermitted}
_DETAIL_MAX_CHARS: Final = 300
_PRIVATE_WORD: Final = re.compile(
    r"""
    \* | acct_ | [a-z]k_(test|live)_  # a partly masked key, an account's id, or a key
    | @                               # an email address
    | /[^/\d]*\d                      # a link with a token, unlike those to the provider's help
    | \d{9}                           # the number of a card or a bank account
    """,
    re.VERBOSE,
)
"""Finds what an error message must not quote, because the message is stored, logged and shown."""
_SAFE_PATH: Final = re.compile(r"(/[\w-][\w.-]{0,254})+", re.ASCII)
"""Matches safe paths. Ids from requests and webhooks must not break the URL, begin a query or be `..`."""

T = TypeVar("T")


class Conflict(Unavailable):
    """The provider is still working on this request, or on one like it."""


class InvalidRequest(Rejected):
    """The API key may make this kind of request, but the provider refuses its content."""


class ProviderMetrics(Protocol):
    def provider_request(self, provider: str, outcome: str) -> None:
        """Count a request with the outcome `ok`, `refused`, `throttled` or `failed`."""


class _ErrorDetails(msgspec.Struct):
    """The reason for a refusal: a code or title, the parameter or field, and an explanation."""

    code: str | None = None
    title: str | None = None
    param: str | None = None
    field: str | None = None
    message: str | None = None
    detail: str | None = None


class _ErrorResponse(_ErrorDetails):
    error: _ErrorDetails | None = None


class ProviderHttp:
    """The HTTP client for one provider's API."""

    def __init__(
        self, name: str, base_url: str, headers: dict[str, str], metrics: ProviderMetrics | None, route: Route
    ) -> None:
        self._name = name
        self._base_url = base_url.rstrip("/")
        self._headers = headers
        self._metrics = metrics
        self._transport = Transport(name, route)
        self.interceptor: Interceptor = lambda _request, send: send()

    async def request(
        self,
        method: str,
        path: str,
        secret: str,
        type_: type[T],
        *,
        key: str = "",
        query: dict[str, Any] | None = None,
        form: dict[str, str] | None = None,
        json: dict[str, Any] | None = None,
        on_headers: Callable[[Mapping[str, str]], None] = lambda _: None,
    ) -> T:
        """Send a request and decode the response as `type_`.

        `key` is the idempotency key. `on_headers` gets the response's headers, also of a refusal. Raises a
        `PortError` on failure.
        """
        if not _SAFE_PATH.fullmatch(path):
            raise Rejected(f"{self._name} has no ids of this form")
        headers = {"authorization": f"Bearer {secret}"} | ({"idempotency-key": key} if key else {})
        url = self._base_url + path + (f"?{urlencode(query, doseq=True)}" if query else "")
        body = b""
        if form is not None:
            headers["content-type"], body = "application/x-www-form-urlencoded", urlencode(form).encode()
        elif json is not None:
            headers["content-type"], body = "application/json", msgspec.json.encode(json)
        response_headers: Mapping[str, str] = {}

        async def send() -> tuple[int, bytes]:
            nonlocal response_headers
            status, response_headers, content = await self._transport.send(
                method, url, self._headers | headers, body
            )
            return status, content

        try:
            status, response_body = await self.interceptor(f"{method} {path}", send)
        except (Unavailable, OutcomeUnknown):
            self._count("failed")
            raise
        on_headers(response_headers)
        outcome = "failed"
        try:
            content = self._decode_response(status, response_headers, response_body, type_, secret)
            outcome = "ok"
        except Rejected:
            outcome = "refused"
            raise
        except Unavailable:
            outcome = "throttled"
            raise
        finally:
            self._count(outcome)
        return content

    async def close(self) -> None:
        """Close the connections."""
        await self._transport.close()

    def _count(self, outcome: str) -> None:
        if self._metrics is not None:
            self._metrics.provider_request(self._name.lower(), outcome)

    def _decode_response(
        self, status: int, headers: Mapping[str, str], response_body: bytes, type_: type[T], secret: str
    ) -> T:
        if status == HTTPStatus.TOO_MANY_REQUESTS:
            wait_s = retry_after_s(headers.get("retry-after"), time.time()) or 0.0
            raise TooManyRequests(f"{self._name} takes no more requests for now", wait_s)
        if status in _CONFLICT_STATUSES:
            raise Conflict(f"{self._name} is busy ({status})")
        if status >= HTTPStatus.INTERNAL_SERVER_ERROR:
            raise OutcomeUnknown(f"{self._name} failed ({status})")
        if status >= HTTPStatus.BAD_REQUEST:
            error_type = _AUTH_ERRORS.get(status, InvalidRequest)
            raise error_type(f"{self._name} refused ({status}): {_reason(response_body, secret)}")
        try:
            return msgspec.json.decode(response_body or b"{}", type=type_)
        except msgspec.DecodeError as error:
            raise OutcomeUnknown(f"{self._name} answered something else: {error}") from error


class HttpProvider:
    """The base class of the provider adapters."""

    _http: ProviderHttp

    def reported_rate_limit(self, account: ProviderAccount) -> RateLimit | None:
        return None

    def intercepted(self, interceptor: Interceptor) -> Self:
        """Return a copy of this adapter whose requests pass through `interceptor`."""
        provider = copy(self)
        provider._http = copy(self._http)
        provider._http.interceptor = interceptor
        return provider

    async def close_connections(self) -> None:
        await self._http.close()


def minor_digits(currency: str) -> int:
    """Return a currency's decimal places, or 2 for one that ISO 4217 has retired but an account still
    lists.
    """
    return MINOR_DIGITS.get(currency, 2)


def opening_key(opening: CheckoutRequest) -> str:
    """Return the idempotency key for creating a checkout.

    The key includes the checkout's expiry time, because payment ids and attempt numbers repeat after a backup
    is restored.
    """
    return f"{opening.id}-{opening.attempt}-{opening.closes_ms}"


def refund_key(order: RefundOrder) -> str:
    """Return the idempotency key for a refund attempt.

    Attempts 1 and 2 share a key, as do 3 and 4 and so on, because the provider may still be processing the
    first of a pair. The key must change eventually, because the provider answers a known key with its earlier
    response, even if that was a failure.
    """
    return f"{order.id}-{(order.attempt + 1) // 2}"


def _reason(response_body: bytes, secret: str) -> str:
    """Return the provider's reason for a refusal, without secrets or buyers' data."""
    try:
        refusal = msgspec.json.decode(response_body, type=_ErrorResponse)
    except msgspec.DecodeError:
        return "without a reason"
    error = refusal.error or refusal
    parts = error.code, error.title, error.param, error.field, error.message, error.detail
    words = ", ".join(filter(None, parts)).replace(secret or "…", "…").split()[:_DETAIL_MAX_CHARS]
    reason = " ".join("…" if _PRIVATE_WORD.search(unquote(word)) else word for word in words)
    return reason[:_DETAIL_MAX_CHARS] or "without a reason"
