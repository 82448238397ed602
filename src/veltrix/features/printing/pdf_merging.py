"""Merges the PDFs that Typst renders in parts into one document while it is streamed: a large event has
thousands of pages.

A PDF is a list of numbered objects that refer to each other, and a cross-reference table of their offsets.
Each part's objects are renumbered to follow those of the previous part. One table and one page tree for all
parts are written at the end.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from itertools import pairwise
from typing import Final

import msgspec

_HEADER: Final = b"%PDF-1.7\n%\x80\x80\x80\x80\n"
_CATALOG_OBJECT, _PAGE_TREE_OBJECT, _FIRST_PART_OBJECT = 1, 2, 3
"""The object numbers of the catalog, of the merged page tree, and of the first part's first object."""
_PAGE_TREE_START: Final = b"<</Type/Pages"
_STARTXREF: Final = re.compile(rb"startxref\s+(\d+)\s+%%EOF\s*$")
_XREF_TABLE: Final = re.compile(rb"xref\s+0 (\d+)\s+")
_XREF_ENTRY_BYTES: Final = 20
_XREF_OFFSET_DIGITS: Final = 10  # each entry begins with its object's offset
_ROOT: Final = re.compile(rb"/Root (\d+) 0 R")
_PAGES_OF_ROOT: Final = re.compile(rb"/Pages (\d+) 0 R")
_COUNT: Final = re.compile(rb"/Count (\d+)")
_REFERENCE: Final = re.compile(rb"\((?:\\.|[^\\)])*\)|\b(\d+) 0 R\b", re.DOTALL)  # strings are skipped
_STREAM: Final = re.compile(rb">>\s*stream\r?\n")


class PdfPart(msgspec.Struct):
    """The byte `sizes` of a part's objects, the object number of its page tree (`pages`), and its page
    `count`."""

    sizes: list[int]
    pages: int
    count: int


def renumber_objects(pdf: bytes, first: int) -> tuple[PdfPart, bytes]:
    """Return the objects of a PDF, renumbered from `first`. The PDF must be as Typst writes it, with one
    uncompressed cross-reference table."""
    startxref = _STARTXREF.search(pdf)
    table = None if startxref is None else _XREF_TABLE.match(pdf, int(startxref[1]))
    assert startxref is not None and table is not None, "Typst writes a plain table of objects"
    table_offset, entry_count = int(startxref[1]), int(table[1])
    offsets = []
    for number in range(1, entry_count):  # entry 0 is not an object
        entry_start = table.end() + number * _XREF_ENTRY_BYTES
        offsets.append(int(pdf[entry_start : entry_start + _XREF_OFFSET_DIGITS]))
    # An object ends where the next one begins, and the last one where the table begins.
    end_by_offset = dict(pairwise([*sorted(offsets), table_offset]))
    root = _ROOT.search(pdf, table.end())
    assert root is not None, "every PDF has a root"
    objects = [pdf[offset : end_by_offset[offset]] for offset in offsets]
    pages_of_root = _PAGES_OF_ROOT.search(objects[int(root[1]) - 1])
    assert pages_of_root is not None, "the root names the pages"
    tree_index = int(pages_of_root[1]) - 1
    count = _COUNT.search(objects[tree_index])
    assert count is not None and _PAGE_TREE_START in objects[tree_index], "the pages object is a page tree"
    shifted = list(_shift_object_numbers(objects, first - 1))
    shifted[tree_index] = shifted[tree_index].replace(
        _PAGE_TREE_START, _PAGE_TREE_START + b"/Parent %d 0 R" % _PAGE_TREE_OBJECT, 1
    )
    sizes = [len(pdf_object) for pdf_object in shifted]
    return PdfPart(sizes, pages=tree_index + first, count=int(count[1])), b"".join(shifted)


class PdfMerger:
    """Tracks the object offsets of the merged PDF. `pages` is the number of pages so far."""

    def __init__(self) -> None:
        self.pages = 0
        self._size = len(_HEADER)
        self._offsets: list[int] = []
        self._page_trees: list[int] = []

    @property
    def next_object(self) -> int:
        """The number of the next part's first object."""
        return _FIRST_PART_OBJECT + len(self._offsets)

    def add(self, part: PdfPart, content: bytes) -> bytes:
        """Add a renumbered part; returns the bytes to send."""
        header = b"" if self._offsets else _HEADER
        for size in part.sizes:
            self._offsets.append(self._size)
            self._size += size
        self._page_trees.append(part.pages)
        self.pages += part.count
        return header + content

    def end(self) -> bytes:
        """Return the last bytes to send: catalog, page tree, cross-reference table and trailer."""
        kids = b" ".join(b"%d 0 R" % number for number in self._page_trees)
        catalog = b"%d 0 obj\n<</Type/Catalog/Pages %d 0 R>>\nendobj\n" % (_CATALOG_OBJECT, _PAGE_TREE_OBJECT)
        tree = b"%d 0 obj\n<</Type/Pages/Count %d/Kids[%b]>>\nendobj\n" % (
            _PAGE_TREE_OBJECT,
            self.pages,
            kids,
        )
        offsets = [self._size, self._size + len(catalog), *self._offsets]
        table = b"xref\n0 %d\n0000000000 65535 f\r\n" % (len(offsets) + 1)
        table += b"".join(b"%010d 00000 n\r\n" % offset for offset in offsets)
        table_offset = self._size + len(catalog) + len(tree)
        trailer = b"trailer\n<</Size %d/Root %d 0 R>>\nstartxref\n%d\n%%%%EOF\n"
        return catalog + tree + table + trailer % (len(offsets) + 1, _CATALOG_OBJECT, table_offset)


def _shift_object_numbers(objects: list[bytes], shift: int) -> Iterator[bytes]:
    """Add `shift` to all object numbers and references. Streams contain no references and are copied
    unchanged."""

    def shift_reference(match: re.Match[bytes]) -> bytes:
        return match[0] if match[1] is None else b"%d 0 R" % (int(match[1]) + shift)

    for number, pdf_object in enumerate(objects, 1 + shift):
        stream = _STREAM.search(pdf_object)
        end = len(pdf_object) if stream is None else stream.start()
        _, _, content = pdf_object[:end].partition(b" obj")
        yield b"%d 0 obj" % number + _REFERENCE.sub(shift_reference, content) + pdf_object[end:]
