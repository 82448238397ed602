"""Reads the console's pages about money."""

import re


def figures(page: str) -> dict[str, str]:
    """The large numbers, by their labels."""
    return dict(re.findall(r"<dt>([^<]+)</dt>\s*<dd>\s*<strong>([^<]+)<", page))
