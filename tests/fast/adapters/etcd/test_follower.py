"""Tests that the `Follower`, which watches a key prefix in etcd, requests a new login when etcd cancels
the watch with an authentication error.
"""

from __future__ import annotations

import threading
from collections.abc import Iterator
from types import SimpleNamespace
from typing import Any, cast

import pytest

from tests.support.clock import HANG_TIMEOUT_S
from veltrix.adapters.etcd import rpc_pb2 as rpc
from veltrix.adapters.etcd.client import EtcdClient
from veltrix.adapters.etcd.follower import Follower


class CancelledWatch:
    """A watch that etcd cancels at once."""

    endpoint = SimpleNamespace(address="etcd-1:2379")

    def __init__(self, reason: str) -> None:
        self._reason = reason

    def __iter__(self) -> Iterator[rpc.WatchResponse]:
        yield rpc.WatchResponse(canceled=True, cancel_reason=self._reason)

    def cancel(self) -> None:
        """Do nothing, because the watch has already ended."""


class RecordingEtcdClient:
    """A fake `EtcdClient` that records how the follower reported the end of its first watch."""

    def __init__(self, reason: str) -> None:
        self._reason = reason
        self.login_is_stale: bool | None = None
        self.reported = threading.Event()

    def watch(self, _: Any) -> CancelledWatch:
        return CancelledWatch(self._reason)

    def report_broken_watch(self, _: CancelledWatch, *, renew_login: bool) -> None:
        if not self.reported.is_set():
            self.login_is_stale = renew_login
            self.reported.set()


@pytest.mark.parametrize(
    ("reason", "stale"),
    [
        ("etcdserver: revision of auth store is old", True),
        ("etcdserver: invalid auth token", True),
        ("etcdserver: permission denied", True),
        ("etcdserver: mvcc: required revision has been compacted", False),
    ],
)
def test_cancelled_watch_triggers_new_login_only_for_auth_errors(reason: str, stale: bool):
    client = RecordingEtcdClient(reason)
    follower = Follower(cast(EtcdClient, client), "/veltrix/", lambda _: None, lambda _: None)
    follower.start()
    try:
        assert client.reported.wait(HANG_TIMEOUT_S)
    finally:
        follower.close()
    assert client.login_is_stale is stale
