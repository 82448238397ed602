"""Extracts the shell commands for a server from the operators' manual."""

import re

from tests.support.docs import pages


def commands(name, chapter=""):
    """Return a page's `sh server` blocks, from `chapter` on, without the example value of `NEW`."""
    text = pages.read(pages.DOCS / name)
    text = text[text.index(f"\n## {chapter}") :] if chapter else text
    return [
        re.sub(r"^NEW=.*$", "", block.text, flags=re.MULTILINE)
        for block in pages.blocks(text)
        if block.info == ("sh", "server")
    ]
