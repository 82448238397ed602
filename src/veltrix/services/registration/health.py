"""The monitoring endpoints of the registration service: liveness and readiness probes, Prometheus metrics,
and the most requested events. They bypass rate limits and authentication, and keep responding during
shutdown."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

import msgspec

from veltrix.foundation.commands.service_state import ServiceState
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.commands.submitter import CommandSubmitter
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.operations import PROBES, BodySchema, Operation
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, HttpResponse, json_response
from veltrix.observability.diagnosis import (
    CHECK_EXPLANATIONS,
    Diagnosis,
    by_partition,
    collect_diagnoses,
    diagnosis_from_error,
    format_partitions,
    is_ready,
)


class Health(msgspec.Struct, omit_defaults=True):
    """The health of the process. `checks` has the result of each check, and `problems` the failures with
    their remedies."""

    status: str
    checks: dict[str, bool]
    problems: list[Diagnosis] = []


_STUCK_PROBLEM: Final = "commands are accepted, but none is decided"
_STUCK_REMEDY: Final = (
    "start processing; if it runs, see partition_stuck and partition_interrupted in its log"
)


class ProbeOperations:
    def __init__(self, settings: LiveSettings, submitter: CommandSubmitter, state: ServiceState) -> None:
        self._settings = settings
        self._submitter = submitter
        self._state = state

    @Operation(
        "GET",
        "/livez",
        "live",
        "Check that the process is alive",
        PROBES,
        "A liveness probe. No rate limit.",
        open_to=Audience.EVERYBODY,
        always_served=True,
        returns="The process is alive",
    )
    async def live(self) -> Health:
        return Health("live", {})

    @Operation(
        "GET",
        "/readyz",
        "ready",
        "Check that the process is ready",
        PROBES,
        "A readiness probe. No rate limit. `partitions_sound` is also false while a partition decides "
        "nothing. Requests are accepted meanwhile, so that alone gives no 503.",
        open_to=Audience.EVERYBODY,
        always_served=True,
        answers={
            200: BodySchema(Health, meaning="The process is ready"),
            503: BodySchema(Health, meaning="The process is not ready"),
        },
    )
    async def ready(self) -> HttpResponse:
        checks = self.checks()
        ready = is_ready(checks | {"partitions_sound": not self._settings.current.halted})
        health = Health("ready" if ready else "not_ready", checks, collect_diagnoses(checks, self.problems()))
        return json_response(health, 200 if ready else 503)

    def checks(self) -> dict[str, bool]:
        """The result of each readiness check, by name."""
        # `reserve` is the stock of encryption keys for personal data in new commands. `halted` partitions of
        # the command log accept no commands, and `stuck` partitions decide none.
        return {
            "started": self._state.started,
            "not_stopping": not self._state.stopping,
            "keys_reserved": self._submitter.reserve.ready,
            "partitions_sound": not self._settings.current.halted
            and not any(progress.stuck for progress in self._submitter.gateway.progress),
            "commands_accepted": self._submitter.gateway.append_health.can_append,
        } | {name: check() for name, check in self._settings.current.ready_checks.items()}

    def problems(self) -> Iterator[Diagnosis]:
        settings = self._settings.current
        appends = self._submitter.gateway.append_health
        yield from settings.diagnose()
        yield from by_partition("partitions_sound", settings.halted, "no commands are accepted")
        if stuck := [progress.partition for progress in self._submitter.gateway.progress if progress.stuck]:
            yield Diagnosis(
                "partitions_sound", f"{format_partitions(stuck)}: {_STUCK_PROBLEM}", _STUCK_REMEDY
            )
        if failed := ", ".join(self._state.failed_tasks):
            remedy = "restart the process, and report background_task_failed from its log"
            yield Diagnosis("background_tasks", f"background work has stopped: {failed}", remedy)
        if not appends.can_append:
            problem, remedy = CHECK_EXPLANATIONS["commands_accepted"]
            error = settings.log_problem() or appends.error  # the check knows more than a failed append
            yield diagnosis_from_error("commands_accepted", problem, error, remedy)

    @Operation(
        "GET",
        "/hot-events",
        "hotEvents",
        "The most requested events",
        always_served=True,
        documented=False,
        open_to=Audience.EVERYBODY,
    )
    async def hot_events(self, request: HttpRequest) -> HttpResponse:
        """The most requested events of this process."""
        load_hot_events = self._settings.current.hot_events
        if load_hot_events is None:
            raise Problem("not_found")
        return json_response(await load_hot_events())

    @Operation(
        "GET",
        "/metrics",
        "metrics",
        "Metrics for Prometheus",
        always_served=True,
        documented=False,
        open_to=Audience.EVERYBODY,
    )
    async def metrics(self, request: HttpRequest) -> HttpResponse:
        render_metrics = self._settings.current.metrics_page
        if render_metrics is None:
            raise Problem("not_found")
        body, content_type = await render_metrics(request.headers.get(b"accept", b"").decode("latin-1"))
        return HttpResponse(200, body, content_type=content_type.encode())
