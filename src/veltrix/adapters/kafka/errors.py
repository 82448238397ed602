"""Translates librdkafka's errors to the ports' errors."""

from __future__ import annotations

from typing import Final

from confluent_kafka import KafkaError, KafkaException

from veltrix.ports.errors import Mismatch, OutcomeUnknown, PortError, Rejected, Unavailable

_PERMANENT: Final = frozenset(
    {
        KafkaError.MSG_SIZE_TOO_LARGE,
        KafkaError.RECORD_LIST_TOO_LARGE,
        KafkaError.INVALID_MSG_SIZE,
        KafkaError._INVALID_ARG,
    }
)
"""Errors that the client or broker raises before writing anything, and would raise on every retry."""

_NOT_WRITTEN: Final = frozenset(
    {
        KafkaError._QUEUE_FULL,
        KafkaError._UNKNOWN_TOPIC,  # there is no log that could contain it
    }
)
"""Errors after which nothing was written, and whose cause an operator can fix.

Authorization errors are not listed: rights may have been withdrawn between a successful first attempt and its
retry.
"""


START_BROKERS_HINT: Final = "start Kafka's brokers: two of three must run"
"""The advice in error messages when too few brokers respond."""

NO_RESPONSE_CODES: Final = frozenset(
    {
        KafkaError._ALL_BROKERS_DOWN,
        KafkaError._TIMED_OUT,
        KafkaError._TIMED_OUT_QUEUE,
        KafkaError._TRANSPORT,
        KafkaError.BROKER_NOT_AVAILABLE,
        KafkaError.LEADER_NOT_AVAILABLE,
        KafkaError.NOT_ENOUGH_REPLICAS,
        KafkaError.NOT_ENOUGH_REPLICAS_AFTER_APPEND,
        KafkaError.REQUEST_TIMED_OUT,
    }
)


def delivery_error(error: KafkaError) -> PortError:
    """Return the `PortError` for a record that was not acknowledged.

    librdkafka knows whether a failed message was ever sent (NOT_PERSISTED or POSSIBLY_PERSISTED), but its
    Python client does not report it, and a timeout can be either. So the outcome is unknown, unless the error
    itself excludes that the record was written. `Appender` recognizes records that it never handed over.
    "Unknown partition" is ambiguous too: a fenced broker reports no partitions, and the record may have been
    sent before.
    """
    if error.code() in _PERMANENT:
        return Rejected(f"Kafka refuses the record: {error.str()}")
    if error.code() in _NOT_WRITTEN:
        return Unavailable(f"Kafka does not accept the record: {error.str()}")
    return OutcomeUnknown(f"Kafka did not acknowledge the record: {error.str()}")


def is_consumer_group_error(error: KafkaError) -> bool:
    """Return whether an error concerns only the consumer group, and can therefore be ignored.

    librdkafka requires a group and looks up its coordinator, although Veltrix never joins one. The broker
    refuses the lookup if the client has only topic permissions, and that error arrives between the messages.
    """
    return bool(error.code() == KafkaError.GROUP_AUTHORIZATION_FAILED)


def error_of(exception: KafkaException) -> KafkaError:
    """Return the `KafkaError` inside an exception."""
    error = exception.args[0]
    assert isinstance(error, KafkaError)
    return error


def unavailable(context: str, exception: KafkaException) -> Unavailable:
    """Return the `Unavailable` error for a failed read or query."""
    error = error_of(exception)
    remedy = f"; {START_BROKERS_HINT}" if error.code() in NO_RESPONSE_CODES else ""
    return Unavailable(f"{context}: {error.str()}{remedy}")


def topic_change_error(context: str, exception: KafkaException) -> PortError:
    """Return the error for a failed topic creation or change: `Mismatch` if a retry cannot help."""
    error = error_of(exception)
    if error.code() in (
        KafkaError.TOPIC_AUTHORIZATION_FAILED,
        KafkaError.CLUSTER_AUTHORIZATION_FAILED,
        KafkaError.POLICY_VIOLATION,
        KafkaError.INVALID_CONFIG,
    ):
        return Mismatch(f"{context} ({error.str()}); ask Kafka's administrator")
    return unavailable(context, exception)
