"""Renders a text as it was typed. Markdown would alter a door code such as `*4711*#`."""

from __future__ import annotations

from jinja2.utils import urlize
from markupsafe import Markup


def plain_to_html(text: str) -> Markup:
    """Escape the text, keep its line breaks, and turn its addresses into links."""
    html = urlize(text, rel="noopener noreferrer", target="_blank")
    return Markup("<br>".join(html.splitlines()))  # noqa: S704 - `urlize` escapes
