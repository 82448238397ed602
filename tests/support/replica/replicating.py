"""Runs the replicator, which continuously backs up the SQLite files with Litestream, in the test's own
process.
"""

import time
from contextlib import contextmanager

from tests.support.e2e.running import until
from veltrix.adapters.sqlite.litestream.replicator import Replicator


@contextmanager
def replicating(replica):
    replicator = Replicator(replica)
    replicator.start()
    try:
        yield replicator
    finally:
        replicator.stop()


async def wait_until_caught_up(replicator):
    now_ms = time.time() * 1000
    await until(lambda: replicator.status.synced_ms > now_ms, replicator.status)


def newest_session(replica):
    """Return the Litestream wrapper for the session that a restore would read."""
    return replica.litestream(replica.sessions()[-1])
