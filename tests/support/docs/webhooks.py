"""The examples of docs/api/webhooks.md."""

from __future__ import annotations

from tests.support.docs import pages

PAGE = pages.DOCS / "api/webhooks.md"


def example_source(name: str) -> str:
    """Return the Python code block with this name."""
    (source,) = [block.text for block in pages.blocks(pages.read(PAGE)) if block.info == ("python", name)]
    return source
