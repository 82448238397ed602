"""Requests of background jobs to operations of the API, inside the process."""

from __future__ import annotations

from typing import Any, Final

import msgspec

from veltrix.commands.submitter import RandomBytes
from veltrix.domain.event import OfSeries
from veltrix.jobs.runner import AnyJobContext, Jobs
from veltrix.observability.tracing import ENTROPY_BYTES
from veltrix.web.authentication import call_as
from veltrix.web.problems import Problem
from veltrix.web.requests import Answer, Call
from veltrix.web.routing import InProcessRouter

_UNDECIDED: Final = 202


class JobRequests:
    """Sends requests with the permissions of whoever started the job."""

    def __init__(self, random_bytes: RandomBytes, jobs: Jobs, router: InProcessRouter) -> None:
        self._random_bytes = random_bytes
        self._jobs = jobs
        self._router = router

    @property
    def at_once(self) -> int:
        """How many requests a job may send concurrently."""
        return self._jobs.requests_at_once

    async def ask(
        self,
        context: AnyJobContext,
        method: str,
        path: str,
        body: object = None,
        *,
        key: str = "",
        once: str = "",
        version: int | None = None,
        series: OfSeries | None = None,
    ) -> Any:
        """The JSON of an answer. `key` names the item, so that repeating a step changes nothing; `once` is a
        whole Idempotency-Key, which several jobs may share. `series`: it changes a date of this series.

        Raises `Problem`; overloaded if there is no decision yet, after which the step is repeated.
        """
        headers = {"accept-language": context.job.language, "content-type": "application/json"}
        if key or once:
            headers["idempotency-key"] = once or f"{context.id}-{key}"
        if version is not None:
            headers["if-match"] = f'"{version}"'
        call = self.call(context, method, path, b"" if body is None else msgspec.json.encode(body), headers)
        call.series = series
        operation = self._router.find(path)[0].operations[method]
        self._jobs.requests += 1
        try:
            answer = await call_as(context.key, operation, call)
        finally:
            self._jobs.requests -= 1
        assert isinstance(answer, Answer), "jobs call no operation that streams"
        if answer.status == _UNDECIDED:
            raise Problem("overloaded")
        return msgspec.json.decode(answer.body) if answer.body else None

    def call(
        self, context: AnyJobContext, method: str, path: str, body: bytes, headers: dict[str, str]
    ) -> Call:
        """A request as its operation sees it."""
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

        random = self._random_bytes.token(ENTROPY_BYTES).hex()
        params = self._router.find(path)[1]
        made = Call(scope, receive, params, random[:32], f"00-{random[:32]}-{random[32:]}-00")
        made.key = context.key
        return made
