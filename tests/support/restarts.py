"""Helpers that keep facts from the registration service: by a restart, or by a feed that loses them."""

import asyncio

from tests.support.clock import within

LOSS_NOTICED_S = 13
"""Two polls of the ledger's head reveal lost facts within this time."""


def disconnect_feed(platform):
    """Lose every published fact from now on."""
    platform.feed.broadcast = lambda _batch: None


async def restart_after(platform, command, request):
    """Restart both services as `veltrix serve` does, once the request has put `command` into the log.

    The command is decided while no registration service runs.
    """
    append, commit, appended = platform.log.append, platform.ledger.commit, asyncio.Event()

    async def watched_append(partition, record):
        result = await append(partition, record)
        if f'"{command}"'.encode() in bytes(record.value):
            appended.set()
        return result

    async def slow_commit(changes):
        await asyncio.sleep(0.01)
        return await commit(changes)

    platform.log.append, platform.ledger.commit = watched_append, slow_commit
    response = asyncio.create_task(request)
    async with within(30):
        await appended.wait()
    await platform.service.stop()
    await platform.stop_processing()
    assert (await response).is_success
    await platform.start_processing()
    await asyncio.sleep(0.1)
    await platform.start_registration()
