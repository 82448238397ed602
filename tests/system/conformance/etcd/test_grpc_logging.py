"""Tests that importing the etcd adapter silences gRPC's own messages, which would corrupt the JSON log on
stderr.
"""

import os
import subprocess
import sys

from tests.support.clock import HANG_TIMEOUT_S

SCRIPT = """
import asyncio, socket
import veltrix.adapters.etcd
import grpc, uvloop

async def main():
    with socket.create_server(("127.0.0.1", 0)) as silent:
        async with grpc.aio.insecure_channel(f"127.0.0.1:{silent.getsockname()[1]}") as channel:
            call = channel.unary_unary("/a/b")(b"")
            for _ in range(3):
                await (await asyncio.create_subprocess_exec("true")).wait()
            call.cancel()

uvloop.run(main())
"""


def test_starting_a_process_during_a_call_logs_nothing():
    """The registration service starts subprocesses for PDFs and uploads."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith("GRPC_")}
    result = subprocess.run(
        [sys.executable, "-c", SCRIPT],
        capture_output=True,
        text=True,
        env=environment,
        check=True,
        timeout=HANG_TIMEOUT_S,
    )
    assert result.stderr == ""
