"""Keeps a lease alive from its own thread, so that a busy event loop does not lose it.

`deadline_s` is the earliest time at which the lease may have ended. It counts from when a renewal was SENT,
because etcd's clock starts later than that. Until then no other process can own what is bound to the lease.
After it this process is unsure, but has not lost anything yet (see `coordinator`).
"""

from __future__ import annotations

import logging
import math
import secrets
import threading
import time
from collections.abc import Callable
from typing import Final

from veltrix.adapters.etcd.client import EtcdClient
from veltrix.adapters.etcd.transport import LeaseGone
from veltrix.ports.errors import PortError

_log = logging.getLogger(__name__)

_RENEWALS_PER_TTL: Final = 4
"""The number of renewals per TTL, so that the lease survives a renewal sent to a failed endpoint."""
_RETRY_S: Final = 0.1
_JOIN_TIMEOUT_S: Final = 5.0


class Lease:
    """A thread that acquires and renews a lease, and calls `on_granted` and `on_ended` with the lease's id.

    `on_ended` is called only when etcd reports that the lease has ended, never because etcd is unreachable.
    """

    def __init__(
        self, client: EtcdClient, on_granted: Callable[[int], None], on_ended: Callable[[int], None]
    ) -> None:
        self._client = client
        self._on_granted = on_granted
        self._on_ended = on_ended
        self._ttl_s = math.ceil(client.settings.lease_ttl_s)
        self._closing = threading.Event()
        self._thread = threading.Thread(target=self._run, name="etcd-lease", daemon=True)
        self.lease_id = 0
        self.deadline_s = 0.0
        self.lost_count = 0
        self.error = ""

    def start(self) -> None:
        """Start the thread."""
        self._thread.start()

    def close(self) -> None:
        """Stop renewing and revoke the lease, so that others can take over at once. Raises `Unavailable` when
        etcd does not answer. Safe to call twice."""
        self._closing.set()
        if self._thread.is_alive():
            self._thread.join(_JOIN_TIMEOUT_S)
        lease_id, self.lease_id = self.lease_id, 0
        if lease_id:
            self._client.lease_revoke(lease_id)

    def _run(self) -> None:
        while not self._closing.is_set():
            try:
                if self.lease_id:
                    self._renew()
                else:
                    self._grant()
                wait_s = self._ttl_s / _RENEWALS_PER_TTL
            except LeaseGone:
                lease_id, self.lease_id, self.deadline_s = self.lease_id, 0, 0.0
                self.lost_count += 1
                _log.warning("the lease has ended, and all resources bound to it are lost")
                self._on_ended(lease_id)
                continue
            except PortError as error:
                _log.info("the lease could not be renewed: %s", error)
                self.error = str(error)
                wait_s = _RETRY_S
            except Exception:  # a bug must not end the thread, or this process would lose its resources
                _log.exception("renewing the lease failed")
                wait_s = _RETRY_S
            self._closing.wait(wait_s)

    def _grant(self) -> None:
        # A new id for each attempt: if the answer is lost, that lease simply expires.
        lease_id = secrets.randbits(62) + 1
        sent_s = time.monotonic()
        ttl_s = self._client.lease_grant(lease_id, self._ttl_s)
        self.deadline_s = sent_s + ttl_s
        self.lease_id = lease_id
        self._on_granted(lease_id)

    def _renew(self) -> None:
        sent_s = time.monotonic()
        ttl_s = self._client.lease_keep_alive(self.lease_id, self._ttl_s / _RENEWALS_PER_TTL)
        self.deadline_s = sent_s + ttl_s
