"""Lets background jobs call API operations inside the process, without HTTP, so that a job gets the same
validation and permission checks as a client."""

from __future__ import annotations

from typing import Any, Final

import msgspec

from veltrix.domain.events.event import SeriesMembership
from veltrix.foundation.commands.submitter import RandomBytes
from veltrix.foundation.jobs.runner import AnyJobContext, JobRunner
from veltrix.foundation.web.authentication import call_as
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, HttpResponse
from veltrix.foundation.web.routing import InProcessRouter
from veltrix.observability.tracing import ENTROPY_BYTES

_UNDECIDED: Final = 202


class JobApiClient:
    """Sends requests with the permissions of the API key that started the job."""

    def __init__(self, random_bytes: RandomBytes, jobs: JobRunner, router: InProcessRouter) -> None:
        self._random_bytes = random_bytes
        self._jobs = jobs
        self._router = router

    @property
    def max_concurrent_requests(self) -> int:
        """How many requests a job may send concurrently."""
        return self._jobs.max_concurrent_requests

    async def send(
        self,
        context: AnyJobContext,
        method: str,
        path: str,
        body: object = None,
        *,
        item_key: str = "",
        dedup_key: str = "",
        version: int | None = None,
        series: SeriesMembership | None = None,
    ) -> Any:
        """Call an API operation and return the decoded JSON response.

        To make a retry idempotent, pass either `item_key`, which identifies an item within this job, or a
        complete `dedup_key`, which several jobs may share. `version` is sent as If-Match. `series`
        marks the request as a change that a recurring event makes to one of its occurrences.

        Raises `Problem` "overloaded" if the result is still pending (202), so that the job's step is retried.
        """
        headers = {"accept-language": context.job.language, "content-type": "application/json"}
        if item_key or dedup_key:
            headers["idempotency-key"] = dedup_key or f"{context.id}-{item_key}"
        if version is not None:
            headers["if-match"] = f'"{version}"'
        request = self.build_request(
            context, method, path, b"" if body is None else msgspec.json.encode(body), headers
        )
        request.series = series
        operation = self._router.find(path)[0].operations[method]
        self._jobs.rush.job_requests += 1
        try:
            response = await call_as(context.key, operation, request)
        finally:
            self._jobs.rush.job_requests -= 1
        assert isinstance(response, HttpResponse), "jobs call no operation that streams"
        if response.status == _UNDECIDED:
            raise Problem("overloaded")
        return msgspec.json.decode(response.body) if response.body else None

    def build_request(
        self, context: AnyJobContext, method: str, path: str, body: bytes, headers: dict[str, str]
    ) -> HttpRequest:
        """Build the request object that the operation's handler receives."""
        scope = {
            "type": "http",
            "method": method,
            "path": path,
            "query_string": b"",
            "headers": [(name.encode(), value.encode()) for name, value in headers.items()],
            "client": None,
        }

        async def receive() -> Any:
            return {"type": "http.request", "body": body, "more_body": False}

        trace_hex = self._random_bytes.token(ENTROPY_BYTES).hex()
        trace_id, span_id = trace_hex[:32], trace_hex[32:]
        traceparent = f"00-{trace_id}-{span_id}-00"  # W3C Trace Context: version 0, not sampled
        _, params = self._router.find(path)
        request = HttpRequest(scope, receive, params, trace_id, traceparent)
        request.key = context.key
        return request
