"""podman without a registry: with a storage of its own, and limits that this machine allows.

As a program, it is what podman-compose calls instead of podman.
"""

import os
import resource
import sys


def command(storage: str, *arguments: str) -> list[str]:
    """What runs podman with these arguments."""
    words, limits = list(arguments), []
    while "--ulimit" in words:  # who wants more open files than the machine has gets none of its containers
        at = words.index("--ulimit")
        del words[at : at + 2]
    if words and words[0] in ("run", "create"):
        for name, kind, enough in (
            ("nofile", resource.RLIMIT_NOFILE, 65_536),
            ("nproc", resource.RLIMIT_NPROC, 4_096),
        ):
            most = min(resource.getrlimit(kind)[1], enough)
            limits.append(f"--ulimit={name}={most}:{most}")
    own = [f"--root={storage}/root", f"--runroot={storage}/run", f"--network-config-dir={storage}/networks"]
    return ["podman", "--runtime=runc", *own, *words[:1], *limits, *words[1:]]


if __name__ == "__main__":
    wanted = command(*sys.argv[1:])
    os.execvp(wanted[0], wanted)
