"""The check of `veltrix doctor` for an outdated version of the business rules.

An operator can pin `BASE_RULES` with `processing.rules_version`, so that a rollback to the previous release
stays possible. The check warns about partitions on those rules, and lists the fixes that they lack.
"""

from __future__ import annotations

from contextlib import AsyncExitStack
from typing import Final

from veltrix.config import Config
from veltrix.config.runtime import apply_valid
from veltrix.domain.limits import NEWEST_RULES
from veltrix.domain.rules_versions import Fix
from veltrix.ops.findings import CheckResult, ok, skipped, warning
from veltrix.ops.records import open_log_and_ledger
from veltrix.ports.errors import PortError

_CHECK_NAME: Final = "rules version"
_SETTING: Final = "processing.rules_version"


async def examine_rules(config: Config) -> list[CheckResult]:
    try:
        pinned = await pinned_version(config)
        async with open_log_and_ledger(config, write=False) as (log, ledger):
            heads = [await ledger.head(partition) for partition in range(log.identity.partitions)]
    except PortError as error:
        return [skipped(_CHECK_NAME, str(error), "fix log and ledger first")]
    oldest = min((head.rules_version for head in heads if head is not None), default=pinned)
    return [judge_rules(pinned, oldest, clustered=config.clustered)]


def judge_rules(pinned: int, oldest: int, *, clustered: bool) -> CheckResult:
    """Warn if `oldest`, the lowest rules version of any partition, is not the newest version."""
    if oldest >= NEWEST_RULES:
        return ok(_CHECK_NAME, f"every partition decides by the newest rules ({NEWEST_RULES})")
    missing = [*(fix.summary for fix in Fix), "new features"]
    consequence = f"holds back rules {NEWEST_RULES}: {'; '.join(missing)}"
    if pinned >= NEWEST_RULES:
        return warning(
            _CHECK_NAME,
            f"a partition still decides by rules {oldest}, which {consequence}",
            f"update and start every process, and check that none has {_SETTING} in its own configuration",
        )
    unpin_command = f"run: veltrix cluster settings set {_SETTING}={NEWEST_RULES}"
    return warning(
        _CHECK_NAME,
        f"{_SETTING} is pinned at {pinned}, which {consequence}",
        "once you no longer need to go back to the previous release, "
        + (unpin_command if clustered else "remove the setting and restart Veltrix"),
    )


async def pinned_version(config: Config) -> int:
    """Return the effective `processing.rules_version`, including a cluster's override in etcd."""
    if not config.clustered:
        return config.processing.rules_version
    from veltrix.adapters.etcd import EtcdClusterSettings
    from veltrix.app.engines import open_etcd

    async with AsyncExitStack() as stack:
        settings = EtcdClusterSettings(await open_etcd(config, stack))
        stack.push_async_callback(settings.close)
        effective_config, _ = apply_valid(config, (await settings.get()).values)
    return effective_config.processing.rules_version
