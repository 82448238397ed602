"""Builds the manual into a static site with Sphinx (`make docs`).

The pages are plain Markdown without directives, so the navigation is added here. An index page lists the
pages below it in the order in which it links to them, followed by those that it does not link to.

MyST parses CommonMark, so a page reads the same on the site and on a Git host.
"""

import posixpath
import re
from collections.abc import Iterable

from sphinx.application import Sphinx

project = "Veltrix"
html_title = "Veltrix manual"
html_theme = "furo"
html_copy_source = False
html_show_copyright = False
html_use_index = False

extensions = ["myst_parser"]
myst_enable_extensions = ["html_image"]
myst_heading_anchors = 6  # the anchors of Git hosts
highlight_language = "none"
smartquotes = False
suppress_warnings = ["misc.highlighting_failure"]  # examples abbreviate with "…"

_LINKED_PAGE = re.compile(r"\]\(([\w./-]+)\.md[#)]")


def parent_of(page: str) -> str:
    """The index page that lists this page."""
    if page == "runbooks":  # released alerts link to it, so it cannot move into its reader's folder
        return "operators/index"
    return posixpath.join(posixpath.dirname(page.removesuffix("/index")), "index")


def children_of(page: str, text: str, all_pages: Iterable[str]) -> list[str]:
    children = sorted(other for other in all_pages if other != page and parent_of(other) == page)
    folder = posixpath.dirname(page)
    linked = [posixpath.normpath(posixpath.join(folder, target)) for target in _LINKED_PAGE.findall(text)]
    # The last link counts: an index page ends with its list of pages.
    positions = {target: position for position, target in enumerate(linked)}
    return sorted(children, key=lambda child: positions.get(child, len(linked)))


def add_navigation(app: Sphinx, page: str, source: list[str]) -> None:
    if children := children_of(page, source[0], app.env.found_docs):
        entries = "".join(f"/{child}\n" for child in children)
        source[0] += f"\n```{{toctree}}\n:hidden:\n\n{entries}```\n"


def setup(app: Sphinx) -> None:
    app.connect("source-read", add_navigation)
