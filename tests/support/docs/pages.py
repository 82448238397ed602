"""Parses the project's Markdown documents into headings, tables and fenced code blocks."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from tests.support.paths import ROOT

DOCS = ROOT / "docs"

_FENCE = re.compile(r"^(?P<ticks>`{3,})(?P<info>[^`]*)$")


class Block(NamedTuple):
    """A fenced code block: its first line number, the words of its info string, and its content."""

    line: int
    info: tuple[str, ...]
    text: str


def pages() -> list[Path]:
    """Every document of the project."""
    return [*sorted(ROOT.glob("*.md")), *sorted(DOCS.rglob("*.md")), ROOT / "deploy" / "README.md"]


def api_pages() -> list[Path]:
    """Every page of the API manual."""
    return sorted((DOCS / "api").glob("*.md"))


def read(path: Path) -> str:
    return path.read_text(encoding="utf-8")


def blocks(text: str) -> list[Block]:
    """The fenced blocks of a document, in order."""
    parsed: list[Block] = []
    open_fence = ""
    block_lines = [""]
    block_header = (0, ("",))
    for number, line in enumerate(text.splitlines(), start=1):
        fence = _FENCE.match(line)
        if not open_fence and fence:
            open_fence = fence["ticks"]
            block_lines = []
            block_header = (number, tuple(fence["info"].split()))
        elif fence and fence["ticks"] == open_fence and not fence["info"]:
            parsed.append(Block(*block_header, "\n".join(block_lines) + "\n"))
            open_fence = ""
        elif open_fence:
            block_lines.append(line)
    assert not open_fence, f"the fence in line {block_header[0]} is never closed"
    return parsed


def prose(text: str) -> str:
    """Return a document with its code blocks blanked out, preserving line numbers."""
    lines = text.splitlines()
    for block in blocks(text):
        for index in range(block.line - 1, block.line + block.text.count("\n") + 1):
            lines[index] = ""
    return "\n".join(lines)


def headings(text: str) -> set[str]:
    """Return the anchors of a document's headings, as GitHub generates them."""
    anchors: set[str] = set()
    for match in re.finditer(r"^#{1,6} +(.+?) *$", prose(text), re.MULTILINE):
        plain = re.sub(r"[^\w\- ]", "", re.sub(r"\[([^\]]*)\]\([^)]*\)", r"\1", match[1]).lower())
        anchor = plain.replace(" ", "-")
        name = anchor
        count = 0
        while name in anchors:
            count += 1
            name = f"{anchor}-{count}"
        anchors.add(name)
    return anchors


def section(text: str, heading: str) -> str:
    """Return the text below a heading, up to the next heading of the same or a higher level."""
    match = re.search(rf"^(#+) {re.escape(heading)}.*$", text, re.MULTILINE)
    assert match is not None, f"there is no heading {heading!r}"
    rest = text[match.end() :]
    end = re.search(rf"^#{{1,{len(match[1])}}} ", rest, re.MULTILINE)
    return rest[: end.start()] if end else rest


def rows(text: str) -> Iterator[list[str]]:
    """Yield the cells of every table row, skipping header and separator rows."""
    lines = text.splitlines()
    for index, line in enumerate(lines):
        is_header = index + 1 < len(lines) and re.fullmatch(r"\|[-:| ]+\|", lines[index + 1])
        if line.startswith("|") and not is_header and not re.fullmatch(r"\|[-:| ]+\|", line):
            yield [cell.strip() for cell in line.strip().strip("|").split(" | ")]


def code(cell: str) -> str:
    """Return the code span at the start of a cell, or an empty string."""
    match = re.match(r"`([^`]+)`", cell)
    return match[1] if match else ""
