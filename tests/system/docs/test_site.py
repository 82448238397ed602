"""`make docs` builds the manual into a self-contained site, and refuses broken links."""

from __future__ import annotations

import re
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.support.docs import pages
from tests.support.paths import ROOT

PAGES = sorted(page.relative_to(pages.DOCS).with_suffix("").as_posix() for page in pages.DOCS.rglob("*.md"))
_NAVIGATION_ENTRY = re.compile(r'class="toctree-l(\d)[^"]*"><a [^>]*href="([^"]+)\.html"')
_FOREIGN_RESOURCE = re.compile(
    r"""(?:<\w+ [^>]*\bsrc(?:set)?=|<link [^>]*\bhref=|url\(|@import )["']?(?:https?:)?//[^"')]*"""
)


def build(manual: Path, site: Path) -> subprocess.CompletedProcess[str]:
    command = ["make", "--silent", "docs", f"MANUAL={manual}", f"SITE={site}"]
    return subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    folder = tmp_path_factory.mktemp("manual") / "site"
    result = build(pages.DOCS, folder)
    assert result.returncode == 0, result.stderr
    return folder


def test_navigation_lists_every_page_under_its_audience(site):
    audiences: dict[str, list[str]] = {}
    for level, page in _NAVIGATION_ENTRY.findall(pages.read(site / "index.html")):
        if level == "1":
            audiences[page.partition("/")[0]] = []
        audiences[list(audiences)[-1]].append(page)
    assert list(audiences) == ["organizers", "api", "operators", "contributors"]
    audiences["operators"].remove("runbooks")
    for audience, listed in audiences.items():
        assert sorted(listed) == [page for page in PAGES if page.startswith(f"{audience}/")]
    assert audiences["contributors"][:3] == [
        f"contributors/{name}" for name in ("index", "architecture", "recipes")
    ]


def test_every_page_can_be_searched(site):
    """The search page exists, and its index names every page."""
    assert "searchindex.js" in pages.read(site / "search.html")
    index = pages.read(site / "searchindex.js")
    assert [page for page in PAGES if f'"{page}"' not in index] == []


def test_nothing_is_loaded_from_other_sites(site):
    """No page or stylesheet refers to a script, style, font or picture on another host."""
    assert _FOREIGN_RESOURCE.search('<script defer src="https://example.org/a.js">')
    files = [*site.rglob("*.html"), *site.rglob("*.css")]
    assert len(files) > len(PAGES)
    assert [url for file in files for url in _FOREIGN_RESOURCE.findall(pages.read(file))] == []


def test_broken_links_fail_the_build(tmp_path):
    """A missing page, heading or picture is named."""
    manual = tmp_path / "manual"
    manual.mkdir()
    shutil.copy(pages.DOCS / "conf.py", manual)
    (manual / "other.md").write_text("# Other\n\n## Present\n")
    links = "[a](other.md#present) [b](other.md#absent) [c](#nowhere) [d](lost.md) ![e](gone.webp)"
    (manual / "index.md").write_text(f"# Manual\n\n{links}\n")
    result = build(manual, tmp_path / "site")
    assert result.returncode != 0
    assert [name for name in ("absent", "nowhere", "lost", "gone") if name not in result.stderr] == []
    assert "present" not in result.stderr
