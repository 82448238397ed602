"""Tests `KafkaLog`, the command log's adapter, with a real broker that is killed or paused, and with TLS
and SASL.
"""

from __future__ import annotations

import asyncio
import datetime
import ipaddress
import os
import re
import signal
import subprocess
from collections.abc import AsyncIterator, Iterator
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka.admin import (
    AdminClient,
    ScramCredentialInfo,
    ScramMechanism,
    UserScramCredentialUpsertion,
)
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.conformance.on_kafka import create_test_topics
from tests.support.engines import RunningProcess, directory_for, free_port, listens, running, unavailable
from veltrix.adapters.kafka import KafkaLog, KafkaSettings
from veltrix.lab.cluster import kafka
from veltrix.lab.cluster.tools import EngineMissing, Tools
from veltrix.observability.metrics import Metrics
from veltrix.ops.setup.cluster_files.kafka import KafkaNode
from veltrix.ops.setup.cluster_files.kafka import properties as kafka_properties
from veltrix.ports.client_statistics import ClientFigures
from veltrix.ports.errors import OutcomeUnknown, PortError, Unavailable
from veltrix.ports.log import Appended, Record


def _issue_certificate(
    directory: Path, name: str, issuer: tuple[x509.Certificate, ec.EllipticCurvePrivateKey] | None
):
    """Write NAME.key and NAME.pem, signed by `issuer` or self-signed."""
    key = ec.generate_private_key(ec.SECP256R1())
    subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])
    now = datetime.datetime.now(datetime.UTC)
    certificate = (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer[0].subject if issuer else subject)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - datetime.timedelta(hours=1))
        .not_valid_after(now + datetime.timedelta(days=1))
        .add_extension(x509.BasicConstraints(ca=issuer is None, path_length=None), critical=True)
        .add_extension(
            x509.SubjectAlternativeName([x509.IPAddress(ipaddress.ip_address("127.0.0.1"))]), critical=False
        )
        .sign(issuer[1] if issuer else key, hashes.SHA256())
    )
    pem = certificate.public_bytes(serialization.Encoding.PEM)
    private = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    (directory / f"{name}.pem").write_bytes(pem)
    (directory / f"{name}.key").write_bytes(private)
    (directory / f"{name}.both").write_bytes(private + pem)
    return certificate, key


@dataclass
class Broker:
    """A broker that tests may kill and restart, with plaintext, TLS and SASL listeners."""

    start_command: list[str]
    log_file: Path
    directory: Path
    ports: dict[str, int]
    _stack: ExitStack = field(default_factory=ExitStack)
    _running: RunningProcess | None = None

    def address(self, listener: str = "CLIENT") -> str:
        return f"127.0.0.1:{self.ports[listener]}"

    def launch(self) -> RunningProcess:
        """Start the broker unless it is running.

        Do not call from a worker thread: the broker would die with it.
        """
        if self._running is None:
            self._running = self._stack.enter_context(running(self.start_command, self.log_file))
        return self._running

    def launch_and_wait(self) -> None:
        self.launch().wait_until(self.is_ready, "Kafka")

    def kill(self) -> None:
        self._stack.close()
        self._running = None

    def signal(self, signum: signal.Signals) -> None:
        """Send a signal to the broker. After SIGSTOP, wait until it has stopped."""
        assert self._running is not None
        os.kill(self._running.process.pid, signum)
        if signum is signal.SIGSTOP:  # on a busy machine, its threads answer for a moment longer
            os.waitid(os.P_PID, self._running.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)

    def is_ready(self) -> bool:
        if not listens("127.0.0.1", self.ports["CLIENT"]):
            return False
        try:
            admin = AdminClient({"bootstrap.servers": self.address(), "log_level": 0})
            return bool(admin.list_topics(timeout=2).brokers)
        except Exception:  # not yet
            return False


_JAAS = "org.apache.kafka.common.security"


