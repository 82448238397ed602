"""The ASGI application of the registration service.

`App` routes a request to an `Operation` (a handler with its access rules), applies the middleware, calls the
handler, and sends its response or an error (an RFC 9457 `Problem`). It also records metrics and a trace span.
Under load, requests first wait in the intake queue, which paces ticket orders separately from all other
requests.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Mapping
from functools import partial
from typing import Final

from starlette.types import Receive, Scope, Send

from veltrix.foundation.commands.intake import Intake, Stage
from veltrix.foundation.commands.service_state import ServiceState
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.commands.submitter import RandomBytes
from veltrix.foundation.web import fallback_page
from veltrix.foundation.web.event_streams import EventStreamResponse
from veltrix.foundation.web.meters import Meters
from veltrix.foundation.web.operations import Operation
from veltrix.foundation.web.outage_retries import WAITING_HEADER
from veltrix.foundation.web.problem_responses import problem_response
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.public_path import PublicPath
from veltrix.foundation.web.requests import (
    CLIENT_CLOSED,
    ClientDisconnected,
    HttpRequest,
    HttpResponse,
    Sendable,
)
from veltrix.foundation.web.routing import UNKNOWN_PATH, Route, Router
from veltrix.foundation.web.shared_content import REPEATABLE
from veltrix.foundation.web.url_repair import API, repair_url
from veltrix.observability.logging import bind, get_logger
from veltrix.observability.tracing import ENTROPY_BYTES, Tracer, parse
from veltrix.pages.kit.dialogs import DIALOG_HEADER, expose_redirect
from veltrix.ports.errors import PortError
from veltrix.ports.spans import SpanKind
from veltrix.ports.system import Clock
from veltrix.services.registration.middleware import Middleware

_log = get_logger("registration")
_STATIC_ROUTES: Final = frozenset({"/assets/{name}", "/r/worker.js"})
"""Static file routes. They skip the intake queue: their page has already waited, and they are in memory."""
_LANDING_ROUTES: Final = frozenset({"/e/{event}", "/e/{organizer}/{slug}", "/series/{organizer}/{name}"})
_ORDER_PAGE: Final = "/r/{link}"
_READS: Final = ("GET", "HEAD")
_ABANDONED_AFTER_S: Final = 1.0
_DROPPED: Final = HttpResponse(503, headers=[(b"retry-after", b"1")], content_type=b"text/plain")
"""The response to a dropped request, for a client that still reads it."""


class App:
    """Serves HTTP requests. Refuses websockets."""

    def __init__(
        self,
        clock: Clock,
        settings: LiveSettings,
        random_bytes: RandomBytes,
        state: ServiceState,
        meters: Meters,
        tracer: Tracer,
        operations: Iterable[Operation],
        middleware: Middleware,
        intake: Intake,
        render_error_page: Callable[[Problem, HttpRequest], Awaitable[HttpResponse]],
    ) -> None:
        """Create the application. `render_error_page` serves page routes, and browsers outside the API."""
        self._middleware = middleware
        self._intake = intake
        self._render_error_page = render_error_page
        self._clock = clock
        self._random_bytes = random_bytes
        self._state = state
        self._meters = meters
        self._tracer = tracer
        self.paths = Router(operations)
        self._public_path = PublicPath(settings.current.base_url)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http":
            await _handle_non_http(scope, receive, send)
            return
        middleware = self._middleware
        now = self._clock.monotonic_s
        began_s = now()
        middleware.active += 1
        try:
            server_scope = scope
            scope, endpoint, params = self._route(scope)
            operation = endpoint.operations.get(scope["method"])
            is_non_order = operation is None or not operation.queued
            may_start = await self._wait_for_intake(scope, endpoint.path, params, is_non_order=is_non_order)
            request = self._new_request(scope, receive, params)
            if not may_start or (CLIENT_CLOSED in server_scope and _is_abandoned(scope, now() - began_s)):
                refusal = _DROPPED if may_start else self._defer(request, endpoint.path, now() - began_s)
                await refusal.send(request, send)
                return
            response: Sendable
            method = "other" if operation is None else request.method
            self._intake.other_requests += is_non_order  # counts the running requests that are not orders
            try:
                if operation is None:
                    operation = endpoint.implicit_operation(request.method)
                request.operation = operation
                if not operation.always_served:  # health probes, for example, skip the middleware
                    middleware.admit(request)
                    # Authenticate if a permission is required, or if a public API call sends a key anyway.
                    if operation.scope is not None and (
                        operation.open_to is None
                        or (b"authorization" in request.headers and not operation.page)
                    ):
                        await middleware.identify(request, operation)
                response = await operation.handler(request)
                if not isinstance(response, HttpResponse):  # a stream or download
                    middleware.end_on_revocation(response, request, operation)
            except ClientDisconnected:
                return
            except Exception as error:
                response = await self._error_response(error, operation, endpoint.path, request)
            finally:
                self._intake.other_requests -= is_non_order
            if isinstance(response, EventStreamResponse):  # counted at its start: it may last for days
                self._meters.answered(endpoint.path, method, response.status, now() - began_s)
                await response.send(request, send)
                return
            if isinstance(response, HttpResponse):
                response = self._finish(request, response)
            if endpoint.path in _STATIC_ROUTES and operation is not None:
                await self._allow_repeats(request, operation, response.status, send)
            await response.send(request, send)
            ended_s = now()
            self._meters.answered(endpoint.path, method, response.status, ended_s - began_s)
            if self._tracer.enabled:
                self._record_span(request, f"{method} {endpoint.path}", response.status, began_s, ended_s)
        finally:
            middleware.active -= 1
            if self._state.stopping:
                middleware.request_ended()

    def _new_request(self, scope: Scope, receive: Receive, params: Mapping[str, str]) -> HttpRequest:
        """Create the request, and add its trace id to the log's context."""
        random_hex = self._random_bytes.token(ENTROPY_BYTES).hex()
        trace_id, span_id = random_hex[:32], random_hex[32:]  # the parts of a W3C `traceparent`
        request = HttpRequest(scope, receive, params, trace_id, f"00-{trace_id}-{span_id}-00")
        if self._tracer.enabled or b"traceparent" in request.headers:
            self._join_trace(request, span_id)
        bind({"trace_id": request.trace_id})
        return request

    def _defer(self, request: HttpRequest, route: str, waited_s: float) -> HttpResponse:
        """Return the static waiting page. Rendering the styled one would cost more than the event's page."""
        pause_s = self._intake.schedule_return()
        response = fallback_page.response(pause_s)
        self._meters.page_sent("waiting")
        self._meters.page_waited(pause_s)
        self._meters.answered(route, request.method, response.status, waited_s)
        return response

    def _finish(self, request: HttpRequest, response: HttpResponse) -> HttpResponse:
        """Record page metrics, and adapt the response to the deployment's URL prefix and to dialogs."""
        if response.content_type.startswith(b"text/html"):
            outcome = "failed" if response.status >= 500 else "served"
            # During an outage, a waiting page has a 5xx status but does not count as a failure.
            is_waiting = response.status >= 500 and WAITING_HEADER in response.headers
            self._meters.page_sent("waiting" if is_waiting else outcome)
        response = self._public_path.add_prefix(response) if self._public_path.path else response
        # A dialog's script must see a redirect, which `fetch` would otherwise follow silently.
        return expose_redirect(response) if DIALOG_HEADER in request.headers else response

    async def _allow_repeats(
        self, request: HttpRequest, operation: Operation, status: int, send: Send
    ) -> None:
        """Let the HTTP server replay a static file's response. Files never change while the process runs."""
        if (
            request.method == "GET"
            and status in (200, 304)
            and REPEATABLE in request.scope.get("extensions", ())
        ):
            await send({"type": REPEATABLE, "repeat": partial(self._admit_repeat, operation, status)})

    def _admit_repeat(
        self, operation: Operation, status: int, scope: Scope, headers: Mapping[bytes, bytes]
    ) -> bytes:
        """Admit and count a replayed response.

        Return its trace id, or b"" if the request needs full handling.
        """
        is_traced = self._tracer.enabled or b"traceparent" in headers
        if is_traced or not (operation.always_served or self._middleware.try_admit(scope, headers)):
            return b""
        self._meters.answered(operation.path, "GET", status, 0.0)
        return self._random_bytes.token(16).hex().encode()

    async def _wait_for_intake(
        self, scope: Scope, route: str, params: Mapping[str, str], *, is_non_order: bool
    ) -> bool:
        """Wait for the request's turn, unless it is for a static file. Return whether it may start."""
        if route in _STATIC_ROUTES:
            return True
        # The intake groups waiting requests by event. A landing page may have only a slug, so its path stands
        # for the event.
        event = scope["path"] if route in _LANDING_ROUTES else params.get("event", "")
        stage = _stage(scope, route) if is_non_order else Stage.ORDER
        return await self._intake.wait_to_be_read(stage, route, event)

    def _route(self, scope: Scope) -> tuple[Scope, Route, Mapping[str, str]]:
        """Route a request. Returns the scope with a normalized path (public prefix removed, mangled URL
        repaired), the endpoint, and the path parameters."""
        if not self._public_path.path and scope["path"].startswith(API):
            return scope, *self.paths.find(scope["path"])
        unprefixed = self._public_path.strip_prefix(scope)
        candidates = (scope,) if unprefixed is None else (unprefixed, scope)
        for candidate in candidates:
            normalized = candidate if candidate["path"].startswith(API) else repair_url(candidate)
            endpoint, params = self.paths.find(normalized["path"])
            if endpoint is not UNKNOWN_PATH:
                return normalized, endpoint, params
        return unprefixed or scope, UNKNOWN_PATH, {}

    def _join_trace(self, request: HttpRequest, span_id: str) -> None:
        """Join the caller's trace. Our own sampling decides whether it is recorded."""
        caller = parse(request.headers.get(b"traceparent", b"").decode("latin-1"))
        if caller is not None:
            request.trace_id = caller.trace_id
        # Sampled by the span id: the caller chooses the trace id.
        requested = caller is not None and caller.sampled
        recorded = self._tracer.should_sample(bytes.fromhex(span_id[:8]), requested)
        request.trace = f"00-{request.trace_id}-{span_id}-{'01' if recorded else '00'}"

    async def _error_response(
        self, error: Exception, operation: Operation | None, path: str, request: HttpRequest
    ) -> HttpResponse:
        """Convert an exception to a problem response, as JSON or as a page. Logs errors that are no
        `Problem`."""
        if isinstance(error, Problem):
            problem = error
        elif isinstance(error, PortError):
            _log.warning("port_failed", route=path, error=str(error))
            problem = Problem("unavailable").retry_after(1)
        else:
            _log.exception("request_failed", route=path)
            problem = Problem("internal")
        if operation is not None and operation.page:
            return await self._render_error_page(problem, request)
        accepts_html = b"text/html" in request.headers.get(b"accept", b"")
        if accepts_html and not request.scope["path"].startswith(API):
            return await self._render_error_page(problem, request)
        return problem_response(problem, request)

    def _record_span(
        self, request: HttpRequest, name: str, status: int, began_s: float, ended_s: float
    ) -> None:
        """Record the request's span, as a child of the caller's span if there is one."""
        tracer = self._tracer
        span = tracer.sampled_context(request.trace)
        if span is None:
            return
        caller = parse(request.headers.get(b"traceparent", b"").decode("latin-1"))
        method, _, route = name.partition(" ")
        tracer.record_span(
            span,
            "" if caller is None else caller.span_id,
            name,
            SpanKind.SERVER,
            began_s,
            ended_s,
            {"http.request.method": method, "http.route": route, "http.response.status_code": status},
            failed=f"answered {status}" if status >= 500 else "",
        )


def _is_abandoned(scope: Scope, waited_s: float) -> bool:
    """Whether to drop a request whose client has closed the connection.

    Some clients close their sending side and still read the response. Therefore only a GET or HEAD request
    that has waited in the queue is dropped.
    """
    return scope["method"] in _READS and waited_s >= _ABANDONED_AFTER_S


def _stage(scope: Scope, route: str) -> Stage:
    """Return the intake stage of a request that is not an order. A page reload is not a new arrival."""
    if route == _ORDER_PAGE:
        return Stage.RESULT
    if route not in _LANDING_ROUTES or scope["method"] not in _READS or b"step=" in scope["query_string"]:
        return Stage.OTHER
    return Stage.OTHER if b"if-none-match" in dict(scope["headers"]) else Stage.ARRIVAL


async def _handle_non_http(scope: Scope, receive: Receive, send: Send) -> None:
    """Acknowledge lifespan events, and close websockets."""
    if scope["type"] == "lifespan":  # the process starts and stops the service itself
        while True:
            message = await receive()
            await send({"type": f"{message['type']}.complete"})
            if message["type"] == "lifespan.shutdown":
                return
    elif scope["type"] == "websocket":
        await receive()
        await send({"type": "websocket.close", "code": 1000})
