"""Makes HTML pages wait during a database outage or overload, instead of failing.

A GET request gets a waiting page that reloads itself. A page cannot resubmit a form automatically without
JavaScript, so a POST request is held open and retried on the server. If the outage lasts, the visitor gets a
waiting page that carries the submitted fields.

A form never takes effect twice: its handler is run again only if the form's idempotency key makes that safe.
Any other handler starts once the database responds, and retries individual steps through
`request.retry_policy`.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import suppress
from functools import partial, wraps
from typing import Final
from urllib.parse import parse_qsl, quote

import msgspec

from veltrix.domain import limits
from veltrix.foundation.commands.service_state import ServiceState
from veltrix.foundation.commands.submitter import RandomBytes
from veltrix.foundation.web.event_streams import is_disconnected
from veltrix.foundation.web.meters import Meters
from veltrix.foundation.web.multipart import is_multipart
from veltrix.foundation.web.operations import Operation
from veltrix.foundation.web.outage_retries import OUTAGE_CODES, WAITING_HEADER, RetryPolicy
from veltrix.foundation.web.problem_responses import problem_response
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import (
    ClientDisconnected,
    Handler,
    HttpRequest,
    HttpResponse,
    Sendable,
    media_type,
)
from veltrix.pages.site.common.pages import EMBED_PATH_PREFIX, FORM_MEDIA_TYPES, Pages, wants_json
from veltrix.ports.registration import Ports

_FORM_RETRY_S: Final = 0.5
_FORMS_HELD_MAX: Final = 2_000

_TEMPORARY_CODES: Final = (*OUTAGE_CODES, "stopping", "too_many_requests")
_CHECKOUT_PATHS: Final = ("/e/", EMBED_PATH_PREFIX)
"""Checkout forms are always safe to repeat: without an idempotency key, they change nothing.

