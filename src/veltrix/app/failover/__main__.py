"""Runs a node's watcher and fence: `python -m veltrix.app.failover PATRONI_CONFIGURATION`.

The fence's socket is in the working directory, which only the node's user may enter.
"""

from __future__ import annotations

import asyncio
import json
import sys
from pathlib import Path

from veltrix.app.failover.fence import Fence
from veltrix.app.failover.node import LocalNode
from veltrix.app.failover.watcher import Watcher
from veltrix.observability.logging import configure


async def _serve(node: LocalNode) -> None:
    socket = Path("fence.socket")
    async with await asyncio.start_unix_server(Fence(node).answer, socket):
        await asyncio.to_thread(socket.chmod, 0o666)  # in a local cluster, Patroni may have another user
        await Watcher(node).run()


if __name__ == "__main__":
    configure("info", "auto", sys.stderr)
    asyncio.run(_serve(LocalNode(json.loads(Path(sys.argv[1]).read_bytes()))))
