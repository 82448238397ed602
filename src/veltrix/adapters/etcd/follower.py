"""Follows all keys with a prefix from its own thread, and recovers from interruptions.

It starts a watch first and then lists the keys: changes in between arrive twice, but none is missed. After an
interruption it does the same at the next endpoint, instead of resuming from the last revision. Many versions
of etcd silently omit a deletion when they were compacted at exactly that revision (its issues 18089 and
19179), and a restored etcd would wait silently for revisions that are far away. A listing costs only one
read.

A watch is replaced if its connection falls silent. The renewals of the process's lease usually use the same
connection, and serve as the heartbeat. Without them, the watch is asked for its progress every second.
"""

from __future__ import annotations

import logging
import math
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from typing import Final

from veltrix.adapters.etcd import rpc_pb2 as rpc
from veltrix.adapters.etcd.client import Entry, EtcdClient, Listing, prefix_end
from veltrix.adapters.etcd.transport import StaleLogin, Stream, is_stale_login
from veltrix.domain.backoff import Backoff
from veltrix.ports.errors import PortError, Unavailable

_log = logging.getLogger(__name__)

_PROGRESS_INTERVAL_S: Final = 1.0
_SILENCE_MAX_S: Final = 3.0
_SHARED_HEARTBEAT_MAX_S: Final = 10.0
"""How long answers to other calls vouch for a silent watch. After that, the watch itself must answer."""
_RETRY_MIN_S: Final = 0.05
_RETRY_MAX_S: Final = 0.5
_JOIN_TIMEOUT_S: Final = 5.0


class Change:
    """A changed key: `entry` is None if it was deleted at `revision`."""

    __slots__ = ("entry", "key", "revision")

    def __init__(self, event: rpc.Event) -> None:
        self.key = event.kv.key.decode()
        self.revision = event.kv.mod_revision
        self.entry = Entry.from_protobuf(event.kv) if event.type == rpc.Event.PUT else None


class Follower:
    """Watches a key prefix in a thread.

    Calls `on_listing` with all keys, and `on_changes` with later changes.

    `on_listing` is called again after each interruption. Then `on_changes` may report changes that are older
    than the listing.
    """

    def __init__(
        self,
        client: EtcdClient,
        prefix: str,
        on_listing: Callable[[Listing], None],
        on_changes: Callable[[Sequence[Change]], None],
    ) -> None:
        self._client = client
        self._prefix = prefix
        self._on_listing = on_listing
        self._on_changes = on_changes
        self._closing = threading.Event()
        self._stream: Stream[rpc.WatchResponse] | None = None
        self._last_response_s = 0.0
        self._thread = threading.Thread(target=self._run, name=f"etcd-follow {prefix}", daemon=True)

    def start(self) -> None:
        """Start the thread, which begins by listing the keys."""
        self._thread.start()

    def relist(self) -> None:
        """Interrupt the watch, so that it begins again with a listing."""
        if (stream := self._stream) is not None:
            stream.cancel()

    def close(self) -> None:
        """Stop and wait for the thread. Safe to call twice."""
        self._closing.set()
        self.relist()
        if self._thread.is_alive():
            self._thread.join(_JOIN_TIMEOUT_S)

    def _run(self) -> None:
        backoff = Backoff(_RETRY_MIN_S, _RETRY_MAX_S)
        while not self._closing.is_set():
            began_s = time.monotonic()
            try:
                self._watch()
            except PortError as error:
                if not self._closing.is_set():
                    _log.info("following %s was interrupted: %s", self._prefix, error)
            except Exception:
                _log.exception("following %s failed", self._prefix)
            if time.monotonic() - began_s > _SILENCE_MAX_S:
                backoff.reset()
            self._closing.wait(backoff.next_delay_s())

    def _watch(self) -> None:
        ended = threading.Event()
        stream = self._client.watch(self._requests(ended))
        self._stream = stream
        self._last_response_s = time.monotonic()
        is_login_stale = False
        try:
            if self._closing.is_set():
                return
            for response in stream:
                self._last_response_s = time.monotonic()
                self._handle_response(response)
            raise Unavailable(f"{stream.endpoint.address}: the watch ended")
        except StaleLogin:
            is_login_stale = True
            raise
        finally:
            ended.set()
            self._stream = None
            with suppress(Exception):  # the stream has ended, so its errors do not matter
                stream.cancel()
            if not self._closing.is_set():
                self._client.report_broken_watch(stream, renew_login=is_login_stale)

    def _handle_response(self, response: rpc.WatchResponse) -> None:
        if response.canceled:
            # Some versions say "permission denied" for a stale login too.
            if is_stale_login(response.cancel_reason) or "permission" in response.cancel_reason:
                raise StaleLogin(response.cancel_reason)
            raise Unavailable(f"etcd ended the watch: {response.cancel_reason or 'no reason given'}")
        if response.created:
            self._on_listing(self._client.list(self._prefix))
        elif response.events:
            self._on_changes([Change(event) for event in response.events])

    def _requests(self, ended: threading.Event) -> Iterator[rpc.WatchRequest]:
        """Yield the watch request, then a progress request for each second without a heartbeat.

        gRPC iterates this in its own thread, which therefore also detects when etcd stops responding.
        """
        key = self._prefix.encode()
        yield rpc.WatchRequest(
            create_request=rpc.WatchCreateRequest(key=key, range_end=prefix_end(self._prefix))
        )
        while not ended.wait(_PROGRESS_INTERVAL_S) and not self._closing.is_set():
            now_s, heartbeat_s = time.monotonic(), self._last_heartbeat_s()
            if now_s - max(heartbeat_s, self._last_response_s) > _SILENCE_MAX_S:
                self.relist()
                return
            if now_s - heartbeat_s > _PROGRESS_INTERVAL_S:
                yield rpc.WatchRequest(progress_request=rpc.WatchProgressRequest())

    def _last_heartbeat_s(self) -> float:
        """Return when another call last vouched for the watch's connection."""
        if (stream := self._stream) is None:
            return -math.inf
        return min(stream.endpoint.answered_s, self._last_response_s + _SHARED_HEARTBEAT_MAX_S)