def _with_tls_listeners(properties: dict[str, str], directory: Path, ports: dict[str, int]) -> dict[str, str]:
    """Return `properties` with two more TLS listeners: one for client certificates and one for SASL."""
    authority = _issue_certificate(directory, "authority", None)
    for name in ("broker", "client"):
        _issue_certificate(directory, name, authority)
    listeners = f"TLS://127.0.0.1:{ports['TLS']},SASL://127.0.0.1:{ports['SASL']}"
    protocols = "TLS:SSL,SASL:SASL_SSL"
    added = {
        "listeners": f"{properties['listeners']},{listeners}",
        "advertised.listeners": f"{properties['advertised.listeners']},{listeners}",
        "listener.security.protocol.map": f"{properties['listener.security.protocol.map']},{protocols}",
        "ssl.keystore.type": "PEM",
        "ssl.keystore.location": str(directory / "broker.both"),
        "ssl.truststore.type": "PEM",
        "ssl.truststore.location": str(directory / "authority.pem"),
        "listener.name.tls.ssl.client.auth": "required",
        "sasl.enabled.mechanisms": "SCRAM-SHA-512,PLAIN",
        "listener.name.sasl.scram-sha-512.sasl.jaas.config": f"{_JAAS}.scram.ScramLoginModule required;",
        "listener.name.sasl.plain.sasl.jaas.config": (
            f'{_JAAS}.plain.PlainLoginModule required user_veltrix="in plain";'
        ),
    }
    return properties | added


@pytest.fixture(scope="module")
def module_broker(engine_tools: Tools) -> Iterator[Broker]:
    """The broker that this module's tests share. A test may leave it dead."""
    with directory_for("kafka") as directory:
        ports = {name: free_port() for name in ("CLIENT", "TLS", "SASL", "CONTROLLER")}
        node = KafkaNode(
            id=1,
            host="127.0.0.1",
            port=ports["CLIENT"],
            controller_port=ports["CONTROLLER"],
            directory=directory,
        )
        path = directory / "server.properties"
        properties = _with_tls_listeners(kafka_properties(node, [node]), directory, ports)
        path.write_text("\n".join(f"{name}={value}" for name, value in properties.items()) + "\n")
        try:
            format_command = kafka.format_command(engine_tools, path, "VeltrixBrokenTestsAAAA")
            start = kafka.start_command(engine_tools, path, heap_mib=256)
        except EngineMissing as missing:
            unavailable(missing)
        start[1:1] = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
        subprocess.run(format_command, check=True, capture_output=True)
        broker = Broker(start, directory / "log", directory, ports)
        yield broker
        broker.kill()


@pytest.fixture
def running_broker(module_broker: Broker) -> Broker:
    """The shared broker, restarted if necessary."""
    module_broker.launch_and_wait()
    return module_broker


async def _read_values(log: KafkaLog, count: int) -> list[bytes]:
    """Return at least `count` values from offset 0, retrying while the log is unavailable."""
    fetched: list[bytes] = []
    while len(fetched) < count:
        try:
            fetched += [
                record.value
                for record in await log.read(partition=0, offset=len(fetched), max_records=500, wait_s=1)
            ]
        except Unavailable:
            await asyncio.sleep(0)
    return fetched


async def test_a_killed_broker_loses_nothing_acknowledged(running_broker: Broker, tmp_path: Path):
    """Acknowledged records keep their offsets and order, without gaps, and a reader resumes where it was."""
    settings = await create_test_topics(tmp_path, running_broker.address(), delivery_timeout_s=120.0)
    log = await KafkaLog.open(settings)
    reader = await KafkaLog.open(settings, write=False)
    acknowledged: dict[int, bytes] = {}
    stopping, appends_progressed = asyncio.Event(), asyncio.Event()

    async def append_until_stopped(writer_id: int) -> list[int]:
        offsets: list[int] = []
        while not stopping.is_set():
            value = b"%d/%d" % (writer_id, len(offsets))
            appended = await log.append(0, Record(value))
            assert acknowledged.setdefault(appended.offset, value) is value
            offsets.append(appended.offset)
            if len(acknowledged) % 500 == 0:
                appends_progressed.set()
        return offsets

    followed_values: list[bytes] = []
    reads_progressed = asyncio.Event()

    async def follow() -> None:
        while True:
            try:
                fetched = await reader.read(
                    partition=0, offset=len(followed_values), max_records=200, wait_s=0.1
                )
            except Unavailable:
                await asyncio.sleep(0)
                continue
            assert [record.offset for record in fetched] == list(
                range(len(followed_values), len(followed_values) + len(fetched))
            )
            followed_values.extend(record.value for record in fetched)
            reads_progressed.set()

    reader_task = asyncio.create_task(follow())
    writers = [asyncio.create_task(append_until_stopped(writer_id)) for writer_id in range(20)]
    try:
        await appends_progressed.wait()
        await asyncio.to_thread(running_broker.kill)
        await asyncio.to_thread(running_broker.launch().wait_until, running_broker.is_ready, "Kafka")
        appends_progressed.clear()
        await appends_progressed.wait()
        stopping.set()
        for offsets in await asyncio.gather(*writers):
            assert offsets == sorted(offsets)
        _, end = await log.bounds(0)
        values = await _read_values(log, end)
        assert {offset: values[offset] for offset in acknowledged} == acknowledged
        assert len(values) == end == len(set(values)), "records must not be duplicated"
        async with asyncio.timeout(120):
            while len(followed_values) < end:
                reads_progressed.clear()
                await reads_progressed.wait()
        assert followed_values == values
    finally:
        reader_task.cancel()
        for task in writers:
            task.cancel()
        await asyncio.gather(reader_task, *writers, return_exceptions=True)
        await log.close()
        await reader.close()


