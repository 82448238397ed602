"""Grants Kafka's users access to the topics."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence

from confluent_kafka import KafkaException
from confluent_kafka.admin import AclBinding, AdminClient

from veltrix.adapters.kafka.errors import unavailable
from veltrix.adapters.kafka.settings import KafkaSettings, client_config


async def create_acls(settings: KafkaSettings, access: Mapping[str, Mapping[str, Sequence[str]]]) -> None:
    """Allow the operations in `access`, by user and topic. Each user may also read the settings of topics and
    brokers. Can be repeated. Raises `Unavailable`."""
    prefix = f"{settings.topic_prefix}."
    bindings = []
    for user, topics in access.items():
        resources = {("TOPIC", prefix + topic, "LITERAL"): operations for topic, operations in topics.items()}
        for described in (("TOPIC", prefix, "PREFIXED"), ("BROKER", "kafka-cluster", "LITERAL")):
            resources[described] = ("DESCRIBE", "DESCRIBE_CONFIGS")
        # librdkafka looks up its unused consumer group each second, and the brokers would log each refusal.
        resources["GROUP", "veltrix-", "PREFIXED"] = ("DESCRIBE",)
        bindings += [
            AclBinding(*resource, f"User:{user}", "*", operation, "ALLOW")
            for resource, operations in resources.items()
            for operation in operations
        ]
    admin = AdminClient(client_config(settings) | {"log_level": 0})  # failures are raised
    try:
        await asyncio.gather(*map(asyncio.wrap_future, admin.create_acls(bindings).values()))
    except KafkaException as exception:
        raise unavailable("the ACLs cannot be created", exception) from None
