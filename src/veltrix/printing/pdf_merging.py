"""Joins PDFs that Typst has set in parts, while they are sent: a large event has thousands of pages.

A PDF is a list of numbered objects that refer to each other, and a table of where each begins. So the objects
of each part get numbers after those of the part before. The end has one table and one tree of pages for all.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

import msgspec

_HEAD: Final = b"%PDF-1.7\n%\x80\x80\x80\x80\n"
_CATALOG, _TREE, _FIRST = 1, 2, 3
"""The numbers of the catalog, of the root of all pages, and of the first part's first object."""
_PAGES: Final = b"<</Type/Pages"
_START: Final = re.compile(rb"startxref\s+(\d+)\s+%%EOF\s*$")
_TABLE: Final = re.compile(rb"xref\s+0 (\d+)\s+")
_ENTRY_BYTES: Final = 20
_ROOT: Final = re.compile(rb"/Root (\d+) 0 R")
_PAGES_OF_ROOT: Final = re.compile(rb"/Pages (\d+) 0 R")
_COUNT: Final = re.compile(rb"/Count (\d+)")
_REFERENCE: Final = re.compile(rb"\((?:\\.|[^\\)])*\)|\b(\d+) 0 R\b", re.DOTALL)  # the first is a text
_STREAM: Final = re.compile(rb">>\s*stream\r?\n")


class Part(msgspec.Struct):
    """The sizes of a part's objects, the number of the object that has its pages, and how many these are."""

    sizes: list[int]
    pages: int
    count: int


def renumbered(pdf: bytes, first: int) -> tuple[Part, bytes]:
    """The objects of a PDF, numbered from `first`. It must be as Typst writes it: with one plain table."""
    start = _START.search(pdf)
    table = None if start is None else _TABLE.match(pdf, int(start[1]))
    assert start is not None and table is not None, "Typst writes a plain table of objects"
    entries = [
        pdf[at : at + 10]
        for at in range(table.end(), table.end() + int(table[1]) * _ENTRY_BYTES, _ENTRY_BYTES)
    ]
    begins = [int(each) for each in entries[1:]]  # the first is no object
    ends = dict(zip(sorted(begins), [*sorted(begins)[1:], int(start[1])], strict=True))
    root = _ROOT.search(pdf, table.end())
    assert root is not None, "every PDF has a root"
    objects = [pdf[begin : ends[begin]] for begin in begins]
    pages_of_root = _PAGES_OF_ROOT.search(objects[int(root[1]) - 1])
    assert pages_of_root is not None, "the root names the pages"
    pages = int(pages_of_root[1]) - 1
    count = _COUNT.search(objects[pages])
    assert count is not None and _PAGES in objects[pages], "they are a tree"
    moved = list(_moved(objects, first - 1))
    moved[pages] = moved[pages].replace(_PAGES, _PAGES + b"/Parent %d 0 R" % _TREE, 1)
    return Part([len(each) for each in moved], pages + first, int(count[1])), b"".join(moved)


class JoinedPdf:
    """The PDF while it grows. `pages` counts those of all parts so far."""

    def __init__(self) -> None:
        self.pages = 0
        self._size = len(_HEAD)
        self._places: list[int] = []
        self._trees: list[int] = []

    @property
    def next_object(self) -> int:
        """The number of the next part's first object."""
        return _FIRST + len(self._places)

    def add(self, part: Part, content: bytes) -> bytes:
        """What to send for a part."""
        head = b"" if self._places else _HEAD
        for size in part.sizes:
            self._places.append(self._size)
            self._size += size
        self._trees.append(part.pages)
        self.pages += part.count
        return head + content

    def end(self) -> bytes:
        """What to send at the end."""
        kids = b" ".join(b"%d 0 R" % each for each in self._trees)
        catalog = b"%d 0 obj\n<</Type/Catalog/Pages %d 0 R>>\nendobj\n" % (_CATALOG, _TREE)
        tree = b"%d 0 obj\n<</Type/Pages/Count %d/Kids[%b]>>\nendobj\n" % (_TREE, self.pages, kids)
        places = [self._size, self._size + len(catalog), *self._places]
        table = b"xref\n0 %d\n0000000000 65535 f\r\n" % (len(places) + 1)
        table += b"".join(b"%010d 00000 n\r\n" % each for each in places)
        begins = self._size + len(catalog) + len(tree)
        end = b"trailer\n<</Size %d/Root %d 0 R>>\nstartxref\n%d\n%%%%EOF\n"
        return catalog + tree + table + end % (len(places) + 1, _CATALOG, begins)


def _moved(objects: list[bytes], by: int) -> Iterator[bytes]:
    """The objects with greater numbers. Their streams refer to nothing."""

    def moved(found: re.Match[bytes]) -> bytes:
        return found[0] if found[1] is None else b"%d 0 R" % (int(found[1]) + by)

    for number, each in enumerate(objects, 1 + by):
        stream = _STREAM.search(each)
        end = len(each) if stream is None else stream.start()
        _, _, content = each[:end].partition(b" obj")
        yield b"%d 0 obj" % number + _REFERENCE.sub(moved, content) + each[end:]
