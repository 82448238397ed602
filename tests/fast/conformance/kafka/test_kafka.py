"""Behaviour of Kafka only: shapes of topics, limits of buffers, and replaced topics."""

from __future__ import annotations

from pathlib import Path

from veltrix.adapters.kafka import (
    KafkaSettings,
)
from veltrix.adapters.kafka.read_window import Window
from veltrix.adapters.kafka.settings import client, consumer
from veltrix.ports.log import LogRecord


def test_a_window_notices_what_is_missing():
    """What follows is taken, what is there already is ignored, and a hole is not read over."""

    def run(*offsets: int) -> list[LogRecord]:
        return [LogRecord(offset, 0, b"%d" % offset) for offset in offsets]

    held = Window(0, 10, 10, 0)
    assert held.take(run(10, 11)) and held.next_offset == 12
    assert held.take(run(10, 11, 12)) and held.next_offset == 13
    assert held.take(run(11)) and held.next_offset == 13
    assert not held.take(run(14)) and held.next_offset == 13
    assert not held.take(run(13, 15)) and held.next_offset == 14
    assert [record.offset for record in held.page(10, 10)[0]] == [10, 11, 12, 13]
    assert held.holds(14) and not held.holds(15) and not held.holds(9)


def test_clients_are_told_how_to_be_trusted(tmp_path: Path):
    """Files and credentials go to librdkafka only where the security asks for them; no secret is shown."""
    plain = KafkaSettings(("one:9092", "two:9092"), username="me", password="hidden", ca_file=tmp_path / "ca")
    assert "hidden" not in repr(plain)
    config = client(plain)
    assert config["bootstrap.servers"] == "one:9092,two:9092"
    assert config["security.protocol"] == "PLAINTEXT"
    assert not any(name.startswith(("sasl.", "ssl.")) for name in config)
    full = KafkaSettings(
        ("one:9092",),
        "sasl+tls",
        username="me",
        password="hidden",
        ca_file=tmp_path / "ca",
        certificate_file=tmp_path / "certificate",
        key_file=tmp_path / "key",
    )
    wanted = {
        "security.protocol": "SASL_SSL",
        "sasl.mechanism": "SCRAM-SHA-512",
        "sasl.username": "me",
        "sasl.password": "hidden",
        "ssl.ca.location": str(tmp_path / "ca"),
        "ssl.certificate.location": str(tmp_path / "certificate"),
        "ssl.key.location": str(tmp_path / "key"),
    }
    told = client(full)
    assert {name: told.get(name) for name in wanted} == wanted
    assert consumer(full)["auto.offset.reset"] == "error"
