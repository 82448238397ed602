"""Error messages for conflicting edits of a form, as detected by `veltrix.foundation.web.form_merging`."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from veltrix.domain.outcomes import Refusal
from veltrix.foundation.web.form_merging import MergeResult, merge_form
from veltrix.foundation.web.problems import Problem
from veltrix.pages.console.common.pages import Fields, Visitor

VERSION_CONFLICT_CODES: Final = ("precondition_failed", Refusal.VERSION_CONFLICT.value)
"""Problem codes for a change based on an outdated version."""
EDIT_CONFLICT_PROBLEM: Final = Problem(VERSION_CONFLICT_CODES[0])
"""The problem shown for conflicting edits; `layout.html` has a dedicated message for it."""


class EditConflict(Problem):
    """Two people changed the same field. `merge` holds both versions."""

    def __init__(self, merge: MergeResult) -> None:
        super().__init__(VERSION_CONFLICT_CODES[0])
        self.merge = merge


def merge_edits(submitted: Mapping[str, str], current: Mapping[str, str]) -> Fields:
    """Merge the submitted fields with concurrent changes. Raises `EditConflict`."""
    merge = merge_form(submitted, current)
    if not merge.is_conflict_free:
        raise EditConflict(merge)
    return merge.fields


def form_error_messages(visitor: Visitor, problem: Problem | None) -> dict[str, str]:
    """Return error messages by JSON pointer or, for an edit conflict, by field name."""
    if isinstance(problem, EditConflict):
        return conflict_messages(visitor, problem.merge)
    return visitor.faults(problem)


def conflict_messages(visitor: Visitor, merge: MergeResult) -> dict[str, str]:
    """Return a message for each conflicting field, quoting the other person's value."""
    words = visitor.text["merging"]
    faults = {
        name: words["theirs"].format(text=text or words["nothing"]) for name, text in merge.conflicts.items()
    }
    return faults | ({"removed": words["removed"]} if merge.removed_rows else {})
