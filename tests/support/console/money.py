"""Reads the console's pages about money."""

import re


def figures(page: str) -> dict[str, str]:
    """Return a page's key figures by label."""
    return dict(re.findall(r"<dt>([^<]+)</dt>\s*<dd>\s*<strong>([^<]+)<", page))
