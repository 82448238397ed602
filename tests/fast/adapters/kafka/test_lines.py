"""How librdkafka's own messages are logged."""

import logging

import pytest

from veltrix.adapters.kafka import threads


def test_what_is_tried_again_is_no_error(caplog: pytest.LogCaptureFixture):
    """A broker that is away is a warning: an error in the log wants an operator. One that is still starting
    is nobody's business, and no command prints a word of it."""
    with caplog.at_level(logging.INFO):
        threads._librdkafka.error("Connect to 127.0.0.1:9092 failed")
        threads._librdkafka.info("connected")
        threads._librdkafka.warning("GETPID Failed to acquire idempotence PID: retrying")
    assert [record.levelname for record in caplog.records] == ["WARNING", "INFO", "INFO"]
