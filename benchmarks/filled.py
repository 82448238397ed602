"""Builds data directories with years' worth of registrations, in large and small events."""

import asyncio
from collections.abc import Callable, Iterator
from pathlib import Path

from benchmarks.events import create_filled_event
from veltrix.adapters.sqlite import SqliteNotices
from veltrix.lab.load.client import HttpClient, Target
from veltrix.lab.load.platform import LocalPlatform, PlatformError

LARGE = 100_000
SMALL = 10_000
_ORGANIZER = "filled"
_CONCURRENCY = 3
_TIMEOUT_S = 300.0


def sizes(people: int) -> Iterator[int]:
    """Yield event sizes that add up to `people`, with up to half of the people in large events."""
    large = people // (2 * LARGE)
    yield from [LARGE] * large
    for start in range(large * LARGE, people, SMALL):
        yield min(SMALL, people - start)


async def fill(directory: Path, people: int, log: Callable[[str], None]) -> None:
    """Import `people` registrations into a new platform in `directory`, unless an earlier run did.

    The notices are held and then dropped, as after a restore, so that no mails are sent.
    """
    data, marker = directory / "data", directory / "full"
    if marker.exists():
        return
    if data.exists():
        raise PlatformError(f"{directory} was filled only in part; delete it")
    data.mkdir(parents=True, mode=0o700)
    notices = await SqliteNotices.open(data / "notices.db")
    await notices.hold(0, people)
    await notices.close()
    platform = LocalPlatform.start(directory)
    try:
        key, waiting, done = platform.new_key(_ORGANIZER), list(enumerate(sizes(people))), 0

        async def work() -> None:
            nonlocal done
            organizer = HttpClient(Target.of(platform.url), key, _TIMEOUT_S)
            while waiting:
                number, size = waiting.pop(0)
                await create_filled_event(organizer, f"filled-{number}", size)
                done += size
                log(f"filling: {done:,} of {people:,} registrations")
            await organizer.close()

        await asyncio.gather(*(work() for _ in range(_CONCURRENCY)))
        platform.run_command("notice", "release", "--drop", "--organizer", _ORGANIZER)
    finally:
        platform.stop()
    marker.touch()
