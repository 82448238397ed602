"""Prints open items: problems that an organizer must resolve, such as unaccounted payments."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import groupby

from veltrix.cli.common.output import print_text
from veltrix.ops.open_items import OpenItem


def print_open_items(items: Sequence[OpenItem]) -> None:
    """Print the items' descriptions, grouping consecutive items with the same organizer and remedy."""
    for (organizer, remedy), group in groupby(items, key=lambda item: (item.organizer, item.remedy)):
        lines = [f"  {item.said}" for item in group]
        print_text("\n".join([f"Open for {organizer or 'the operator'}:", *lines, f"  What to do: {remedy}"]))
