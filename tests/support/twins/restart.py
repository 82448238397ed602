"""The second installation of the restart twin."""

from __future__ import annotations

import asyncio
from contextlib import suppress

from tests.support.twins.installation import Installation
from veltrix.formats.encoding.wire import decode_command
from veltrix.ports.log import Appended, Record


class Restarting(Installation):
    """Replaces all services and reopens all databases after each new command, a request's or a worker's."""

    def __init__(self, *arguments) -> None:
        super().__init__(*arguments)
        self._command_ids = set[str]()
        self._has_new_command = asyncio.Event()

    async def start(self) -> None:
        await super().start()
        log = self.platform.ports.log
        append = log.append

        async def watched_append(partition: int, record: Record) -> Appended:
            appended = await append(partition, record)
            if (command_id := decode_command(record.value).id) not in self._command_ids:
                self._command_ids.add(command_id)
                self._has_new_command.set()
            return appended

        log.append = watched_append

    async def after_request(self) -> None:
        if self._has_new_command.is_set():
            await self._restart()

    async def let_workers_run(self, seconds: float) -> None:
        with suppress(TimeoutError):
            while True:
                await asyncio.wait_for(self._has_new_command.wait(), seconds)
                await self._restart()

    async def after_story(self, player) -> None:
        await self._restart()

    async def _restart(self) -> None:
        await self.stop()
        self._has_new_command.clear()
        await self.start()
