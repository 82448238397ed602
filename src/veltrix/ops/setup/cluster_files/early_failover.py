"""Generates the additional files of a PostgreSQL node with early failover.

Patroni gets a configuration file of another name, so that no reload can turn on a part of early failover:
the tag that the watchers require appears only after a restart through `LAUNCHER`.
"""

from __future__ import annotations

import json
import shlex
from pathlib import Path
from typing import Final

from veltrix.app.failover import keys
from veltrix.domain import limits
from veltrix.ops.setup.cluster_files.credentials import Files
from veltrix.ops.setup.cluster_files.generator import TEMPLATES, Generator
from veltrix.ops.setup.cluster_files.topology import Node

_PLANNED_STOP_ANNOUNCEMENT_S: Final = 1.0  # how long a stopping primary waits for etcd

CONFIGURATION: Final = "early-failover.yml"
LAUNCHER: Final = "run_patroni.py"
HOOK: Final = "pre_promote.py"


def add_files(files: Files, generator: Generator, node: Node, python: Path, silence_s: float) -> None:
    """Add to the files of a node's Patroni, whose interpreter is `python`.

    `silence_s` is how long the primary may be silent before the other nodes begin to replace it.
    """
    settings = json.loads(files["patroni.yml"])
    hook = generator.config_directory(node) / HOOK
    settings["postgresql"]["pre_promote"] = shlex.join([str(python), "-IS", str(hook)])
    settings["tags"] = {"early_failover_silence_s": silence_s}
    # The node's own etcd member comes first, because it is not lost together with the primary.
    members = settings["etcd3"]["hosts"]
    members.insert(0, members.pop(node.number - 1))
    settings["etcd3"]["use_proxies"] = True  # otherwise Patroni shuffles them
    files[CONFIGURATION] = json.dumps(settings, indent=2) + "\n"
    for name in (LAUNCHER, HOOK):
        files[name] = TEMPLATES.get_template(f"early-failover/{name}.j2").render(
            keys=keys,
            directory=str(generator.state_directory(node)),
            timeout_s=limits.FENCE_HOOK_TIMEOUT_S,
            announcement_s=_PLANNED_STOP_ANNOUNCEMENT_S,
        )
