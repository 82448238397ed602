"""Tests the preflight inspection of etcd members whose status requires a login, as it does since etcd 3.6,
against a fake gRPC server.
"""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import grpc
import pytest

from tests.support.preflight.valid_config import codes, load_valid_config
from veltrix.adapters.etcd import EtcdSettings, rpc_pb2
from veltrix.adapters.etcd.inspection import inspect_etcd
from veltrix.ops.preflight.etcd import judge_etcd

pytestmark = pytest.mark.machine_date


@contextmanager
def member_requiring_login() -> Iterator[str]:
    """Run a fake member that returns its status only to the root user, and yield its address."""

    def authenticate(request: rpc_pb2.AuthenticateRequest, _: grpc.ServicerContext):
        return rpc_pb2.AuthenticateResponse(token=f"{request.name}.1")

    def status(_: rpc_pb2.StatusRequest, context: grpc.ServicerContext):
        token = dict(context.invocation_metadata()).get("token")
        if token is None:
            context.abort(grpc.StatusCode.INVALID_ARGUMENT, "etcdserver: user name is empty")
        if token != "root.1":
            context.abort(grpc.StatusCode.PERMISSION_DENIED, "etcdserver: permission denied")
        return rpc_pb2.StatusResponse(version="3.6.1")

    def handler(method, request):
        return grpc.unary_unary_rpc_method_handler(
            method, request.FromString, lambda response: response.SerializeToString()
        )

    server = grpc.server(ThreadPoolExecutor(2))
    server.add_generic_rpc_handlers(
        (
            grpc.method_handlers_generic_handler(
                "etcdserverpb.Auth", {"Authenticate": handler(authenticate, rpc_pb2.AuthenticateRequest)}
            ),
            grpc.method_handlers_generic_handler(
                "etcdserverpb.Maintenance", {"Status": handler(status, rpc_pb2.StatusRequest)}
            ),
        )
    )
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    try:
        yield f"127.0.0.1:{port}"
    finally:
        server.stop(None).wait()


async def test_the_status_is_read_with_the_configured_login():
    with member_requiring_login() as address:
        inspection = await inspect_etcd(EtcdSettings((address,), username="root", password="secret"))
    [server] = inspection.servers
    assert server.error == ""
    assert server.version == "3.6.1"


async def test_a_member_that_hides_its_status_is_not_called_unusable():
    """A non-root user can still use the member, so the hidden status causes only advice (`etcd_status`).

    The inspection is rebuilt without its cluster-wide results, and `etcd_members` reports the empty member
    list.
    """
    with member_requiring_login() as address:
        inspection = await inspect_etcd(EtcdSettings((address,), username="veltrix", password="secret"))
    [server] = inspection.servers
    assert server.error == ""
    assert server.refuses_status
    inspection = type(inspection)(inspection.servers)
    assert codes(judge_etcd(load_valid_config().config, inspection)) == {"etcd_status", "etcd_members"}


async def test_missing_login_is_reported_as_the_members_error():
    with member_requiring_login() as address:
        inspection = await inspect_etcd(EtcdSettings((address,)))
    assert "user name is empty" in inspection.servers[0].error
