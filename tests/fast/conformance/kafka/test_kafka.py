"""The Kafka adapter's read buffer (`Window`) and client security settings."""

from __future__ import annotations

from pathlib import Path

from veltrix.adapters.kafka import (
    KafkaSettings,
)
from veltrix.adapters.kafka.read_window import Window
from veltrix.adapters.kafka.settings import client_config, consumer_config
from veltrix.ports.log import LogRecord


def test_window_ignores_duplicates_and_stops_at_gaps():
    """The window starts empty at offset 10. `add` returns False when it meets a gap in the offsets."""

    def records(*offsets: int) -> list[LogRecord]:
        return [LogRecord(offset, append_ms=0, value=b"%d" % offset) for offset in offsets]

    window = Window(partition=0, offset=10, known_end=10, oldest_offset=0)
    assert window.add(records(10, 11)) and window.next_offset == 12
    assert window.add(records(10, 11, 12)) and window.next_offset == 13
    assert window.add(records(11)) and window.next_offset == 13
    assert not window.add(records(14)) and window.next_offset == 13
    assert not window.add(records(13, 15)) and window.next_offset == 14
    assert [record.offset for record in window.page(10, 10)[0]] == [10, 11, 12, 13]
    assert window.holds(14) and not window.holds(15) and not window.holds(9)


def test_credentials_reach_librdkafka_only_when_security_mode_needs_them(tmp_path: Path):
    plain = KafkaSettings(("one:9092", "two:9092"), username="me", password="hidden", ca_file=tmp_path / "ca")
    assert "hidden" not in repr(plain)
    config = client_config(plain)
    assert config["bootstrap.servers"] == "one:9092,two:9092"
    assert config["security.protocol"] == "PLAINTEXT"
    assert not any(name.startswith(("sasl.", "ssl.")) for name in config)
    secured = KafkaSettings(
        ("one:9092",),
        "sasl+tls",
        username="me",
        password="hidden",
        ca_file=tmp_path / "ca",
        certificate_file=tmp_path / "certificate",
        key_file=tmp_path / "key",
    )
    expected = {
        "security.protocol": "SASL_SSL",
        "sasl.mechanism": "SCRAM-SHA-512",
        "sasl.username": "me",
        "sasl.password": "hidden",
        "ssl.ca.location": str(tmp_path / "ca"),
        "ssl.certificate.location": str(tmp_path / "certificate"),
        "ssl.key.location": str(tmp_path / "key"),
    }
    actual = client_config(secured)
    assert {name: actual.get(name) for name in expected} == expected
    assert consumer_config(secured)["auto.offset.reset"] == "error"
