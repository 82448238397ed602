"""Entry point of the notification child process of `veltrix serve`.

The child receives facts from the main process, and sends notices (mails and webhooks) for them. It also
learns how many HTTP requests are held open waiting for their result, and delays mail while there are many.
"""

from __future__ import annotations

import asyncio
import sys
import time
from contextlib import AsyncExitStack
from dataclasses import dataclass
from typing import Any, Final

from veltrix.adapters.memory import MemoryFeed
from veltrix.adapters.sqlite import SqliteNotices
from veltrix.adapters.system import SystemClock, SystemEntropy
from veltrix.app.children.bootstrap import connect_to_parent, open_ledger_and_vault
from veltrix.app.children.facts import FactDecoder
from veltrix.app.children.link import Handler, RemotePort, unpickled
from veltrix.app.data_directory import signer_of
from veltrix.app.http_server import monitored_event_loop
from veltrix.app.notification import NoticePorts, build_notification_service
from veltrix.app.process import raise_file_limit, run_on_fast_loop
from veltrix.app.service_settings import mail_transport_of
from veltrix.app.telemetry import embedded_metrics, tracer_of
from veltrix.observability.logging import configure

_COUNT_TTL_S: Final = 0.5


@dataclass(slots=True)
class HeldRequestCount:
    """The number of requests waiting for a decision, as last reported by the main process.

    Every batch of facts comes with a report, so a stale count means that no request is waiting.
    """

    _count: int = 0
    _updated_s: float = float("-inf")

    def update(self, count: int, now_s: float) -> None:
        self._count, self._updated_s = count, now_s

    def count(self, now_s: float) -> int:
        """Return the last reported count, or 0 if it is stale."""
        return self._count if now_s - self._updated_s <= _COUNT_TTL_S else 0


async def _run(parent_fd: int) -> None:
    """Plan and send notices until the main process requests a stop or exits."""
    clock = SystemClock()
    entropy = SystemEntropy()
    metrics = embedded_metrics(clock)
    feed = MemoryFeed()
    decoder = FactDecoder()
    held_requests = HeldRequestCount()
    stop = asyncio.Event()
    handlers: dict[str, Handler] = {
        "facts": lambda content: feed.broadcast(decoder.decode_published(content)),
        "held": lambda count: held_requests.update(count, time.monotonic()),
    }
    link = await connect_to_parent(parent_fd, handlers, metrics, stop)
    config, port = unpickled(await link.request("setup", None))
    configure(config.logging.level, config.logging.format, sys.stderr)

    def remote(name: str) -> Any:
        return RemotePort(link, name)

    async with AsyncExitStack() as stack:
        channel = mail_transport_of(config)
        stack.push_async_callback(channel.close)
        ledger, vault = await open_ledger_and_vault(config.data.directory, link, clock, stack)
        notices = await SqliteNotices.open(config.data.directory / "notices.db", clock=clock)
        stack.push_async_callback(notices.close)
        ports = NoticePorts(
            notices=notices,
            queries=ledger,
            feed=feed,
            vault=vault,
            documents=remote("documents"),
            notification_settings=remote("notification_settings"),
            channel=channel,
            clock=clock,
            entropy=entropy,
            signer=signer_of(config),
        )
        tracer = tracer_of(config, "embedded", clock, entropy, metrics, stack)
        service = build_notification_service(
            config, port, ports, lambda: held_requests.count(time.monotonic()), metrics, tracer, stack
        )
        await service.start()
        async with monitored_event_loop(metrics):
            link.send("serving", None)
            await stop.wait()
            await service.stop()


def main() -> None:
    """Run the process. The only argument is the file descriptor of the link to the main process."""
    raise_file_limit()
    run_on_fast_loop(_run(int(sys.argv[1])))


if __name__ == "__main__":
    main()
