"""Checks in logs and metrics that a process decided no commands after its partitions were taken over.

A rehearsal injects a fault into a real local cluster. If the fault pauses or isolates a processing node,
other nodes take over its log partitions under a higher term (ownership number). The former owner must then be
fenced: its writes must be rejected.
"""

from __future__ import annotations

import json
from dataclasses import dataclass, field
from typing import Final

from veltrix.lab.cluster.local import LocalCluster
from veltrix.lab.rehearsal.faults import FaultContext
from veltrix.ops.setup.cluster_files.topology import Kind

_STEP_DOWN_MESSAGES: Final = frozenset({"fenced", "partition_interrupted", "partition_lost", "lease_lost"})
_TAKEOVER_MESSAGE: Final = "partition_taken"


@dataclass(slots=True)
class RehearsalTimeline:
    """The timeline of a rehearsal, in monotonic seconds."""

    injection_started_s: float = 0.0
    healing_started_s: float = 0.0
    healing_ended_s: float = 0.0
    payments_checked_s: float = 0.0
    """When the check of the buyers' payments ended."""
    ready_s: float = 0.0
    """When the wait for all nodes to be ready ended."""
    restart_error: str = ""
    """An error message if some nodes did not come back."""
    log_sizes: dict[str, int] = field(default_factory=dict)
    """The size in bytes of each processing node's log file when the fault began."""

    def record_log_sizes(self, cluster: LocalCluster) -> None:
        """Record the current log size of each processing node."""
        for node in cluster.plan.nodes_of(Kind.PROCESSING):
            path = cluster.registry.log(node.name)
            self.log_sizes[node.name] = path.stat().st_size if path.exists() else 0


def fencing_evidence(context: FaultContext, timeline: RehearsalTimeline) -> tuple[list[str], list[str]]:
    """Return evidence that the paused, slowed or isolated processes were fenced, and any violations."""
    evidence: list[str] = []
    violations: list[str] = []
    for node in context.displaced_deciders:
        sample = context.offsets.first_after(node.name, timeline.healing_started_s)
        entries = read_log_entries(context.cluster, node.name, timeline.log_sizes.get(node.name, 0))
        step_downs = [entry for entry in entries if entry.get("message") in _STEP_DOWN_MESSAGES]
        fenced_count = sum(entry["message"] == "fenced" for entry in step_downs)
        new_owners, takeover_offsets = _takeovers(context, timeline, node.name)
        if new_owners:
            evidence.append(f"{', '.join(sorted(new_owners))} took partitions under higher terms")
        else:
            violations.append(f"nobody took the partitions of {node.name}")
        if fenced_count:
            evidence.append(f"{node.name} was fenced {fenced_count} times")
        if sample is None:
            continue
        for partition, takeover_offset in sorted(takeover_offsets.items()):
            position = sample.offsets.get(partition)
            if position is None or _reacquired_partition(entries, partition):
                continue
            if position > takeover_offset:
                violations.append(
                    f"{node.name} went on deciding partition {partition} beyond {takeover_offset}"
                )
            else:
                evidence.append(
                    f"{node.name} left partition {partition} at {position}, taken at {takeover_offset}"
                )
    return evidence, violations


def _takeovers(
    context: FaultContext, timeline: RehearsalTimeline, name: str
) -> tuple[set[str], dict[int, int]]:
    """Return the other nodes that took over partitions since the fault, and each first takeover offset."""
    new_owners: set[str] = set()
    takeover_offsets: dict[int, int] = {}
    for other in context.offsets.nodes:
        if other.name == name:
            continue
        for entry in read_log_entries(context.cluster, other.name, timeline.log_sizes.get(other.name, 0)):
            if entry.get("message") == _TAKEOVER_MESSAGE:
                new_owners.add(other.name)
                partition, offset = int(str(entry["partition"])), int(str(entry["next_offset"]))
                takeover_offsets[partition] = min(offset, takeover_offsets.get(partition, offset))
    return new_owners, takeover_offsets


def _reacquired_partition(entries: list[dict[str, object]], partition: int) -> bool:
    return any(
        entry.get("message") == _TAKEOVER_MESSAGE and entry.get("partition") == partition for entry in entries
    )


def read_log_entries(cluster: LocalCluster, name: str, start: int) -> list[dict[str, object]]:
    """Return the log entries of a process after the first `start` bytes."""
    try:
        with cluster.registry.log(name).open("rb") as log:
            log.seek(start)
            lines = log.read().splitlines()
    except OSError:
        return []
    entries = []
    for line in lines:
        try:
            entry = json.loads(line)
        except ValueError:
            continue
        if isinstance(entry, dict):
            entries.append(entry)
    return entries
