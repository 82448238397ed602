"""Checks the style of the documentation.

Lines must be short, and pages must not mention commits or earlier releases. Pages for organizers must not
contain technical details: JSON, or version numbers of the business rules.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

import pytest

from tests.support.docs import pages
from tests.support.paths import ROOT
from veltrix import __version__

LINE_MAX = 120
PAGE_PATHS = [page.relative_to(ROOT).as_posix() for page in pages.pages()]
RELEASE_PAGES = {"docs/operators/updating.md", "docs/operators/new.md"}

_ONE_LINK = re.compile(r"(?:[-*] |\d+\. )?\(?(?:!?\[[^\]]*\]\([^)\s]+\)|<img [^>]*>|<?https?://\S+)[).,;:]*")
# A commit hash: 7 to 12, or 40, hex characters with both a letter and a digit, and without an id prefix.
_COMMIT = re.compile(
    r"(?<![\w#.-])(?!ed25519)(?=[a-f]*\d)(?=\d*[a-f])(?:[\da-f]{7,12}|[\da-f]{40})(?![\w…-])"
)
# A two-part number counts only after a word like "version". Four parts are an IP address.
_VERSION = re.compile(
    r"(?<![Ll]itestream[ =])"
    r"(?<![\w.])v?(\d+\.\d+\.\d+)(?!\.?\d)|(?:Veltrix|[Rr]elease|[Vv]ersion) (\d+\.\d+)(?!\.?\d)"
)
_JSON = re.compile(r'```json|"\w+"\s*:\s*["\[{\dtfn]')
_RULES_VERSION = re.compile(r"\brules[ _]version|\brules \d", re.IGNORECASE)


def long_lines(text: str) -> list[int]:
    """Return the numbers of overlong prose lines. Tables, code blocks and single links are exempt."""
    lines = text.splitlines()
    unindented = pages.prose("\n".join(line.strip() for line in lines))
    return [
        number
        for number, prose in enumerate(unindented.splitlines(), start=1)
        if len(lines[number - 1]) > LINE_MAX
        and prose
        and not prose.startswith("|")
        and not _ONE_LINK.fullmatch(prose)
    ]


def historical_references(text: str, current: str) -> Iterator[str]:
    """Yield the commit hashes in a text, and the versions before the current one."""
    yield from _COMMIT.findall(text)
    for match in _VERSION.finditer(text):
        version = match[1] or match[2]
        if (0, 1, 0) <= parse_version(version) < parse_version(current):
            yield version


def parse_version(version: str) -> tuple[int, ...]:
    return tuple(int(part) for part in [*re.findall(r"\d+", version), "0"][:3])


def find_internals(text: str) -> list[str]:
    return [*_JSON.findall(text), *_RULES_VERSION.findall(text)]


@pytest.mark.parametrize("name", PAGE_PATHS)
def test_prose_lines_are_short(name):
    assert long_lines(pages.read(ROOT / name)) == []


@pytest.mark.parametrize("name", [name for name in PAGE_PATHS if name not in RELEASE_PAGES])
def test_pages_describe_the_present(name):
    """Only the update page and the release notes name a commit or an earlier version."""
    assert list(historical_references(pages.read(ROOT / name), __version__)) == []


@pytest.mark.parametrize("name", [name for name in PAGE_PATHS if name.startswith("docs/organizers/")])
def test_organizers_pages_have_no_internals(name):
    assert find_internals(pages.read(ROOT / name)) == []


def test_line_check_reports_long_prose_but_not_unwrappable_lines():
    word = "x" * LINE_MAX
    link = f"[text](page.md#{'x' * LINE_MAX})"
    accepted = [word, f"| {word} |", f"- {link}.", "    ```sh", f"    {word}", "    ```"]
    assert long_lines("\n".join([f"{word}.", f"  {word}", f"See {link}", *accepted])) == [1, 2, 3]


def test_history_check_reports_only_commit_hashes_and_earlier_versions():
    text = "Since 29177fe, in 0.7.0. Tag v0.3.0, release 0.6, `af5e7c82`."
    assert list(historical_references(text, "0.8.0.dev0")) == ["29177fe", "af5e7c82", "0.7.0", "0.3.0", "0.6"]
    text = "0.8.0 on 0.0.0.0 and 10.0.1.2: 0.3 s, evt_01a2b3c4, defaced, ed25519, 1000000, Python 3.11.2."
    assert list(historical_references(text, "0.8.0.dev0")) == []


@pytest.mark.parametrize("text", ["```json\n[]\n```", 'Send `{"open": true}`.', "From rules version 10 on"])
def test_internals_check_reports_json_and_rules_versions(text):
    assert find_internals(text)
