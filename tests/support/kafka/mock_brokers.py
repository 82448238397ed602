"""Wraps librdkafka's mock brokers, to inject errors into real Kafka clients without a Kafka server.

The Python client does not expose them, so they are called through ctypes.
"""

from __future__ import annotations

import ctypes

from confluent_kafka import Producer, cimpl

OUT_OF_ORDER_SEQUENCE_NUMBER = 45
"""The error from a broker that lost the end of its log. It is fatal to an idempotent producer."""
DUPLICATE_SEQUENCE_NUMBER = 46
"""The error from a broker that already has the records. They are acknowledged without an offset."""
_PRODUCE = 0

_library = ctypes.CDLL(cimpl.__file__)
_library.rd_kafka_handle_mock_cluster.argtypes = [ctypes.c_void_p]
_library.rd_kafka_handle_mock_cluster.restype = ctypes.c_void_p
_library.rd_kafka_mock_cluster_bootstraps.argtypes = [ctypes.c_void_p]
_library.rd_kafka_mock_cluster_bootstraps.restype = ctypes.c_char_p
_library.rd_kafka_mock_topic_create.argtypes = [ctypes.c_void_p, ctypes.c_char_p, ctypes.c_int, ctypes.c_int]
_library.rd_kafka_mock_push_request_errors_array.argtypes = [
    ctypes.c_void_p,
    ctypes.c_int16,
    ctypes.c_size_t,
    ctypes.POINTER(ctypes.c_int),
]
_library.rd_kafka_test_fatal_error.argtypes = [ctypes.c_void_p, ctypes.c_int, ctypes.c_char_p]


def _handle(producer: Producer) -> ctypes.c_void_p:
    """Return the librdkafka handle, which is the first field of the Python producer's C struct."""
    return ctypes.c_void_p.from_address(id(producer) + object.__basicsize__)


def inject_fatal_error(producer: Producer) -> None:
    """Put an idempotent producer into the fatal error state."""
    _library.rd_kafka_test_fatal_error(_handle(producer), OUT_OF_ORDER_SEQUENCE_NUMBER, b"the test says so")


class MockBrokers:
    """A mock cluster of one broker, which lives as long as this object."""

    def __init__(self, partitions: dict[str, int]) -> None:
        """Create the topics. `partitions` maps each topic name to its number of partitions."""
        self._owner = Producer({"bootstrap.servers": "none", "test.mock.num.brokers": 1, "log_level": 2})
        self._cluster = _library.rd_kafka_handle_mock_cluster(_handle(self._owner))
        self.address: str = _library.rd_kafka_mock_cluster_bootstraps(self._cluster).decode()
        for name, count in partitions.items():
            _library.rd_kafka_mock_topic_create(self._cluster, name.encode(), count, 1)

    def refuse_produce(self, *codes: int) -> None:
        """Fail the next produce requests with these error codes, one per request."""
        array = (ctypes.c_int * len(codes))(*codes)
        _library.rd_kafka_mock_push_request_errors_array(self._cluster, _PRODUCE, len(codes), array)

    def fill(self, topic: str, partition: int, count: int) -> None:
        """Produce `count` records of 100 bytes to a partition."""
        producer = Producer({"bootstrap.servers": self.address})
        for _ in range(count):
            producer.produce(topic, b"x" * 100, partition=partition)
        assert producer.flush(30) == 0
