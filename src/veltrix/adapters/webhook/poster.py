"""Sends webhooks according to Standard Webhooks 1.0, with one signed request per attempt."""

from __future__ import annotations

import re
import ssl
import time
from collections.abc import Callable, Iterable
from typing import Final

from veltrix.adapters.outbound.addresses import AddressPolicy
from veltrix.adapters.outbound.client import HttpClient, NoResponse, NotSent
from veltrix.adapters.outbound.guard import HostResolver
from veltrix.adapters.outbound.retry_after import retry_after_s
from veltrix.adapters.outbound.route import DIRECT, Route
from veltrix.adapters.webhook.responses import classify_status, excerpt
from veltrix.adapters.webhook.signing import BadSecret, signatures
from veltrix.domain import limits
from veltrix.ports.notification.channel import Attempt, SendOutcome, WebhookPost

_MEDIA_TYPE: Final = "application/cloudevents+json"
_USER_AGENT: Final = "Veltrix-Webhooks/1"
_GONE: Final = 410
_TRACEPARENT: Final = re.compile(r"00-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}", re.ASCII)


class WebhookPoster:
    """Posts webhooks to the public internet, and to `networks` that an operator allows.

    Without TLS it only posts to those networks. Tests pass `names` and `tls_context` instead of the system's
    resolver and certificates.
    """

    def __init__(
        self,
        networks: Iterable[str] = (),
        route: Route = DIRECT,
        *,
        names: HostResolver | None = None,
        tls_context: ssl.SSLContext | None = None,
        timeout_s: float = limits.OUTBOUND_TIMEOUT_S,
        clock_s: Callable[[], float] = time.monotonic,
    ) -> None:
        self._client = HttpClient(
            AddressPolicy(networks), route, resolver=names, tls_context=tls_context, timeout_s=timeout_s
        )
        self._clock_s = clock_s

    async def post(self, post: WebhookPost) -> Attempt:
        """Make one delivery attempt. Retries keep the `webhook-id` and get a new timestamp."""
        if not post.secrets:
            return Attempt(SendOutcome.NOT_SENT, "the endpoint has no secret to sign with", own_fault=True)
        try:
            signature = signatures(post.secrets, post.endpoint, post.notice, post.at_s, post.body)
        except BadSecret as error:
            return Attempt(SendOutcome.NOT_SENT, f"it cannot be signed: {error}", own_fault=True)
        headers = {
            **(post.headers or {"Content-Type": _MEDIA_TYPE}),
            "User-Agent": _USER_AGENT,
            "webhook-id": post.notice,
            "webhook-timestamp": str(post.at_s),
            "webhook-signature": signature,
        }
        if _TRACEPARENT.fullmatch(post.trace):
            headers["traceparent"] = post.trace
        began_s = self._clock_s()
        try:
            response = await self._client.request("POST", post.url, headers, post.body)
        except NotSent as error:
            return Attempt(SendOutcome.NOT_SENT, str(error), latency_s=self._clock_s() - began_s)
        except NoResponse as error:
            return Attempt(SendOutcome.UNKNOWN, str(error), latency_s=self._clock_s() - began_s)
        outcome = classify_status(response.status)
        detail = ""
        wait_s = None
        if outcome is not SendOutcome.ACCEPTED:
            detail = f"answered {response.status}"
            wait_s = retry_after_s(response.headers.get("Retry-After"), time.time())
        return Attempt(
            outcome,
            detail,
            retry_after_s=wait_s,
            code=response.status,
            excerpt=excerpt(response.body),
            latency_s=self._clock_s() - began_s,
            gone=response.status == _GONE,
        )

    async def close(self) -> None:
        """Close every connection; safe to call twice."""
        await self._client.close()
