"""Applies changed cluster settings to a running process.

    async with following_settings(SavedSettings(client, postgres), config, apply):
        ...

`apply` is called with each new configuration; the first time before the block begins, if etcd answers:

    def apply(config: Config) -> None:
        apply_logging(config)
        registration.reconfigure(registration_settings(config, port, metrics, halted))
        processing.reconfigure(config.processing.batch_max, config.processing.tick_interval_s)

While etcd is unavailable, a process keeps its settings, or starts with its own configuration.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from typing import Final

from veltrix.config import Config
from veltrix.config.runtime import apply_valid
from veltrix.observability import logging
from veltrix.ports.settings import ClusterSettings, SettingsDocument

_log = logging.get_logger("cluster")

_INITIAL_WAIT_S: Final = 2.0


@asynccontextmanager
async def following_settings(
    settings: ClusterSettings,
    config: Config,
    apply: Callable[[Config], None],
    on_applied: Callable[[int], None] = lambda version: None,
) -> AsyncIterator[None]:
    """Call `apply` with `config` and the cluster settings merged into it, at the start and after each change.

    Invalid values are logged and skipped. `on_applied` is called with each version that was applied.
    Closes `settings` at the end.
    """
    first_received = asyncio.Event()
    task = asyncio.create_task(
        _follow(settings, config, apply, on_applied, first_received), name="cluster-settings"
    )
    try:
        with suppress(TimeoutError):  # etcd is unavailable: start with the configuration
            await asyncio.wait_for(first_received.wait(), _INITIAL_WAIT_S)
        yield
    finally:
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)
        await settings.close()


async def _follow(
    settings: ClusterSettings,
    config: Config,
    apply: Callable[[Config], None],
    on_applied: Callable[[int], None],
    first_received: asyncio.Event,
) -> None:
    applied = config
    async for document in settings.watch():
        try:
            merged = _overlay(config, document)
            if merged != applied:
                apply(merged)
                applied = merged
                _log.info("cluster_settings_applied", version=document.version, values=dict(document.values))
            on_applied(document.version)
        except Exception:  # an error in one version must not block the next
            _log.exception("cluster_settings_failed", version=document.version)
        first_received.set()


def _overlay(config: Config, document: SettingsDocument) -> Config:
    merged, problems = apply_valid(config, document.values)
    for problem in problems:
        _log.warning("cluster_setting_wrong", version=document.version, problem=str(problem))
    return merged


def apply_logging(config: Config) -> None:
    """Apply the configured log level."""
    logging.set_level(config.logging.level)
