"""The commands that start a local Kafka node."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

from veltrix.lab.cluster.tools import Tools

_QUICK_START: Final = "-XX:TieredStopAtLevel=1"
"""Turns the optimizing compiler off. The JVM starts sooner, but encrypts without the CPU's instructions."""


def format_command(tools: Tools, configuration: Path, cluster_id: str) -> list[str]:
    """Return the command that formats a node's storage. It skips formatted storage."""
    return [
        *_java(tools, ["-Xmx128m", _QUICK_START]),
        "kafka.tools.StorageTool",
        "format",
        "--ignore-formatted",
        "--cluster-id",
        cluster_id,
        "--config",
        str(configuration),
    ]


def start_command(
    tools: Tools, configuration: Path, *, heap_mib: int = 384, starts_quickly: bool = True
) -> list[str]:
    """Return the command that runs a node in the foreground. Its log goes to standard error."""
    options = [f"-Xms{heap_mib}m", f"-Xmx{heap_mib}m", "-XX:+ExitOnOutOfMemoryError"]
    if starts_quickly:
        options.append(_QUICK_START)
    return [*_java(tools, options), "kafka.Kafka", str(configuration)]


def _java(tools: Tools, options: Sequence[str]) -> list[str]:
    java, *classpath = tools.kafka()
    options = ["-XX:+UseSerialGC", *options]  # nodes share few cores
    logging: Mapping[str, str] = {
        "showDateTime": "true",
        "dateTimeFormat": "yyyy-MM-dd'T'HH:mm:ss.SSS",
        "log.org.apache.kafka.common.config.AbstractConfig": "warn",  # hundreds of lines at each start
    }
    settings = [f"-Dorg.slf4j.simpleLogger.{name}={value}" for name, value in logging.items()]
    return [java, *options, *settings, *classpath]
