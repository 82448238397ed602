"""The checks that `asgi.App` applies around request handlers: rate limits, API key authentication, and
refusing requests during shutdown. Streams and downloads are authorized again while they run."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from typing import Final

from starlette.types import Scope

from veltrix.foundation.commands.service_state import ServiceState
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.records.suspensions import Suspensions
from veltrix.foundation.web.authentication import Authenticator, require_access
from veltrix.foundation.web.event_streams import (
    EventStreamResponse,
    StreamClient,
    StreamSource,
    encode_sse_event,
)
from veltrix.foundation.web.meters import Meters
from veltrix.foundation.web.operations import Operation
from veltrix.foundation.web.problem_responses import problem_response
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.rate_limits import RateLimiter
from veltrix.foundation.web.requests import AccessCheck, HttpRequest, Sendable, StreamingResponse
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import PortError
from veltrix.ports.registration import Ports

_log = get_logger("registration")

_RETRY_AFTER_STOP_S: Final = 2
_RETRY_AFTER_FULL_S: Final = 5


class Middleware:
    """Counts and authenticates requests, limits their rate, and refuses them while the process stops."""

    def __init__(
        self,
        ports: Ports,
        suspensions: Suspensions,
        settings: LiveSettings,
        state: ServiceState,
        meters: Meters,
    ) -> None:
        self._suspensions = suspensions
        self._state = state
        self._meters = meters
        self.authenticator = Authenticator(ports.access, ports.clock)
        current = settings.current
        self.rates = RateLimiter(
            ports.clock,
            current.rate_per_address_per_s,
            current.rate_burst_per_address,
            current.trusted_proxies,
            current.rate_buckets,
        )
        self.active = 0
        """Requests in progress. While the service stops, each calls `request_ended` when it ends."""
        self._idle = asyncio.Event()

    def request_ended(self) -> None:
        """Wake `wait_until_idle` if the last request in progress has ended."""
        if not self.active:
            self._idle.set()

    async def wait_until_idle(self, timeout_s: float) -> bool:
        """Wait until no request is in progress. Returns False after the timeout."""
        if self.active:
            with suppress(TimeoutError):
                async with asyncio.timeout(timeout_s):
                    await self._idle.wait()
        return not self.active

    def try_admit(self, scope: Scope, headers: Mapping[bytes, bytes]) -> bool:
        """Return whether a request is admitted, without raising.

        If the result is False, call `admit` to raise the error and count the refusal.
        """
        # The HTTP server sets `state` only if there are too many connections.
        is_open = not (self._state.stopping or scope.get("state"))
        # `take` returns the seconds to wait, which is 0 within the rate limit.
        return is_open and not self.rates.take(self.rates.address(scope, headers))

    def admit(self, request: HttpRequest) -> None:
        """Refuse the request during shutdown, with too many connections, or above the rate limit. Raises
        `Problem` stopping, overloaded or too_many_requests."""
        if self._state.stopping:
            raise Problem("stopping", headers=[(b"connection", b"close")]).retry_after(_RETRY_AFTER_STOP_S)
        if state := request.scope.get("state"):  # the server set it: there are too many connections
            self._meters.request_rejected(state["refused"])
            raise Problem(state["refused"], headers=[(b"connection", b"close")]).retry_after(
                _RETRY_AFTER_FULL_S
            )
        wait_s = self.rates.take(self.rates.address(request.scope, request.headers))
        if wait_s:
            self._meters.request_rejected("too_many_requests")
            _log.debug("turned_away", reason="too_many_requests")
            raise Problem("too_many_requests").retry_after(wait_s)

    async def identify(self, request: HttpRequest, operation: Operation) -> None:
        """Check the call's API key. Raises `Problem` unauthorized, access_suspended or forbidden."""
        request.key = await self.authenticator.identify(request)
        if request.key is not None:
            await self._suspensions.refuse(request.key.organizer, request.key.id)
        require_access(request.key, operation, request.params)

    def end_on_revocation(self, response: Sendable, request: HttpRequest, operation: Operation) -> None:
        """Make a stream or download end when its API key is revoked or the member loses access.

        Streams opened with a link check that themselves. Requests other than GET always run to completion.
        """
        # `recheck_access` is an optional callback that checks whether the caller is still authorized.
        reauthorize = request.recheck_access
        if reauthorize is None and request.key is not None:
            reauthorize = partial(self.identify, request, operation)
        if reauthorize is None or request.method != "GET":
            return
        if isinstance(response, EventStreamResponse):
            response.source = ReauthorizingSource(response.source, reauthorize, request)
        elif isinstance(response, StreamingResponse):
            response.recheck_access = reauthorize


class ReauthorizingSource:
    """Wraps a stream's source, and ends the stream once the client is no longer authorized.

    Each heartbeat reads from the source, so an idle stream ends as well.
    """

    __slots__ = ("_reauthorize", "_request", "_source")

    def __init__(self, source: StreamSource, reauthorize: AccessCheck, request: HttpRequest) -> None:
        self._source = source
        self._reauthorize = reauthorize
        self._request = request

    def join(self, client: StreamClient) -> None:
        self._source.join(client)

    def leave(self, client: StreamClient) -> None:
        self._source.leave(client)

    async def next_event(self, seen: str) -> tuple[bytes, str, bool] | None:
        """Return the source's next event after the id `seen`, or a final `gone` event if access was revoked.

        The result is (encoded event, event id, whether the stream ends), or None if there is nothing to send.
        """
        try:
            await self._reauthorize()
        except Problem as problem:
            # Without an id: a client that reconnects with another key resumes where this stream ended.
            return encode_sse_event("gone", problem_response(problem, self._request).body), seen, True
        except PortError as error:  # the next heartbeat retries
            _log.warning("key_not_read", error=str(error))
            return None
        return await self._source.next_event(seen)
