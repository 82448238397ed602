"""The commands of docs/operators/index.md."""

import re

from tests.support.docs import pages


def commands(name, new, chapter=""):
    """The blocks of commands in a chapter of a page, or in all of it, for the package `new`."""
    text = pages.read(pages.DOCS / name)
    text = text[text.index(f"\n## {chapter}") :] if chapter else text
    return [
        re.sub(r"^NEW=.*$", f"NEW={new}", each.text, flags=re.MULTILINE)
        for each in pages.blocks(text)
        if each.info == ("sh", "server")
    ]