They also work without the database, so they do not wait for it.
"""
_ORDER_PATHS: Final = ("/r/", "/i/", "/o/", "/pay/")
"""The path prefixes of forms that are safe to repeat if they have an idempotency key (`key`)."""


class _HeldForm(RetryPolicy):
    """The retry policy and state of a submitted form. `body` is None if the form is too large to buffer."""

    def __init__(
        self,
        request: HttpRequest,
        body: bytes | None,
        may_wait: Callable[[], bool],
        random_bytes: RandomBytes,
    ) -> None:
        self.body = body
        self.has_waited = False
        # Repeating is safe until the handler starts. `_hold` then decides by the path and the key.
        self.may_be_repeated = True
        self._receive = request.receive
        self._may_wait = may_wait
        self._random_bytes = random_bytes

    async def pause(self) -> bool:
        """Sleep before the next retry and return True, or return False if the form may not wait any
        longer.
        """
        if not self._may_wait():
            return False
        self.has_waited = True
        await asyncio.sleep(_FORM_RETRY_S)
        self.require_client()
        return True

    def require_client(self) -> None:
        """Raise `ClientDisconnected` if the browser left, so that only its resubmitted form takes effect."""
        if self.body is not None and is_disconnected(self._receive):
            raise ClientDisconnected

    def new_key(self) -> str:
        return self._random_bytes.token(18).hex()


class WaitingPages:
    def __init__(
        self, ports: Ports, state: ServiceState, random_bytes: RandomBytes, meters: Meters, pages: Pages
    ) -> None:
        self._queries = ports.queries
        self._now_s = ports.clock.monotonic_s
        self._state = state
        self._random_bytes = random_bytes
        self._meters = meters
        self._pages = pages
        self._forms_in_progress = 0

    def wrap_operation(self, operation: Operation) -> Operation:
        """Make the handler of an HTML form wait through outages. Other operations are returned unchanged."""
        if not (operation.page and operation.method == "POST"):
            return operation

        @wraps(operation.handler)
        async def handler(request: HttpRequest) -> Sendable:
            if wants_json(request):  # the check-in page, which continues offline
                return await operation.handler(request)
            return await self._hold(operation.handler, request)

        return msgspec.structs.replace(operation, handler=handler)

    async def _hold(self, handler: Handler, request: HttpRequest) -> Sendable:
        """Run a form's handler, keeping the request open while the service is unavailable."""
        body = await _small_body(request)
        began_s = self._now_s()
        form = _HeldForm(request, body, partial(self._may_wait, began_s), self._random_bytes)
        request.retry_policy, receive, path = form, request.receive, request.scope["path"]
        params = request.params

        async def attempt() -> Sendable:
            request.params = params  # a handler may have replaced them
            if body is not None:
                request.replay_body(body, receive)
            return await handler(request)

        self._forms_in_progress += 1
        try:
            if body is None or not path.startswith(_CHECKOUT_PATHS):
                await form.retry(partial(self._queries.head, 0))  # any read shows that the database works
                if self._now_s() - began_s >= _FORM_RETRY_S:
                    # A periodic task extends the seat holds that ran out during the outage. Let it run first.
                    await asyncio.sleep(2 * limits.TICK_INTERVAL_S)
                    form.require_client()
                form.may_be_repeated = path.startswith(_ORDER_PATHS) and "key" in dict(_fields(request, body))
            return await (form.retry(attempt) if form.may_be_repeated else attempt())
        finally:
            self._forms_in_progress -= 1
            if form.has_waited:
                self._meters.page_waited(self._now_s() - began_s)

    def _may_wait(self, began_s: float) -> bool:
        has_room = not self._state.stopping and self._forms_in_progress <= _FORMS_HELD_MAX
        return has_room and self._now_s() < began_s + limits.FORM_HELD_MAX_S

    async def render_problem(self, problem: Problem, request: HttpRequest) -> HttpResponse:
        """Render a problem as a waiting page, an error page, or JSON for clients that accept only JSON."""
        if wants_json(request):
            return problem_response(problem, request)
        response = None
        if problem.code in _TEMPORARY_CODES and 0 < problem.retry_after_s <= limits.PAGE_RETRY_MAX_S:
            with suppress(Problem, ClientDisconnected):  # the body has not arrived
                response = await self._waiting_page(problem, request)
        if response is None:
            body = problem.body(self._pages.language(request), request.trace_id)
            response = self._pages.page(
                request,
                "problem.html",
                problem=body,
                is_lost=problem.params.get("is_lost"),
                link_organizer=problem.params.get("link_organizer"),
                trace_id=request.trace_id,
            )
            response.status = problem.status
        response.headers.extend(problem.headers)
        return response

    async def _waiting_page(self, problem: Problem, request: HttpRequest) -> HttpResponse | None:
        """Render the waiting page, or return None if the error page must be shown instead.

        The template gets the fields to resubmit as `sent`. `doubt` warns that a form which is unsafe to
        repeat may already have taken effect.
        """
        wait_s = problem.retry_after_s
        if problem.code in ("overloaded", "too_many_requests"):
            wait_s += self._random_bytes.token(1)[0] % (wait_s + 2)  # jitter
        form = request.retry_policy if isinstance(request.retry_policy, _HeldForm) else None
        may_be_repeated = form is None or form.may_be_repeated
        if request.method != "POST":
            response = self._pages.page(request, "busy.html", sent=None, doubt="")
            response.headers.append((b"refresh", b"%d" % wait_s))
        elif request.headers.get(b"sec-fetch-site", b"same-origin") != b"same-origin":
            return None  # our page would make another site's form look like ours
        else:
            body = form.body if form else await _small_body(request, _FORM_RETRY_S)
            if body is None or is_multipart(request):
                return (
                    await _upload_again(request, form)
                    if form and form.has_waited and may_be_repeated
                    else None
                )
            unknown_outcome_text = Problem("outcome_unknown").body(self._pages.language(request), "").title
            response = self._pages.page(
                request,
                "busy.html",
                sent=_fields(request, body),
                doubt="" if may_be_repeated else unknown_outcome_text,
                wait_s=wait_s,
                other_languages=(),  # a link would lose the fields
            )
        response.status = problem.status
        if may_be_repeated:
            response.headers.append(WAITING_HEADER)
            self._meters.page_waited(wait_s)
        return response


async def _small_body(request: HttpRequest, timeout_s: float | None = None) -> bytes | None:
    """Read the request body, or return None if its size is unknown or too large to keep in memory."""
    length = request.headers.get(b"content-length", b"")
    if not length.isdigit() or int(length) > limits.FORM_HELD_MAX_BYTES:
        return None
    return await request.body(limits.FORM_HELD_MAX_BYTES, timeout_s)


def _fields(request: HttpRequest, body: bytes | None) -> list[tuple[str, str]]:
    if body and media_type(request.headers.get(b"content-type")) in FORM_MEDIA_TYPES:
        with suppress(ValueError):
            return parse_qsl(body.decode(), keep_blank_values=True, max_num_fields=limits.FORM_FIELDS_MAX)
    return []


async def _upload_again(request: HttpRequest, form: _HeldForm) -> HttpResponse:
    """Respond with 307, so that the browser repeats the upload. A waiting page could not carry the file."""
    if form.body is None:
        await request.drain_upload()
    location = quote(request.scope["path"]).encode() + b"?" + request.scope["query_string"]
    return HttpResponse(307, b"", [(b"location", location)])
