"""Runs the examples of docs/api/webhooks.md, including its sample receiver, against a real platform."""

from __future__ import annotations

import asyncio
import socket
import sys

import pytest

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.docs.examples import run_page_examples
from tests.support.docs.webhooks import PAGE, example_source
from tests.support.e2e.running import ServerProcess


class LocalWebhookPlatform(ServerProcess):
    """A platform that may send webhooks to loopback addresses."""

    def environment(self) -> dict[str, str]:
        return super().environment() | {"VELTRIX_WEBHOOKS_ALLOW_NETWORKS": "127.0.0.0/8"}


@pytest.fixture
async def platform(tmp_path):
    running = LocalWebhookPlatform(tmp_path / "data")
    await running.start()
    try:
        yield running
    finally:
        if running.process is not None and running.process.returncode is None:
            await running.stop()


@pytest.fixture
async def sample_receiver(tmp_path):
    """The URL and the standard output of the page's sample receiver."""
    (tmp_path / "receiver.py").write_text(example_source("receiver.py"), encoding="utf-8")
    with socket.socket() as free:
        free.bind(("127.0.0.1", 0))
        port = free.getsockname()[1]
    process = await asyncio.create_subprocess_exec(
        sys.executable, "receiver.py", str(port), cwd=tmp_path,
        stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.DEVNULL,
    )  # fmt: skip
    yield f"http://127.0.0.1:{port}/hooks", process.stdout
    process.kill()
    await process.wait()


async def test_webhook_examples_work_and_the_sample_receiver_verifies_both_pings(
    platform, sample_receiver, tmp_path
):
    """Webhooks for changes from just before the endpoint was created may arrive too."""
    url, printed = sample_receiver
    await run_page_examples(PAGE, platform, tmp_path, HOOK=url)
    verified = b""
    async with asyncio.timeout(HANG_TIMEOUT_S):
        while verified.count(b"veltrix.endpoint.ping.v1") < 2:
            line = await printed.readline()
            assert line, verified
            verified += line
