"""One gRPC channel for each endpoint, and the translation of etcd's errors to the ports' errors."""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Iterator
from typing import Any, Final, Generic, NoReturn, TypeVar, cast

import grpc
from google.protobuf.message import Message

from veltrix.adapters.etcd import rpc_pb2 as rpc
from veltrix.adapters.etcd.settings import EtcdSettings
from veltrix.ports.errors import Mismatch, OutcomeUnknown, PortError, Rejected, Unavailable

ResponseT = TypeVar("ResponseT", bound=Message)

_MESSAGE_MAX_BYTES: Final = 64 * 1024 * 1024
_OPTIONS: Final = [
    # Reconnect soon to a member that is back: gRPC's own backoff grows to two minutes.
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.min_reconnect_backoff_ms", 500),
    ("grpc.max_reconnect_backoff_ms", 1_000),
    ("grpc.max_receive_message_length", _MESSAGE_MAX_BYTES),
    ("grpc.http2.bdp_probe", 0),  # measuring the bandwidth would add a ping to each small response
    ("grpc.enable_http_proxy", 0),  # etcd is on our own network, so ignore proxies of the environment
    ("grpc.use_local_subchannel_pool", 1),  # clients of one process do not share broken connections
]


class LeaseGone(PortError):
    """The lease has ended, and etcd has deleted all its keys."""


class NoResponse(Unavailable):
    """This endpoint did not answer and did not execute the call, so it may be sent to the next one."""


class LoginDisabled(Mismatch):
    """etcd has no logins, as before its users are created."""


class StaleLogin(PortError):
    """The login is no longer valid; nothing was executed."""


class Method(Generic[ResponseT]):
    """One method of etcd's API: its path, its response parser, and whether it streams."""

    def __init__(self, path: str, parse: Callable[[bytes], ResponseT], *, streams: bool = False) -> None:
        self.path = f"/etcdserverpb.{path}"
        self.parse = parse
        self.streams = streams


RANGE: Final = Method("KV/Range", rpc.RangeResponse.FromString)
TXN: Final = Method("KV/Txn", rpc.TxnResponse.FromString)
LEASE_GRANT: Final = Method("Lease/LeaseGrant", rpc.LeaseGrantResponse.FromString)
LEASE_REVOKE: Final = Method("Lease/LeaseRevoke", rpc.LeaseRevokeResponse.FromString)
LEASE_KEEP_ALIVE: Final = Method("Lease/LeaseKeepAlive", rpc.LeaseKeepAliveResponse.FromString)
"""etcd defines this method as a stream. Calling it as unary sends the same bytes, and needs no thread."""
WATCH: Final = Method("Watch/Watch", rpc.WatchResponse.FromString, streams=True)
MEMBER_LIST: Final = Method("Cluster/MemberList", rpc.MemberListResponse.FromString)
STATUS: Final = Method("Maintenance/Status", rpc.StatusResponse.FromString)
AUTHENTICATE: Final = Method("Auth/Authenticate", rpc.AuthenticateResponse.FromString)

Metadata = tuple[tuple[str, str], ...]


class Endpoint:
    """The gRPC channel to one member of etcd."""

    def __init__(self, address: str, credentials: grpc.ChannelCredentials | None) -> None:
        self.address = address
        self.answered_s = -math.inf
        """When a unary call last succeeded, by the monotonic clock."""
        self._channel = (
            grpc.insecure_channel(address, _OPTIONS)
            if credentials is None
            else grpc.secure_channel(address, credentials, _OPTIONS)
        )
        self._callables: dict[str, Any] = {}

    def call(
        self,
        method: Method[ResponseT],
        request: Message,
        timeout_s: float,
        metadata: Metadata,
        *,
        repeatable: bool,
    ) -> ResponseT:
        """Make a unary call. Raises the errors of `translate`."""
        try:
            response: ResponseT = self._callable(method)(request, timeout=timeout_s, metadata=metadata)
        except grpc.RpcError as error:
            translate(error, self.address, repeatable=repeatable)
        except ValueError as error:  # gRPC raises this once the channel is closed
            raise NoResponse(f"{self.address}: {error}") from error
        self.answered_s = time.monotonic()
        return response

    def stream(
        self, method: Method[ResponseT], requests: Iterator[Message], metadata: Metadata
    ) -> Stream[ResponseT]:
        """Start a streaming call, without a deadline."""
        try:
            return Stream(self, self._callable(method)(requests, metadata=metadata))
        except ValueError as error:
            raise NoResponse(f"{self.address}: {error}") from error

    def _callable(self, method: Method[ResponseT]) -> Any:
        stub = self._callables.get(method.path)
        if stub is None:
            create_stub = self._channel.stream_stream if method.streams else self._channel.unary_unary
            stub = create_stub(method.path, request_serializer=_serialize, response_deserializer=method.parse)
            self._callables[method.path] = stub
        return stub

    def close(self) -> None:
        """Close the channel, which fails the calls in progress."""
        self._channel.close()


