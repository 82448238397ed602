"""Runs the command that `veltrix serve` suggests when it refuses to start."""

import re
import shlex

from tests.support.e2e.running import ServerProcess


async def follow_advice(platform: ServerProcess, *extra_args: str) -> tuple[str, str]:
    """Return the refusal message and the suggested command's output. `extra_args` can suppress a prompt."""
    code, refusal = await platform.run("serve", "--port", "0")
    assert code == 3, refusal
    assert "run: veltrix" in refusal.lower(), refusal
    (command,) = re.findall(r"run: veltrix (.+)", refusal, re.IGNORECASE)
    code, out = await platform.run(*shlex.split(command), *extra_args)
    assert code == 0, out
    return refusal, out
