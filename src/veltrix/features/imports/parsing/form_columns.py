"""Guesses the import field of columns exported by form tools such as Google Forms, whose headings are freely
worded questions.

The guess combines the cell values (counts, amounts, yes or no) with cues in the heading. A cue is a named
list of keyword patterns in `layouts.toml`.
"""

from __future__ import annotations

from collections.abc import Sequence

from veltrix.features.imports.parsing.attendance import amount_in, count_in
from veltrix.features.imports.parsing.column_topics import Topic, are_counts, most_match, topics_in
from veltrix.features.imports.parsing.layouts import Meaning, has_cue, ordinary_layout, status_meaning


def field_by_cells(heading: str, cells: Sequence[str]) -> str | None:
    """Guess a column's field from its heading and non-empty cells, or return None."""
    if not cells or has_cue("other_subject", heading):
        return None
    meaning_by_word = ordinary_layout().meanings()
    topics = topics_in(heading)
    meanings = {cell: status_meaning(cell, meaning_by_word) for cell in set(cells)}
    are_statuses = most_match(meanings.get, cells)
    seen_meanings = set(meanings.values())
    if has_cue("payment", heading):
        is_received = has_cue("received", heading) and (
            most_match(amount_in, cells) or (are_statuses and not has_cue("deposit", heading))
        )
        return "paid" if is_received or Meaning.PAID in seen_meanings else None
    # Reduce answers such as "3 people" to "3". A cell without a count becomes "None", which is no count.
    if are_counts([str(count_in(cell)) for cell in cells]):
        return _count_field(heading, topics)
    if has_cue("companions", heading):
        return "guests" if seen_meanings <= {Meaning.YES, Meaning.NO} else None
    if (
        are_statuses
        and Meaning.PAID in seen_meanings
        and seen_meanings.isdisjoint((Meaning.ATTENDING, Meaning.ENDED))
    ):
        return "paid"
    if has_cue("status", heading) and any(seen_meanings):
        return "status"
    is_about_attendance = Meaning.ATTENDING in seen_meanings or (
        Topic.ATTENDING in topics and has_cue("event", heading)
    )
    if are_statuses and (is_about_attendance or any(has_cue("attending", cell) for cell in meanings)):
        return "status"
    name_fields = [name for name in ("first", "last") if has_cue(name, heading)]
    if name_fields and not are_statuses and Topic.GUESTS not in topics and not has_cue("no_person", heading):
        return name_fields[0] if len(name_fields) == 1 else "name"
    return None


def _count_field(heading: str, topics: Sequence[Topic]) -> str | None:
    """Return "quantity" if the column counts the whole party, "guests" if only companions, else None."""
    if has_cue("whole_party", heading):
        return "quantity"
    if has_cue("companions", heading):
        return "guests"
    if not has_cue("how_many", heading):
        return None
    if Topic.CHILDREN in topics and Topic.ADULTS not in topics:
        return "guests"
    about_people = (Topic.PEOPLE, Topic.ADULTS, Topic.GUESTS, Topic.ATTENDING)
    return "quantity" if any(topic in topics for topic in about_people) else None
