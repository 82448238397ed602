"""The ASGI application: finds the handler of a request, calls it, and sends its answer or a problem."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Final

from starlette.types import Receive, Scope, Send

from veltrix.commands.service_state import ServiceState
from veltrix.commands.settings import LiveSettings
from veltrix.commands.submitter import RandomBytes
from veltrix.observability.logging import bind, get_logger
from veltrix.observability.tracing import ENTROPY_BYTES, Tracer, parse
from veltrix.ports.errors import PortError
from veltrix.ports.spans import SpanKind
from veltrix.ports.system import Clock
from veltrix.server.middleware import Middleware
from veltrix.web.event_streams import Stream
from veltrix.web.meters import Meters
from veltrix.web.operations import Operation
from veltrix.web.problem_responses import problem_answer
from veltrix.web.problems import Problem
from veltrix.web.public_path import PublicPath
from veltrix.web.requests import Answer, Call, ClientGone, Sendable
from veltrix.web.routing import UNKNOWN_PATH, Endpoint, Router
from veltrix.web.url_repair import API, repaired

_log = get_logger("registration")
_PATHS_CACHED: Final = 512


class App:
    """Answers HTTP requests. Refuses websockets."""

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
        page: Callable[[Problem, Call], Answer] = problem_answer,
    ) -> None:
        """`page` shows a problem as a page: on pages, and to browsers outside the API."""
        self._middleware = middleware
        self._page = page
        self._clock = clock
        self._random_bytes = random_bytes
        self._state = state
        self._meters = meters
        self._tracer = tracer
        self.paths = Router(operations)
        self._public_path = PublicPath(settings.current.base_url)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Answer one request."""
        if scope["type"] != "http":
            await _refuse(scope, receive, send)
            return
        middleware = self._middleware
        now = self._clock.monotonic_s
        began_s = now()
        middleware.active += 1
        try:
            scope, endpoint, params = self._find(scope)
            random = self._random_bytes.token(ENTROPY_BYTES).hex()
            call = Call(scope, receive, params, random[:32], f"00-{random[:32]}-{random[32:]}-00")
            if self._tracer.enabled or b"traceparent" in call.headers:
                self._join_trace(call, random[32:])
            bind({"trace_id": call.trace_id})
            answer: Sendable
            operation = endpoint.operations.get(call.method)
            method = "other" if operation is None else call.method
            try:
                if operation is None:
                    operation = endpoint.otherwise(call.method)
                call.operation = operation
                if not operation.always:
                    middleware.admit(call)
                    if operation.scope is not None and (
                        operation.open_to is None or (b"authorization" in call.headers and not operation.page)
                    ):
                        await middleware.identify(call, operation)
                answer = await operation.handler(call)
                if type(answer) is not Answer:  # it takes a while
                    middleware.end_with_rights(answer, call, operation)
            except ClientGone:
                return
            except Exception as error:
                answer = self._explained(error, operation, endpoint.path, call)
            if isinstance(answer, Stream):  # counted at its start, because it may last for days
                self._meters.answered(endpoint.path, method, answer.status, now() - began_s)
                await answer.send(call, send)
                return
            if self._public_path.path and isinstance(answer, Answer):
                answer = self._public_path.added(answer)
            await answer.send(call, send)
            ended_s = now()
            self._meters.answered(endpoint.path, method, answer.status, ended_s - began_s)
            if self._tracer.enabled:
                self._record(call, f"{method} {endpoint.path}", answer.status, began_s, ended_s)
        finally:
            middleware.active -= 1
            if self._state.stopping:
                middleware.request_ended()

    def _find(self, scope: Scope) -> tuple[Scope, Endpoint, Mapping[str, str]]:
        """The request with the path that handlers know, its endpoint, and the parameters in its path."""
        if not self._public_path.path and scope["path"].startswith(API):
            return scope, *self.paths.find(scope["path"])
        inside = self._public_path.without(scope)
        for each in (scope,) if inside is None else (inside, scope):
            exact = each if each["path"].startswith(API) else repaired(each)
            endpoint, params = self.paths.find(exact["path"])
            if endpoint is not UNKNOWN_PATH:
                return exact, endpoint, params
        return inside or scope, UNKNOWN_PATH, {}

    def _join_trace(self, call: Call, span_id: str) -> None:
        """Join the caller's trace. Our own sampling decides whether it is recorded."""
        caller = parse(call.headers.get(b"traceparent", b"").decode("latin-1"))
        if caller is not None:
            call.trace_id = caller.trace_id
        # Sampled by the span id: the caller chooses the trace id.
        requested = caller is not None and caller.sampled
        recorded = self._tracer.samples(bytes.fromhex(span_id[:8]), requested)
        call.trace = f"00-{call.trace_id}-{span_id}-{'01' if recorded else '00'}"

    def _explained(self, error: Exception, operation: Operation | None, path: str, call: Call) -> Answer:
        """The answer to an error: a problem as JSON or as a page."""
        if isinstance(error, Problem):
            problem = error
        elif isinstance(error, PortError):
            _log.warning("port_failed", route=path, error=str(error))
            problem = Problem("unavailable").retry_after(1)
        else:
            _log.exception("request_failed", route=path)
            problem = Problem("internal")
        if operation is not None and operation.page:
            return self._page(problem, call)
        browser = b"text/html" in call.headers.get(b"accept", b"") and not call.scope["path"].startswith(API)
        return self._page(problem, call) if browser else problem_answer(problem, call)

    def _record(self, call: Call, name: str, status: int, began_s: float, ended_s: float) -> None:
        """Record the request's span, below the caller's if there is one."""
        tracer = self._tracer
        span = tracer.place(call.trace)
        if span is None:
            return
        caller = parse(call.headers.get(b"traceparent", b"").decode("latin-1"))
        method, _, route = name.partition(" ")
        tracer.own(
            span,
            "" if caller is None else caller.span_id,
            name,
            SpanKind.SERVER,
            began_s,
            ended_s,
            {"http.request.method": method, "http.route": route, "http.response.status_code": status},
            failed=f"answered {status}" if status >= 500 else "",
        )


async def _refuse(scope: Scope, receive: Receive, send: Send) -> None:
    if scope["type"] == "lifespan":  # the process starts and stops the service itself
        while True:
            message = await receive()
            await send({"type": f"{message['type']}.complete"})
            if message["type"] == "lifespan.shutdown":
                return
    elif scope["type"] == "websocket":
        await receive()
        await send({"type": "websocket.close", "code": 1000})
