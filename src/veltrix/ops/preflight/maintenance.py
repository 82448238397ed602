"""Decides whether one host of a cluster may be stopped now."""

from __future__ import annotations

import asyncio
import time
from functools import partial
from typing import Final

from veltrix.config import Config
from veltrix.observability.problems import ProblemKind
from veltrix.ops.findings import CheckResult, ok, skipped, warning
from veltrix.ops.preflight.problems import run_checks
from veltrix.ports.errors import PortError

_REDUNDANCY_POLL_S: Final = 2.0  # while `may-stop` waits

_NAME: Final = "maintenance"


async def examine_maintenance(config: Config, wait_s: float = 0.0) -> list[CheckResult]:
    """Return the reasons against stopping a host that remain after `wait_s`, followed by the verdict.

    Low disk space is such a reason, because the other hosts keep more WAL while one host is stopped.
    """
    try:
        reasons = await _reasons_against_stopping(config, time.monotonic() + wait_s)
    except PortError as error:
        reasons = [skipped(ProblemKind.REDUNDANCY, str(error), "correct the settings of the engines")]
    if reasons:
        return [*reasons, warning(_NAME, "no host may be stopped now", "resolve the warnings above first")]
    return [ok(_NAME, "one host may be stopped: all copies of Kafka, PostgreSQL and etcd are current")]


async def _reasons_against_stopping(config: Config, deadline_s: float) -> list[CheckResult]:
    from veltrix.adapters.etcd import EtcdClient
    from veltrix.app.engines import etcd_settings, kafka_settings
    from veltrix.app.problems.host_disks import check_disks
    from veltrix.app.problems.monitor import Checks
    from veltrix.app.problems.redundancy import RedundancyCheck

    etcd = EtcdClient(etcd_settings(config))
    try:
        redundancy = RedundancyCheck(config, kafka_settings(config, "veltrix-check"), etcd)
        checks: Checks = {ProblemKind.REDUNDANCY: redundancy, ProblemKind.DISK: partial(check_disks, etcd)}
        while True:
            reasons = await run_checks(checks)
            if not reasons or time.monotonic() >= deadline_s:
                break
            await asyncio.sleep(_REDUNDANCY_POLL_S)
    finally:
        await etcd.close()
    if redundancy.unchecked:
        message = f"fewer than three copies are configured for {', '.join(redundancy.unchecked)}"
        reasons.append(warning(ProblemKind.REDUNDANCY, message, "run three, unless a provider does"))
    return reasons
