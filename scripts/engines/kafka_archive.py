"""Archives the classes that a running Kafka has loaded, so that later brokers start in half the time."""

import socket
import subprocess
import time
from pathlib import Path

from scripts.engines.commands import run
from scripts.engines.directory import ENGINES, emptied
from scripts.engines.java import SHORT_RUN, java

_START_TIMEOUT_S = 120
_SETTINGS = """
process.roles=broker,controller
node.id=1
controller.quorum.voters=1@127.0.0.1:{controller}
controller.listener.names=CONTROLLER
listener.security.protocol.map=CLIENT:PLAINTEXT,CONTROLLER:PLAINTEXT
inter.broker.listener.name=CLIENT
listeners=CLIENT://127.0.0.1:{client},CONTROLLER://127.0.0.1:{controller}
log.dirs={folder}/data
offsets.topic.replication.factor=1
"""


def inputs() -> str:
    """An archive fits only one Java, and the very files that it was made from."""
    program = java()
    files = [*([program] if program else []), *ENGINES.glob("kafka/kafka_*.jar")]
    return " ".join(f"{file.resolve()}:{file.stat().st_mtime}" for file in files)


def fetch(folder: Path) -> None:
    """Start and stop a broker. If this Java cannot write an archive, Kafka works without one."""
    for old in ENGINES.glob("kafka.*.jsa"):
        old.unlink()
    settings, log, archive = folder / "server.properties", folder / "log", folder / "kafka.classes.jsa"
    with socket.create_server(("127.0.0.1", 0)) as one, socket.create_server(("127.0.0.1", 0)) as other:
        ports = {"controller": one.getsockname()[1], "client": other.getsockname()[1]}
    settings.write_text(_SETTINGS.format(folder=folder, **ports))
    kafka = (java(), "-Xmx256m", *SHORT_RUN, "-cp", f"{ENGINES}/kafka/*")
    run(*kafka, "kafka.tools.StorageTool", "format", "--cluster-id=VeltrixTrialAAAAAAAAAA", "-c", settings)
    command = [*kafka, f"-XX:ArchiveClassesAtExit={archive}", "kafka.Kafka", settings]
    deadline_s = time.monotonic() + _START_TIMEOUT_S
    with log.open("w") as output, subprocess.Popen(command, stdout=output, stderr=output) as broker:
        while broker.poll() is None and time.monotonic() < deadline_s:
            if b"Kafka Server started" in log.read_bytes():
                break
            time.sleep(0.2)
        broker.terminate()
    if archive.exists():
        archive.rename(ENGINES / archive.name)
    emptied(folder)
