"""Runs the manual's `sh example` code blocks against a server, and compares their output with the JSON
blocks that follow them.
"""

from __future__ import annotations

import asyncio
import json
import os
import shlex
import shutil
import sys
from itertools import pairwise
from pathlib import Path
from typing import Any

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.docs import pages
from tests.support.e2e.running import ServerProcess
from tests.support.paths import ROOT

EXACT_FIELDS = frozenset(
    {"due_minor", "type", "title", "status", "refusal", "slug", "category", "name", "email", "key"}
)
"""Fields whose values must match the manual. For other fields, only the type must match."""
RESPONSE_BLOCKS = (("json", "answer"), ("json", "lines"))
QUICK_START = pages.DOCS / "api/index.md"


def examples(page: Path) -> list[pages.Block]:
    """Return a page's runnable code blocks."""
    return [block for block in pages.blocks(pages.read(page)) if block.info[:2] == ("sh", "example")]


def script(page: Path, platform: ServerProcess, outputs: Path) -> str:
    """Return a shell script of all examples, which saves each output in a file named after its line
    number.
    """
    parts = ["set -eu"]
    for block in examples(page):
        body = block.text.replace("URL=http://127.0.0.1:8080", f"URL={platform.url}")
        body = body.replace("~/.local/share/veltrix", shlex.quote(str(platform.directory)))
        body = body.replace(".venv/bin/veltrix", f"{shlex.quote(sys.executable)} -m veltrix")
        output = shlex.quote(str(outputs / f"{block.line:04d}"))
        group = f"{{\n{body}\n}}"
        if "retry" in block.info:
            group = f"until {group} 2>/dev/null; do :; done"
        parts.append(f"echo {block.line} >&2\n{group} > {output}")
    return "\n".join(parts) + "\n"


async def run_page_examples(page: Path, platform: ServerProcess, work: Path, **variables: str) -> None:
    """Follow a page of the API manual as a reader does, and check that it responds as documented."""
    variables |= {"URL": platform.url, "KEY": await platform.key()}
    if shutil.which("curl") is None:
        variables |= install_curl_replacement(work)
    outputs = await run(page, platform, work, variables, None if page == QUICK_START else QUICK_START)
    assert undocumented_errors(page, outputs) == []
    compare(page, outputs)


async def run(
    page: Path, platform: ServerProcess, work: Path, variables: dict[str, str], after: Path | None = None
) -> Path:
    """Run a page's examples, and return the folder of outputs.

    The page `after` runs first, in the same shell.
    """
    outputs, earlier_outputs = work / "outputs", work / "earlier-outputs"
    outputs.mkdir()
    earlier_outputs.mkdir()
    earlier = "" if after is None else script(after, platform, earlier_outputs)
    (work / "examples.sh").write_text(earlier + script(page, platform, outputs), encoding="utf-8")
    process = await asyncio.create_subprocess_exec(
        "sh", str(work / "examples.sh"),
        cwd=work,
        env=platform.environment() | variables | {"PYTHONPATH": str(ROOT)},
        stdin=asyncio.subprocess.DEVNULL,
        stdout=asyncio.subprocess.DEVNULL,
        stderr=asyncio.subprocess.PIPE,
    )  # fmt: skip
    try:
        async with asyncio.timeout(HANG_TIMEOUT_S):
            _, errors = await process.communicate()
    except TimeoutError:
        process.kill()
        _, errors = await process.communicate()
    stderr = errors.decode()
    printed = "\n".join(
        f"{path.name}: {path.read_text(encoding='utf-8')}" for path in sorted(outputs.iterdir())
    )
    assert process.returncode == 0, f"{page.name}, the last line of:\n{stderr}\n{printed}"
    return outputs


def read_outputs(outputs: Path) -> dict[int, str]:
    """Return each example's output by its line number."""
    return {int(path.name): path.read_text(encoding="utf-8") for path in sorted(outputs.iterdir())}


def install_curl_replacement(work: Path) -> dict[str, str]:
    """Return a PATH variable on which `curl` is the replacement in `curl.py`."""
    folder = work / "bin"
    folder.mkdir()
    program = folder / "curl"
    command = shlex.join([sys.executable, "-IS", str(Path(__file__).with_name("curl.py"))])
    program.write_text(f'#!/bin/sh\nexec {command} "$@"\n', encoding="utf-8")
    program.chmod(0o755)
    return {"PATH": f"{folder}{os.pathsep}{os.environ['PATH']}"}


def difference(documented: Any, actual: Any, path: str = "$") -> str:
    """Describe the first difference between a response and its documented shape, or return ""."""
    if isinstance(documented, dict):
        if not isinstance(actual, dict):
            return f"{path} is {actual!r}"
        for name, value in documented.items():
            if name not in actual:
                return f"{path}.{name} is missing in {json.dumps(actual)[:2000]}"
            if name in EXACT_FIELDS and isinstance(value, str | int) and value != actual[name]:
                return f"{path}.{name} is {actual[name]!r}, not {value!r}"
            mismatch = difference(value, actual[name], f"{path}.{name}")
            if mismatch:
                return mismatch
        return ""
    if isinstance(documented, list):
        if not isinstance(actual, list) or len(actual) < len(documented):
            return f"{path} is {actual!r}"
        pairs = enumerate(zip(documented, actual, strict=False))
        return next(
            (mismatch for index, (a, b) in pairs if (mismatch := difference(a, b, f"{path}[{index}]"))), ""
        )
    return "" if type(documented) is type(actual) else f"{path} is {actual!r}, documented as {documented!r}"


def parse_output(text: str, info: tuple[str, ...]) -> Any:
    """Parse text as JSON, or as JSON Lines if the code block says so."""
    return [json.loads(line) for line in text.splitlines()] if "lines" in info else json.loads(text)


def compare(page: Path, outputs: Path) -> None:
    """Assert that each example's output has the shape of the documented response."""
    printed = read_outputs(outputs)
    last = None
    for block in pages.blocks(pages.read(page)):
        if block.info[:2] == ("sh", "example"):
            last = block
        elif block.info[:2] in RESPONSE_BLOCKS:
            assert last is not None, f"{page.name}:{block.line} follows no example"
            mismatch = difference(
                parse_output(block.text, block.info), parse_output(printed[last.line], block.info)
            )
            assert not mismatch, f"{page.name}:{block.line}: {mismatch}"


def undocumented_errors(page: Path, outputs: Path) -> list[str]:
    """Return the error responses that examples printed but the page does not document."""
    documented: set[int] = set()
    for example, response_block in pairwise(pages.blocks(pages.read(page))):
        if response_block.info[:2] == ("json", "answer") and "urn:veltrix:problem:" in response_block.text:
            documented.add(example.line)
    return [
        f"{page.name}:{line}: {text}"
        for line, text in read_outputs(outputs).items()
        if line not in documented and "urn:veltrix:problem:" in text
    ]
