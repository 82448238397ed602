"""Resource limits and input for tests of tasks that run in an isolated subprocess."""

from __future__ import annotations

from veltrix.ports.isolation import Limits

LIMITS = Limits(memory_bytes=256 * 1024**2, file_bytes=8 * 1024**2, cpu_s=20, total_s=60)


async def content(*chunks):
    """Yield the chunks as an asynchronous stream."""
    for chunk in chunks:
        yield chunk
