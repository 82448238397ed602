"""A `veltrix serve` process that replicates its SQLite files with Litestream, and that tests can crash,
wipe and restore.
"""

from __future__ import annotations

import asyncio
import json
import shutil
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Any

import psutil

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.e2e.running import ServerProcess, key_of, person
from tests.support.replica.advice import follow_advice


class Machine(ServerProcess):
    @property
    def saved_key(self) -> Path:
        """The copy of the master key that survives a wipe of the data directory."""
        return self.directory.with_name("saved-key")

    @property
    def replica_status(self) -> Any:
        return json.loads((self.directory / "replica.json").read_text())

    def processes(self) -> list[psutil.Process]:
        assert self.process is not None
        server = psutil.Process(self.process.pid)
        return [server, *server.children(recursive=True)]

    async def wait_until_replicated(self) -> None:
        """Wait until the replica has everything up to now."""
        now_s = time.time()
        while self.replica_status["synced_ms"] < now_s * 1000:
            assert time.time() < now_s + HANG_TIMEOUT_S, self.replica_status
            await asyncio.sleep(0.1)

    async def crash_and_wipe(self) -> float:
        """Kill the server and delete its data. Return the time of the crash."""
        killed_s = await self.crash()
        shutil.rmtree(self.directory)
        return killed_s

    def empty_clone(self, name: str) -> Machine:
        """Return a machine with the same settings and no data."""
        machine = Machine(self.directory.with_name(name))
        machine.settings = dict(self.settings)
        return machine

    async def doctor(self, *options: str) -> tuple[int, str]:
        return await self.run("doctor", "--url", self.url, *options)

    async def order(self, event: str, number: int, **changes: Any) -> Any:
        async with self.public() as http:
            path = f"/v1/events/{event}/registrations"
            headers = {"idempotency-key": key_of(number)}
            response = await http.post(path, json=person(number) | changes, headers=headers)
        return response.raise_for_status().json()

    async def crash(self) -> float:
        """Kill every process, Litestream first. Returns the time of the kill."""
        processes = self.processes()
        killed_s = time.time()
        for process in reversed(processes):
            with suppress(psutil.NoSuchProcess):
                process.kill()
        await self._wait_for_exit()
        return killed_s

    async def restore(self, *options: str) -> Any:
        code, out = await self.run(
            "restore", "--replica", "--master-key", str(self.saved_key), "--json", *options
        )
        assert code == 0, out
        return json.loads(out)


@asynccontextmanager
async def running_machine(directory: Path, settings: dict[str, str]) -> AsyncIterator[Machine]:
    machine = Machine(directory / "data")
    machine.settings = settings
    if "VELTRIX_REPLICA_URL" in settings:
        # A replicating server refuses to start until its master key has been exported. Run the export
        # command that the refusal suggests, without its prompt for the saved copy.
        _refusal, master_key = await follow_advice(machine, "--no-verify")
        machine.saved_key.write_text(master_key)
    await machine.start()
    try:
        yield machine
    finally:
        await machine.stop()
