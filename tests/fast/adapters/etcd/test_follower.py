"""Tests how the `Follower`, which watches a key prefix in etcd, notices and reports a broken watch."""

from __future__ import annotations

import math
import threading
from collections.abc import Iterator
from types import SimpleNamespace
from typing import Any, cast

import pytest

from tests.support.clock import HANG_TIMEOUT_S
from veltrix.adapters.etcd import follower as following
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


def idle_minute(monkeypatch, *, renewals_end_s: float, responses_end_s: float) -> tuple[int, float | None]:
    """Return the number of a watch's progress requests, and the time at which it was replaced.

    Lease renewals and progress requests are answered until the given times.
    """
    now_s, replaced_s = 0.0, None
    endpoint = SimpleNamespace(answered_s=-math.inf)

    def wait(seconds: float) -> bool:
        nonlocal now_s
        now_s += seconds
        endpoint.answered_s = min(now_s, renewals_end_s)
        return now_s > 60

    def cancel() -> None:
        nonlocal replaced_s
        replaced_s = now_s

    monkeypatch.setattr(following, "time", SimpleNamespace(monotonic=lambda: now_s))
    follower = Follower(cast(EtcdClient, None), "/veltrix/", lambda _: None, lambda _: None)
    follower._stream = SimpleNamespace(endpoint=endpoint, cancel=cancel)
    progress_requests = 0
    for request in follower._requests(SimpleNamespace(wait=wait)):
        progress_requests += request.HasField("progress_request")
        if now_s <= responses_end_s:
            follower._last_response_s = now_s
    return progress_requests, replaced_s


@pytest.mark.parametrize(("renewals_end_s", "requests"), [(math.inf, 5), (-math.inf, 60)])
def test_lease_renewals_replace_most_progress_requests(monkeypatch, renewals_end_s, requests):
    assert idle_minute(monkeypatch, renewals_end_s=renewals_end_s, responses_end_s=math.inf) == (
        requests,
        None,
    )


@pytest.mark.parametrize("renewals_end_s", [20, -math.inf])
def test_silent_connection_is_noticed_equally_soon_with_or_without_a_lease(monkeypatch, renewals_end_s):
    _, replaced_s = idle_minute(monkeypatch, renewals_end_s=renewals_end_s, responses_end_s=20)
    assert replaced_s == 24


def test_silent_watch_is_replaced_although_its_connection_works(monkeypatch):
    _, replaced_s = idle_minute(monkeypatch, renewals_end_s=math.inf, responses_end_s=0)
    assert replaced_s == 14
