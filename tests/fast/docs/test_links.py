"""Checks that the links, files and headings that the documentation refers to exist."""

from __future__ import annotations

import re
from pathlib import Path
from urllib.parse import unquote

import pytest

from tests.support.docs import pages
from tests.support.paths import ROOT
from tests.support.project import rules
from veltrix import __version__

_LINK = re.compile(r"(?<!!)\[(?:[^\]\[]|\[[^\]]*\])*\]\(([^)\s]+)\)")
# A path in backticks that begins with one of the repository's own folders.
_PATH = re.compile(r"`((?:src|docs|tests|scripts|benchmarks|\.ci)/[\w./-]*\w/?)(?:::?[\w:\[\]-]*)?`")
_PAGE = re.compile(r"\b(docs/[\w/-]+\.md)(?:#([\w-]+))?")
# The second level is included, so that a path without its top folder is reported.
_PACKAGES = sorted(
    path.parent.name
    for folder in (".", "services", "pages", "features", "foundation", "formats")
    for path in (ROOT / "src/veltrix" / folder).glob("*/__init__.py")
)
# A module or folder in backticks, written below src/veltrix as the documents mostly do.
_MODULE = re.compile(
    rf"`((?:{'|'.join(_PACKAGES)})"
    r"/[\w./-]*\w/?|[a-z_]+\.py)(?:::?[\w.]*)?`"
)


def is_message_key(name: str) -> bool:
    """Return whether a message catalogue has this key. An upper-case word is a wildcard."""
    entry = re.compile(f'msgctxt "{re.sub("[A-Z]+", ".+", name)}"')
    return any(
        entry.search(path.read_text("utf-8")) for path in ROOT.glob("src/veltrix/formats/texts/*/source.pot")
    )


def relative_names(paths: list[Path]) -> list[str]:
    return [path.relative_to(ROOT).as_posix() for path in paths]


@pytest.mark.parametrize("page", pages.pages(), ids=relative_names(pages.pages()))
def test_relative_links_resolve(page):
    broken = []
    for target in _LINK.findall(pages.prose(pages.read(page))):
        if re.match(r"[a-z][a-z+.-]*:", target):
            continue
        name, _, anchor = unquote(target).partition("#")
        target_file = (page.parent / name).resolve() if name else page
        if not target_file.exists() or not target_file.is_relative_to(ROOT):
            broken.append(f"{target}: no such file")
        elif anchor and (
            target_file.suffix != ".md" or anchor not in pages.headings(pages.read(target_file))
        ):
            broken.append(f"{target}: no such heading")
    assert not broken, "\n".join(broken)


@pytest.mark.parametrize("page", pages.pages(), ids=relative_names(pages.pages()))
def test_paths_named_in_backticks_exist(page):
    text = pages.prose(pages.read(page))
    missing = [name for name in _PATH.findall(text) if not (ROOT / name).exists()]
    source = ROOT / "src" / "veltrix"
    missing += [
        name for name in _MODULE.findall(text) if not ((source / name).exists() or is_message_key(name))
    ]
    assert not missing, "\n".join(missing)


@pytest.mark.parametrize("page", pages.pages(), ids=relative_names(pages.pages()))
def test_no_package_registry_is_named(page):
    """Readers choose their own package registry."""
    assert list(rules.registry_findings(pages.read(page))) == []


def test_pages_that_the_code_names_exist():
    named = {
        (path.relative_to(ROOT).as_posix(), name, anchor)
        for folder in ("src", "deploy", "scripts", "benchmarks")
        for path in (ROOT / folder).rglob("*")
        if path.is_file() and "__pycache__" not in path.parts
        for name, anchor in _PAGE.findall(path.read_text(encoding="utf-8", errors="replace"))
    }
    anchors = {
        page.relative_to(ROOT).as_posix(): {"", *pages.headings(pages.read(page))} for page in pages.pages()
    }
    # One known reference proves that the search works.
    assert ("deploy/prometheus/veltrix.rules.yml", "docs/runbooks.md", "veltrixlag") in named
    assert [(path, name, anchor) for path, name, anchor in named if anchor not in anchors.get(name, ())] == []


def test_update_guide_has_the_steps_from_the_previous_release_and_lists_every_release():
    """The release notes are emptied after each release, so upgrade steps must be kept in the update guide."""
    recorded = {folder.name for folder in (ROOT / "tests" / "released").glob("*.*.*/")} - {__version__}
    previous = max(recorded, key=lambda release: [int(part) for part in release.split(".")])
    guide = pages.read(pages.DOCS / "operators/updating.md")
    assert re.findall(r"^## From (\S+)$", guide, re.MULTILINE) == [previous]
    (releases,) = re.findall(r"^\| release \|(.*)", guide, re.MULTILINE)
    assert recorded <= {cell.strip() for cell in releases.split("|")}
    assert "(updating.md)" in pages.read(pages.DOCS / "operators/new.md")


def test_every_page_is_reachable_from_the_readme():
    seen: set[Path] = set()
    pending = [ROOT / "README.md"]
    while pending:
        page = pending.pop()
        if page in seen or page.suffix != ".md" or not page.exists():
            continue
        seen.add(page)
        pending += [
            (page.parent / target.partition("#")[0]).resolve()
            for target in _LINK.findall(pages.prose(pages.read(page)))
            if not re.match(r"[a-z][a-z+.-]*:|#", target)
        ]
    unreachable = [page.relative_to(ROOT).as_posix() for page in pages.pages() if page not in seen]
    assert unreachable == []
