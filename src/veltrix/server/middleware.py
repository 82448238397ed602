"""Applied to every request: authentication, rate limits, and refusals while the process stops."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from functools import partial
from typing import Final

import msgspec

from veltrix.commands.service_state import ServiceState
from veltrix.commands.settings import LiveSettings
from veltrix.observability.logging import get_logger
from veltrix.ports.access import Access
from veltrix.ports.errors import PortError
from veltrix.ports.system import Clock
from veltrix.web.authentication import Authenticator, require_access
from veltrix.web.event_streams import Client, Source, Stream, event_of
from veltrix.web.meters import Meters
from veltrix.web.operations import Operation
from veltrix.web.problem_responses import problem_answer
from veltrix.web.problems import Problem
from veltrix.web.rate_limits import RateLimits
from veltrix.web.requests import Call, Sendable, Still, StreamedAnswer

_log = get_logger("registration")
_encoder = msgspec.json.Encoder()

_RETRY_AFTER_STOP_S: Final = 2
_RETRY_AFTER_FULL_S: Final = 5


class Middleware:
    """Counts and authenticates requests, limits their rate, and refuses them while the process stops."""

    def __init__(
        self, access: Access, clock: Clock, settings: LiveSettings, state: ServiceState, meters: Meters
    ) -> None:
        self._state = state
        self._meters = meters
        self.authenticator = Authenticator(access, clock)
        current = settings.current
        self.rates = RateLimits(
            clock,
            current.rate_per_address_per_s,
            current.rate_burst_per_address,
            current.trusted_proxies,
            current.rate_times,
        )
        self.active = 0
        """Requests in progress. While the service stops, each calls `request_ended` when it ends."""
        self._idle = asyncio.Event()

    def request_ended(self) -> None:
        """A request has ended."""
        if not self.active:
            self._idle.set()

    async def wait_until_idle(self, timeout_s: float) -> bool:
        """Wait until no request is in progress. Returns False after the timeout."""
        if self.active:
            with suppress(TimeoutError):
                async with asyncio.timeout(timeout_s):
                    await self._idle.wait()
        return not self.active

    def admit(self, call: Call) -> None:
        """Apply the rate limit. Raises `Problem` too_many_requests, overloaded or stopping."""
        if self._state.stopping:
            raise Problem("stopping", headers=[(b"connection", b"close")]).retry_after(_RETRY_AFTER_STOP_S)
        if state := call.scope.get("state"):  # the server set it: there are too many connections
            self._meters.turned_away(state["refused"])
            raise Problem(state["refused"], headers=[(b"connection", b"close")]).retry_after(
                _RETRY_AFTER_FULL_S
            )
        wait_s = self.rates.take(self.rates.address(call.scope, call.headers))
        if wait_s:
            self._meters.turned_away("too_many_requests")
            _log.debug("turned_away", reason="too_many_requests")
            raise Problem("too_many_requests").retry_after(wait_s)

    async def identify(self, call: Call, operation: Operation) -> None:
        """Check the call's API key. Raises `Problem` unauthorized or forbidden."""
        call.key = await self.authenticator.identify(call)
        require_access(call.key, operation, call.params)

    def end_with_rights(self, answer: Sendable, call: Call, operation: Operation) -> None:
        """Have a stream or download end when the API key is revoked, or the member may not open it any more.

        Streams that were opened by a link look after that themselves. Requests that change something are
        finished.
        """
        still = call.still
        if still is None and call.key is not None:
            still = partial(self.identify, call, operation)
        if still is None or call.method != "GET":
            return
        if isinstance(answer, Stream):
            answer.source = EndingSource(answer.source, still, call)
        elif isinstance(answer, StreamedAnswer):
            answer.still = still


class EndingSource:
    """The source of a stream, until the client may not open it any more.

    Each heartbeat reads from the source, so a quiet stream ends as well.
    """

    __slots__ = ("_call", "_source", "_still")

    def __init__(self, source: Source, still: Still, call: Call) -> None:
        self._source = source
        self._still = still
        self._call = call

    def join(self, client: Client) -> None:
        """Add a client."""
        self._source.join(client)

    def leave(self, client: Client) -> None:
        """Remove a client."""
        self._source.leave(client)

    async def news(self, seen: str) -> tuple[bytes, str, bool] | None:
        """The source's next event; after the right to it has ended, a last event `gone`."""
        try:
            await self._still()
        except Problem as problem:
            # Without an id: a client that reconnects with another key resumes where this stream ended.
            return event_of("gone", problem_answer(problem, self._call).body), seen, True
        except PortError as error:  # the next heartbeat asks again
            _log.warning("key_not_read", error=str(error))
            return None
        return await self._source.news(seen)
