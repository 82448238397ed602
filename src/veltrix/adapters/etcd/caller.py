"""Sends calls to an endpoint of etcd, with deadline and login, and switches endpoints after failures."""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator
from typing import Final

from google.protobuf.message import Message

from veltrix.adapters.etcd import rpc_pb2 as rpc
from veltrix.adapters.etcd.settings import EtcdSettings
from veltrix.adapters.etcd.transport import (
    AUTHENTICATE,
    RANGE,
    Endpoint,
    LoginDisabled,
    Metadata,
    Method,
    NoResponse,
    ResponseT,
    StaleLogin,
    Stream,
    load_credentials,
)
from veltrix.ports.errors import Unavailable

_ASSUME_ALIVE_S: Final = 1.0
"""How long an endpoint is assumed to be alive after its last response."""
_LONG_AGO_S: Final = -_ASSUME_ALIVE_S
"""A time of the last response that makes `call_once` check the endpoint first."""
_HAS_LEADER: Final = ("hasleader", "true")
"""gRPC metadata that makes an etcd member without a leader fail instead of serving stale data."""


class Caller:
    """Sends calls to one endpoint until it fails, then moves to the next. Thread-safe."""

    def __init__(self, settings: EtcdSettings) -> None:
        if not settings.endpoints:
            raise Unavailable("no etcd endpoint is configured; set etcd.endpoints")
        credentials = load_credentials(settings)
        self._settings = settings
        self._endpoints = [Endpoint(address, credentials) for address in settings.endpoints]
        self._current_index = 0
        self._last_response_s = _LONG_AGO_S
        self._token = ""
        self._login_lock = threading.Lock()

    def call_idempotent(
        self, method: Method[ResponseT], request: Message, timeout_s: float | None = None
    ) -> ResponseT:
        """Make a call that may be repeated. Tries each endpoint once, each with its own deadline."""
        return self._call(method, request, timeout_s or self._settings.call_timeout_s, repeatable=True)

    def call_once(self, method: Method[ResponseT], request: Message) -> ResponseT:
        """Make a call that must not be repeated. Raises `OutcomeUnknown` if a server may have received it."""
        if time.monotonic() - self._last_response_s > _ASSUME_ALIVE_S:
            # Find a server that answers with a read first, so that a transaction is not lost on a dead one.
            key = f"{self._settings.prefix}/".encode()
            self.call_idempotent(RANGE, rpc.RangeRequest(key=key, count_only=True))
        return self._call(method, request, self._settings.call_timeout_s, repeatable=False)

    def stream(self, method: Method[ResponseT], requests: Iterator[Message]) -> Stream[ResponseT]:
        """Start a streaming call at the current endpoint. If it breaks, pass its endpoint to `fail_over`."""
        return self._endpoints[self._current_index].stream(method, requests, self._metadata())

    def fail_over(self, endpoint: Endpoint) -> None:
        """Switch to the next endpoint, if `endpoint` is still the current one."""
        if self._endpoints[self._current_index] is endpoint:
            self._current_index = (self._current_index + 1) % len(self._endpoints)

    def forget_login(self) -> None:
        """Log in again before the next call."""
        self._token = ""

    def close(self) -> None:
        """Close all channels."""
        for endpoint in self._endpoints:
            endpoint.close()

    def _call(
        self, method: Method[ResponseT], request: Message, timeout_s: float, *, repeatable: bool
    ) -> ResponseT:
        failures = []
        for _ in self._endpoints:
            endpoint = self._endpoints[self._current_index]
            try:
                response = self._call_authenticated(
                    endpoint, method, request, timeout_s, repeatable=repeatable
                )
            except NoResponse as error:
                failures.append(str(error))
                self.fail_over(endpoint)
            except BaseException:
                if not repeatable:
                    self._last_response_s = _LONG_AGO_S
                raise
            else:
                self._last_response_s = time.monotonic()
                return response
        raise Unavailable(
            f"no etcd endpoint answers ({'; '.join(failures)}); "
            "check that etcd runs and that etcd.endpoints names it"
        )

    def _call_authenticated(
        self,
        endpoint: Endpoint,
        method: Method[ResponseT],
        request: Message,
        timeout_s: float,
        *,
        repeatable: bool,
    ) -> ResponseT:
        try:
            return endpoint.call(method, request, timeout_s, self._metadata(), repeatable=repeatable)
        except StaleLogin:
            self.forget_login()
        try:
            return endpoint.call(method, request, timeout_s, self._metadata(), repeatable=repeatable)
        except StaleLogin as stale:  # a fresh login is refused: this member lags behind the others
            raise NoResponse(str(stale)) from stale

    def _metadata(self) -> Metadata:
        settings = self._settings
        if settings.username is None:
            return (_HAS_LEADER,)
        with self._login_lock:
            if not self._token:
                request = rpc.AuthenticateRequest(name=settings.username, password=settings.password or "")
                try:
                    self._token = self._log_in(request)
                except LoginDisabled:
                    if settings.is_login_optional:
                        return (_HAS_LEADER,)
                    raise
            return (_HAS_LEADER, ("token", self._token))

    def _log_in(self, request: rpc.AuthenticateRequest) -> str:
        failures = []
        for _ in self._endpoints:
            endpoint = self._endpoints[self._current_index]
            try:
                response = endpoint.call(
                    AUTHENTICATE, request, self._settings.call_timeout_s, (_HAS_LEADER,), repeatable=True
                )
            except (NoResponse, StaleLogin) as error:
                failures.append(str(error))
                self.fail_over(endpoint)
            else:
                return response.token
        raise NoResponse("; ".join(failures))
