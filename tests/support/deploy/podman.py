"""Runs podman with private storage and with resource limits that this machine allows.

podman-compose calls this script instead of podman.
"""

import os
import resource
import sys


def command(storage: str, *arguments: str) -> list[str]:
    """Return the podman command line for these arguments."""
    words = list(arguments)
    limits = []
    while "--ulimit" in words:  # a limit above the machine's would stop the container from starting
        index = words.index("--ulimit")
        del words[index : index + 2]
    if words and words[0] in ("run", "create"):
        for name, kind, enough in (
            ("nofile", resource.RLIMIT_NOFILE, 65_536),
            ("nproc", resource.RLIMIT_NPROC, 4_096),
        ):
            limit = min(resource.getrlimit(kind)[1], enough)
            limits.append(f"--ulimit={name}={limit}:{limit}")
    storage_options = [
        f"--root={storage}/root",
        f"--runroot={storage}/run",
        f"--network-config-dir={storage}/networks",
    ]
    return ["podman", "--runtime=runc", *storage_options, *words[:1], *limits, *words[1:]]


if __name__ == "__main__":
    argv = command(*sys.argv[1:])
    os.execvp(argv[0], argv)
