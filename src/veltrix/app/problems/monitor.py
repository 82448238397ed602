"""The list of current problems, which `/readyz`, `veltrix top`, the metrics and the alerts read."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Iterable, Mapping
from typing import TypeAlias

from veltrix.domain import limits
from veltrix.observability.diagnosis import Diagnosis
from veltrix.observability.logging import get_logger
from veltrix.observability.problems import ProblemKind
from veltrix.ports.errors import PortError

_log = get_logger("problems")

Checks: TypeAlias = Mapping[ProblemKind, Callable[[], AsyncIterator[Diagnosis]]]
"""A check yields the current problems of its kind. It raises `PortError` or `OSError` if it cannot tell."""


class ProblemMonitor:
    """Runs checks periodically and keeps their results.

    `diagnose_process` adds the problems that the process already knows without a check.
    """

    def __init__(self, checks: Checks, diagnose_process: Callable[[], Iterable[Diagnosis]]) -> None:
        self._checks = checks
        self._diagnose_process = diagnose_process
        self._results: dict[ProblemKind, list[Diagnosis]] = {}

    def check_results(self) -> list[Diagnosis]:
        """The latest results of the checks."""
        return [problem for problems in self._results.values() for problem in problems]

    def diagnose(self) -> list[Diagnosis]:
        """All current problems, each once."""
        return list(dict.fromkeys([*self._diagnose_process(), *self.check_results()]))

    def is_unknown(self, kind: ProblemKind) -> bool:
        """Whether the check of this kind has had no result since the start."""
        return kind in self._checks and kind not in self._results

    async def run(self) -> None:
        """Repeat the checks until cancelled. A slow check delays no other."""
        await asyncio.gather(*map(self._repeat, self._checks))

    async def _repeat(self, kind: ProblemKind) -> None:
        while True:
            try:
                self._results[kind] = [problem async for problem in self._checks[kind]()]
            except (PortError, OSError) as error:  # the last result stays
                _log.debug("not_checked", error=str(error))
            except Exception:
                _log.exception("checking_failed")
            await asyncio.sleep(limits.PROBLEM_CHECK_INTERVAL_S)