class WaitableMetrics(Metrics):
    """Metrics that let a test wait for new Kafka client statistics."""

    def __init__(self) -> None:
        super().__init__()
        self.updated = asyncio.Event()

    def kafka_client(self, client: str, figures: ClientFigures) -> None:
        super().kafka_client(client, figures)
        self.updated.set()

    async def wait_for_broker_up(self, wanted: str) -> None:
        """Wait until `veltrix_kafka_broker_up` has the wanted value for all clients."""
        values: set[str] = set()
        while values != {wanted}:
            self.updated.clear()
            await self.updated.wait()
            page = self.page()[0].decode()
            values = set(re.findall(r"^veltrix_kafka_broker_up{.*} (.*)$", page, re.MULTILINE))


@pytest.mark.slow
async def test_dead_broker_is_reported_by_check_and_metrics_during_constant_reads(
    running_broker: Broker, tmp_path: Path
):
    metrics = WaitableMetrics()
    settings = replace(await create_test_topics(tmp_path, running_broker.address()), meters=metrics)
    log = await KafkaLog.open(settings)

    async def read_forever() -> None:
        while True:
            with suppress(Unavailable):
                await log.read(partition=0, offset=1, max_records=10, wait_s=0.1)
            await asyncio.sleep(0)

    await append_with_retry(log, b"first")
    await log.read(partition=0, offset=0, max_records=10, wait_s=1)
    reading = asyncio.create_task(read_forever())
    try:
        async with asyncio.timeout(HANG_TIMEOUT_S):
            await metrics.wait_for_broker_up("1.0")
            await log.check()
            await asyncio.to_thread(running_broker.kill)
            with pytest.raises(Unavailable) as dead:
                await log.check()
            assert "Unknown partition" not in str(dead.value)
            await metrics.wait_for_broker_up("0.0")
            await asyncio.to_thread(running_broker.launch().wait_until, running_broker.is_ready, "Kafka")
            await metrics.wait_for_broker_up("1.0")
    finally:
        reading.cancel()
        await asyncio.gather(reading, return_exceptions=True)
        await log.close()


async def append_with_retry(log: KafkaLog, value: bytes) -> Appended:
    """Append a value, retrying because a producer's first record may time out."""
    while True:
        try:
            return await log.append(0, Record(value))
        except PortError:
            await asyncio.sleep(0)


async def test_appends_to_a_paused_broker_fail_after_the_delivery_timeout(
    running_broker: Broker, tmp_path: Path
):
    """A record that was handed to the producer has an unknown outcome.

    Records that were still queued raise `Unavailable` and never reach the log.
    """
    settings = await create_test_topics(tmp_path, running_broker.address(), delivery_timeout_s=1.0)
    log = await KafkaLog.open(settings)
    try:
        before = await append_with_retry(log, b"before")
        assert len(await log.read(partition=0, offset=before.offset, max_records=10, wait_s=0)) == 1
        running_broker.signal(signal.SIGSTOP)
        try:
            sent = [asyncio.create_task(log.append(0, Record(b"under way")))]
            for _ in range(3):
                # let the first record reach the producer; later records queue behind it
                await asyncio.sleep(0)
            sent += [asyncio.create_task(log.append(0, Record(b"left"))) for _ in range(5)]
            async with asyncio.timeout(60):  # librdkafka by itself would try for minutes
                first, *others = await asyncio.gather(*sent, return_exceptions=True)
            assert isinstance(first, OutcomeUnknown), first
            assert all(isinstance(other, Unavailable) for other in others), others
            with pytest.raises(Unavailable):
                await log.bounds(1)
        finally:
            running_broker.signal(signal.SIGCONT)
        last = await append_with_retry(log, b"after")
        values = await _read_values(log, last.offset + 1)
        assert (values[0], values[-1]) == (b"before", b"after")
        assert b"left" not in values
        assert values.count(b"under way") <= 1
    finally:
        await log.close()


