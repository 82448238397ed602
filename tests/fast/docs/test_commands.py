"""Checks that the documentation's commands, options and settings exist, and that its commands are complete.

`first_unknown_word` returns the first word of a command line that the CLI does not recognize, or an empty
string.
"""

from __future__ import annotations

import re

import pytest

from tests.support.docs import pages
from tests.support.docs.commands import first_unknown_word, missing_parameters
from tests.support.paths import ROOT
from veltrix.config.model import SECTIONS, SETTINGS

_COMMAND = re.compile(r"(?<![\w./-])(?:\.venv/bin/)?veltrix ((?:[a-z][a-z-]*)(?: [^`#\n|;&)]*)?)")
_SETTING = re.compile(rf"`((?:{'|'.join(SECTIONS)})\.[a-z_]+)`")
PAGE_PATHS = [page.relative_to(ROOT).as_posix() for page in pages.pages()]


def extract_commands(text: str) -> list[str]:
    """Return the arguments of each `veltrix` command in code spans and fenced shell blocks."""
    spans = re.findall(r"`(veltrix [^`]+)`", pages.prose(text).replace("\n", " "))
    lines = [
        line
        for block in pages.blocks(text)
        if block.info[:1] in (("sh",), ("text",))
        for line in block.text.replace("\\\n", " ").splitlines()
        if not re.match(r"\s", line)
    ]
    return [match for line in [*spans, *lines] for match in _COMMAND.findall(line)]


@pytest.mark.parametrize("name", PAGE_PATHS)
def test_documented_commands_and_options_exist(name):
    commands = extract_commands(pages.read(ROOT / name))
    assert [(command, word) for command in commands if (word := first_unknown_word(command))] == []


@pytest.mark.parametrize("name", PAGE_PATHS)
def test_documented_commands_have_their_required_arguments(name):
    """To mention a command without its arguments, leave out the word `veltrix`."""
    commands = extract_commands(pages.read(ROOT / name))
    assert [(command, missing) for command in commands if (missing := missing_parameters(command))] == []


@pytest.mark.parametrize("name", PAGE_PATHS)
def test_documented_settings_exist(name):
    named = set(_SETTING.findall(pages.read(ROOT / name)))
    assert {
        setting
        for setting in named
        if setting not in SETTINGS and not setting.endswith((".py", ".db", ".json"))
    } == set()


def test_check_detects_unknown_commands_subcommands_and_options():
    assert extract_commands("Run `veltrix notice list --held`.") == ["notice list --held"]
    assert [
        first_unknown_word(line) for line in ("notice list --held", "notices", "notice lost", "audit --fast")
    ] == [
        "",
        "notices",
        "lost",
        "--fast",
    ]


@pytest.mark.parametrize(
    ("command", "missing"),
    [
        ("member invite", ["--organizer"]),
        ("member invite --organizer=acme", []),
        ("cluster settings rollback --config cluster.toml", ["VERSION"]),
        ("cluster settings rollback --json 3", []),
        ("record skip 0", ["OFFSET"]),
        ("member", []),
    ],
)
def test_check_detects_missing_options_and_arguments(command, missing):
    assert missing_parameters(command) == missing
