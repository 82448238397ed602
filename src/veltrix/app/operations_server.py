"""Serves health checks and metrics for the processes of a cluster.

The registration service has its own HTTP application, which takes over all requests once it has started.
`/hot-events` lists the events with the most traffic.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import Final

from msgspec.structs import asdict
from starlette.types import ASGIApp, Receive, Scope, Send

from veltrix.domain import limits
from veltrix.foundation.web import fallback_page
from veltrix.foundation.web.outage_retries import WAITING_HEADER
from veltrix.observability.diagnosis import Diagnosis, collect_diagnoses, is_ready
from veltrix.observability.metrics import Metrics

Headers = list[tuple[bytes, bytes]]
PROBES: Final = ("/livez", "/readyz", "/metrics", "/hot-events")


class State(Enum):
    """Where a process is in its life cycle."""

    STARTING = auto()
    RUNNING = auto()
    STOPPING = auto()


@dataclass(frozen=True, slots=True)
class Status:
    """The state and readiness of a process."""

    state: State = State.STARTING
    checks: dict[str, Callable[[], bool]] = field(default_factory=dict)
    """The readiness checks by name, which run on each request to `/readyz`."""
    diagnose: Callable[[], Iterable[Diagnosis]] = tuple
    """Lists the current problems and their remedies."""
    api: ASGIApp | None = None
    """The service's own HTTP application. If it is set, it handles all requests."""

    def read(self) -> dict[str, bool]:
        """Run the life cycle and readiness checks, and return their results by name."""
        return {
            "started": self.state is not State.STARTING,
            "not_stopping": self.state is not State.STOPPING,
            **run_checks(self.checks),
        }


def run_checks(checks: Mapping[str, Callable[[], bool]]) -> dict[str, bool]:
    return {name: check() for name, check in checks.items()}


class OperationsApp:
    """Answers `/livez`, `/readyz`, `/metrics` and `/hot-events`, unless the status has an `api`."""

    def __init__(self, status: Status, metrics: Metrics) -> None:
        self._status = status
        self._metrics = metrics

    def set_status(self, status: Status) -> None:
        self._status = status

    def readiness(self) -> dict[str, bool]:
        """Return the results of the current readiness checks by name."""
        return self._status.read()

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if self._status.api is not None:
            await self._status.api(scope, receive, send)
            return
        if scope["type"] != "http":
            return
        status, body, headers = self._respond(scope)
        headers += [(b"content-length", str(len(body)).encode()), (b"cache-control", b"no-store")]
        await send({"type": "http.response.start", "status": status, "headers": headers})
        await send({"type": "http.response.body", "body": b"" if scope["method"] == "HEAD" else body})

    def _respond(self, scope: Scope) -> tuple[int, bytes, Headers]:
        path = scope["path"]
        if path not in PROBES and self._status.state is State.STARTING:
            return _starting_response(scope)
        if scope["method"] not in ("GET", "HEAD"):
            return _problem(405, "Only GET and HEAD are allowed.", [(b"allow", b"GET, HEAD")])
        if path == "/livez":
            return 200, _json({"status": "live", "checks": {}}), [_JSON]
        if path == "/readyz":
            checks = self._status.read()
            ready = is_ready(checks)
            problems = [asdict(problem) for problem in collect_diagnoses(checks, self._status.diagnose())]
            document = {"status": "ready" if ready else "not_ready", "checks": checks, "problems": problems}
            return 200 if ready else 503, _json(document), [_JSON]
        if path == "/metrics":
            accept = dict(scope["headers"]).get(b"accept", b"").decode("latin-1")
            body, content_type = self._metrics.page(accept)
            return 200, body, [(b"content-type", content_type.encode())]
        if path == "/hot-events":
            return 200, _json(self._metrics.hot.document(limits.HOT_EVENTS_SHOWN)), [_JSON]
        return _problem(404, "The paths are /livez, /readyz, /metrics and /hot-events.", [])


_JSON = (b"content-type", b"application/json")
_TITLES = {404: "Not Found", 405: "Method Not Allowed", 503: "Service Unavailable"}


def _starting_response(scope: Scope) -> tuple[int, bytes, Headers]:
    """Ask the client to retry. A browser gets a page that does so by itself."""
    request_headers = dict(scope["headers"])
    if b"text/html" not in request_headers.get(b"accept", b""):
        return _problem(503, "This process is starting.", [(b"retry-after", b"1"), WAITING_HEADER])
    is_own_form = scope["method"] == "POST" and request_headers.get(b"sec-fetch-site") == b"same-origin"
    page = fallback_page.response(1, repeats_form=is_own_form)
    return page.status, page.body, [*page.headers, (b"content-type", page.content_type)]


def _json(document: object) -> bytes:
    return json.dumps(document).encode()


def _problem(status: int, detail: str, headers: Headers) -> tuple[int, bytes, Headers]:
    body = _json({"type": "about:blank", "title": _TITLES[status], "status": status, "detail": detail})
    return status, body, [*headers, (b"content-type", b"application/problem+json")]