@pytest.fixture
async def plaintext_settings(running_broker: Broker, tmp_path: Path) -> AsyncIterator[KafkaSettings]:
    """Settings for topics created over plaintext, on a broker that has a SCRAM user."""
    admin = AdminClient({"bootstrap.servers": running_broker.address()})
    user = UserScramCredentialUpsertion(
        "veltrix", ScramCredentialInfo(ScramMechanism.SCRAM_SHA_512, 4096), b"in secret"
    )
    for future in admin.alter_user_scram_credentials([user]).values():
        await asyncio.wrap_future(future)
    yield await create_test_topics(tmp_path, running_broker.address())


async def open_with_retry(settings: KafkaSettings) -> KafkaLog:
    """Open the log, retrying because the TLS handshake may time out on a busy machine."""
    while True:
        try:
            return await KafkaLog.open(settings)
        except Unavailable:
            await asyncio.sleep(0)


async def can_round_trip(settings: KafkaSettings) -> bool:
    """Return whether a record can be appended and read back."""
    async with asyncio.timeout(120):
        log = await open_with_retry(settings)
    try:
        appended = await log.append(0, Record(b"secret"))
        fetched = await log.read(partition=0, offset=appended.offset, max_records=1, wait_s=5)
        return [record.value for record in fetched] == [b"secret"]
    finally:
        await log.close()


async def test_log_works_with_client_certificate_scram_and_plain_over_tls(
    running_broker: Broker, plaintext_settings: KafkaSettings
):
    files = running_broker.directory
    common: dict[str, Any] = {
        "topic_prefix": plaintext_settings.topic_prefix,
        "ca_file": files / "authority.pem",
    }
    certificate: dict[str, Any] = {"certificate_file": files / "client.pem", "key_file": files / "client.key"}
    assert await can_round_trip(
        KafkaSettings((running_broker.address("TLS"),), "tls", **common, **certificate)
    )
    sasl = (running_broker.address("SASL"),)
    scram = KafkaSettings(sasl, "sasl+tls", "SCRAM-SHA-512", "veltrix", "in secret", **common)
    assert await can_round_trip(scram)
    assert await can_round_trip(KafkaSettings(sasl, "sasl+tls", "PLAIN", "veltrix", "in plain", **common))


async def test_missing_certificate_wrong_password_and_unknown_ca_are_reported(
    running_broker: Broker, plaintext_settings: KafkaSettings
):
    files = running_broker.directory
    _issue_certificate(files, "stranger", None)
    known_ca: dict[str, Any] = {
        "topic_prefix": plaintext_settings.topic_prefix,
        "ca_file": files / "authority.pem",
    }
    unknown_ca = known_ca | {"ca_file": files / "stranger.pem"}
    tls = (running_broker.address("TLS"),)
    sasl = (running_broker.address("SASL"),)
    invalid_settings = [
        KafkaSettings(tls, "tls", **known_ca),
        KafkaSettings(sasl, "sasl+tls", "SCRAM-SHA-512", "veltrix", "guessed", **known_ca),
        KafkaSettings(sasl, "sasl+tls", "PLAIN", "veltrix", "in plain", **unknown_ca),
    ]
    reasons = ("certificate", "invalid credentials", "certificate verify")
    async with asyncio.timeout(120):
        await asyncio.gather(
            *(
                wait_for_refusal(settings, reason)
                for settings, reason in zip(invalid_settings, reasons, strict=True)
            )
        )


async def wait_for_refusal(settings: KafkaSettings, reason: str) -> None:
    """Retry opening the log until it fails with `reason`. A busy machine may report a timeout first."""
    message = ""
    while reason not in message:
        with pytest.raises(Unavailable) as unavailable:
            await KafkaLog.open(settings)
        message = str(unavailable.value)
