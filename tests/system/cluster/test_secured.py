"""Tests the services' permissions on the local high-availability cluster, which has the logins of
production.
"""

import asyncio
from dataclasses import replace

import pytest
from confluent_kafka import KafkaError, Producer

from veltrix.adapters.etcd.client import EtcdClient, put
from veltrix.adapters.kafka.settings import client_config
from veltrix.adapters.postgres.connections import find_primary
from veltrix.app.engines import etcd_settings, kafka_settings, postgres_settings
from veltrix.config import load
from veltrix.lab.cluster.local import LocalCluster
from veltrix.lab.cluster.plan import Profile
from veltrix.ports.errors import PortError


@pytest.mark.slow
async def test_service_has_only_its_own_permissions(console, engine_tools):
    """The notification service cannot write Kafka's command topic or Patroni's etcd keys, or use another
    database role.
    """
    cluster, _ = LocalCluster.create(console.directory, engine_tools, Profile.HA, services=1)
    await asyncio.to_thread(cluster.up)
    config = load(cluster.directory / "notification-1/veltrix.toml", environ={}).config

    errors = []
    producer = Producer(client_config(kafka_settings(config, "test")))
    producer.produce("veltrix.commands", b"", on_delivery=lambda error, _: errors.append(error))
    producer.flush(60)
    assert [error.code() for error in errors] == [KafkaError.TOPIC_AUTHORIZATION_FAILED]

    etcd = await EtcdClient.open(replace(etcd_settings(config), call_timeout_s=30))
    try:
        assert etcd.list("/service/").entries
        with pytest.raises(PortError, match="permission"):
            etcd.txn([], [put("/service/test", b"")])
    finally:
        await etcd.close()

    own_login = replace(postgres_settings(config, "test", ""), connect_timeout_s=30)
    for invalid_login, reason in (
        (replace(own_login, user="veltrix_processing"), "password authentication failed"),
        (replace(own_login, tls="disable"), "no encryption"),
    ):
        with pytest.raises(PortError, match=reason):
            await find_primary(invalid_login, "test", invalid_login.addresses())
