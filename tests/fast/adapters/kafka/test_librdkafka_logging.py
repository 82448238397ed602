"""How librdkafka's own messages are logged."""

import logging

import pytest

from veltrix.adapters.kafka import threads


def test_retried_failures_are_logged_below_error_level(caplog: pytest.LogCaptureFixture):
    """The error level is reserved for problems that need an operator.

    An unreachable broker is only a warning. The GETPID message is normal while a broker starts.
    """
    with caplog.at_level(logging.INFO):
        threads._librdkafka.error("Connect to 127.0.0.1:9092 failed")
        threads._librdkafka.info("connected")
        threads._librdkafka.warning("GETPID Failed to acquire idempotence PID: retrying")
    assert [record.levelname for record in caplog.records] == ["WARNING", "INFO", "INFO"]