class Stream(Generic[ResponseT]):
    """The responses of a streaming call. Iteration raises a `PortError` when the stream breaks."""

    def __init__(self, endpoint: Endpoint, call: Any) -> None:
        self.endpoint = endpoint
        self._call = call

    def __iter__(self) -> Iterator[ResponseT]:
        try:
            yield from self._call
        except grpc.RpcError as error:
            translate(error, self.endpoint.address, repeatable=True)

    def cancel(self) -> None:
        """End the call; thread-safe."""
        self._call.cancel()


def _serialize(message: Message) -> bytes:
    return message.SerializeToString()


def load_credentials(settings: EtcdSettings) -> grpc.ChannelCredentials | None:
    """Read the TLS credentials from their files, or return None without TLS. Raises `Mismatch`."""
    if not settings.tls:
        return None
    pem_files = []
    for path in (settings.ca_file, settings.key_file, settings.certificate_file):
        try:
            pem_files.append(None if path is None else path.read_bytes())
        except OSError as error:
            raise Mismatch(
                f"{path} for etcd's TLS cannot be read ({error.strerror}); give another file"
            ) from error
    ca, key, certificate = pem_files
    if (key is None) != (certificate is None):
        raise Mismatch("only one of etcd's certificate_file and key_file is given; give both, or neither")
    return grpc.ssl_channel_credentials(ca, key, certificate)


_REJECTION_CODES: Final = {
    grpc.StatusCode.INVALID_ARGUMENT,
    grpc.StatusCode.FAILED_PRECONDITION,
    grpc.StatusCode.OUT_OF_RANGE,
    grpc.StatusCode.ALREADY_EXISTS,
    grpc.StatusCode.UNIMPLEMENTED,
}
# With these errors the request was not executed: it was refused before it was read, or never sent.
_NOT_EXECUTED_MESSAGES: Final = ("no leader", "failed to connect to all addresses")
_STALE_LOGIN_MESSAGES: Final = (
    "invalid auth token",
    "revision of auth store is old",  # what etcd tells its clients
    "revision in header is old",  # the same error as some versions name it internally
    "user name is empty",
)


def is_stale_login(message: str) -> bool:
    """Whether a message of etcd says that the login is no longer valid."""
    return any(marker in message for marker in _STALE_LOGIN_MESSAGES)


def translate(error: grpc.RpcError, address: str, *, repeatable: bool) -> NoReturn:
    """Raise the `PortError` for a gRPC error. `repeatable` says whether the call is idempotent."""
    code = cast(grpc.Call, error).code()
    details = cast(grpc.Call, error).details() or ""
    message = f"{address}: {details or code.name}"
    if is_stale_login(details):
        raise StaleLogin(message) from error
    if code is grpc.StatusCode.NOT_FOUND and "lease" in details:
        raise LeaseGone(message) from error
    if code in (grpc.StatusCode.PERMISSION_DENIED, grpc.StatusCode.UNAUTHENTICATED):
        raise Mismatch(
            f"etcd refuses this user ({message}); give etcd.username the role for the keys below etcd.prefix"
        ) from error
    if "invalid user ID or password" in details:
        raise Mismatch(
            f"etcd refuses the login ({message}); check etcd.username and etcd.password"
        ) from error
    if "authentication is not enabled" in details:
        raise LoginDisabled(
            f"etcd.username is set, but etcd does not require a login ({message}); "
            "run etcdctl auth enable, or unset it"
        ) from error
    if code is grpc.StatusCode.RESOURCE_EXHAUSTED:
        raise Unavailable(
            f"etcd is full or overloaded ({message}); if it is full, compact, defragment and disarm its alarm"
        ) from error
    if code in _REJECTION_CODES:
        raise Rejected(message) from error
    if repeatable or (
        code is grpc.StatusCode.UNAVAILABLE and any(marker in details for marker in _NOT_EXECUTED_MESSAGES)
    ):
        raise NoResponse(message) from error
    raise OutcomeUnknown(message) from error
