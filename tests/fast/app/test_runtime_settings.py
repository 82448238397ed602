"""Running processes apply changes of the cluster settings."""

from __future__ import annotations

import asyncio

from veltrix.adapters.memory import MemoryClusterSettings, MemorySettingsStore
from veltrix.app.runtime_settings import apply_logging, following_settings
from veltrix.config import Config, load
from veltrix.observability import logging
from veltrix.ports.settings import SettingsDocument

CONFIG = load(environ={"HOME": "/home/nobody"}).config


class ConfigRecorder:
    """A callback that queues each applied configuration."""

    def __init__(self) -> None:
        self.configs: asyncio.Queue[Config] = asyncio.Queue()

    def __call__(self, config: Config) -> None:
        self.configs.put_nowait(config)

    async def next(self) -> Config:
        """Return the next applied configuration, which must arrive within the promised two seconds."""
        return await asyncio.wait_for(self.configs.get(), 2.0)


async def test_settings_are_applied_at_startup_and_on_each_change():
    store = MemorySettingsStore()
    writer = MemoryClusterSettings(store)
    applied = ConfigRecorder()
    await writer.set(SettingsDocument(version=1, values={"http.rate_burst": 70_000}))
    async with following_settings(MemoryClusterSettings(store), CONFIG, applied):
        assert applied.configs.qsize() == 1
        assert (await applied.next()).http.rate_burst == 70_000
        await writer.set(SettingsDocument(version=2, values={"processing.batch_max": 7}))
        changed = await applied.next()
        assert (changed.processing.batch_max, changed.http) == (7, CONFIG.http)
        await writer.set(SettingsDocument(version=3, values={}))
        assert await applied.next() == CONFIG


async def test_nothing_is_applied_without_cluster_settings():
    applied = ConfigRecorder()
    async with following_settings(MemoryClusterSettings(), CONFIG, applied):
        assert applied.configs.empty()


async def test_failed_update_and_unknown_key_do_not_block_other_settings():
    store = MemorySettingsStore()
    fail = True
    writer = MemoryClusterSettings(store)
    applied = ConfigRecorder()

    def apply(config: Config) -> None:
        if fail:
            raise ZeroDivisionError
        applied(config)

    with logging.captured() as lines:
        async with following_settings(MemoryClusterSettings(store), CONFIG, apply):
            await writer.set(SettingsDocument(version=1, values={"http.rate_burst": 70_000}))
            async with asyncio.timeout(2.0):
                while "cluster_settings_failed" not in [line["message"] for line in lines]:  # noqa: ASYNC110 - lines give no signal
                    await asyncio.sleep(0)
            fail = False
            await writer.set(
                SettingsDocument(version=2, values={"http.rate_burst": 80_000, "http.unheard_of": 1})
            )
            assert (await applied.next()).http.rate_burst == 80_000
    assert any(line["message"] == "cluster_setting_wrong" for line in lines)


async def test_process_starts_with_local_config_when_etcd_does_not_respond(monkeypatch):

    class UnresponsiveSettings(MemoryClusterSettings):
        async def watch(self):
            await asyncio.Event().wait()
            yield SettingsDocument()

    monkeypatch.setattr("veltrix.app.runtime_settings._INITIAL_WAIT_S", 0.01)
    applied = ConfigRecorder()
    async with asyncio.timeout(2.0), following_settings(UnresponsiveSettings(), CONFIG, applied):
        assert applied.configs.empty()


def test_new_log_level_takes_effect_immediately():
    with logging.captured(logging.INFO) as lines:
        log = logging.get_logger("tests")
        log.debug("one")
        apply_logging(load(environ={"HOME": "/", "VELTRIX_LOGGING_LEVEL": "debug"}).config)
        log.debug("two")
    assert [line["message"] for line in lines] == ["two"]
