"""Three-way merge of a submitted HTML form into the stored values, so that concurrent edits both survive.

The form's `seen` field has a short hash of each field as it was when the page was loaded. From it the server
knows what this user changed and what others changed since. Fields of repeated rows are named like `q2.label`;
`q2.key` identifies the row, because rows move when others add or remove some.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from hashlib import blake2b
from typing import Any, Final

SEEN: Final = "seen"
VERSION: Final = "version"
_ROW: Final = re.compile(r"(?P<prefix>[a-z]+)(?P<number>\d+)\.(?P<suffix>.+)")
_HASH_BYTES: Final = 5


@dataclass(slots=True)
class MergeResult:
    """The merged fields of a form.

    `conflicts` has the stored value of each field that both sides changed. `removed_rows` has the keys of
    rows that this user changed and others removed.
    """

    fields: dict[str, str]
    conflicts: dict[str, str] = field(default_factory=dict)
    removed_rows: set[str] = field(default_factory=set)

    @property
    def is_conflict_free(self) -> bool:
        return not self.conflicts and not self.removed_rows


def field_hashes(fields: Mapping[str, str], version: object = "") -> str:
    """The value of the form's `seen` field: the version of the edited object, and a hash of each non-empty
    field."""
    hashes = (f"{name}={_field_hash(text)}" for name, text in fields.items() if text)
    return " ".join((f"{VERSION}={version}", *hashes))


def merge_form(submitted: Mapping[str, str], current: Mapping[str, str]) -> MergeResult:
    """Merge the submitted fields into the currently stored ones. In a conflict `fields` has the submitted
    value."""
    seen_hashes = {}
    for pair in submitted.get(SEEN, "").split():  # such as "version=3 title=9f2c…"
        name, _, value = pair.rpartition("=")
        seen_hashes[name] = value
    # Without hashes for the submitted version, every field counts as changed by this user. If the form has no
    # version either, conflicts are not checked.
    hashes_valid = VERSION in seen_hashes and seen_hashes[VERSION] == submitted.get(VERSION, "")
    rows = _row_numbers(current)
    result = MergeResult(dict(current))
    for name, text in submitted.items():
        if name in (SEEN, VERSION):
            continue
        current_name, row_key = _current_field_name(name, submitted, rows)
        seen_hash = seen_hashes.get(name, _field_hash(""))
        if current_name is None:
            if hashes_valid and _field_hash(text) != seen_hash:
                result.removed_rows.add(row_key)
            continue
        current_text = current.get(current_name, "")
        changed_by_user = not hashes_valid or _field_hash(text) != seen_hash
        if _normalized(text) == _normalized(current_text):
            result.fields[current_name] = text
        elif changed_by_user:
            result.fields[current_name] = text
            if hashes_valid:
                changed_by_others = _field_hash(current_text) != seen_hash
            else:
                changed_by_others = VERSION in submitted and current_name in current
            if changed_by_others:
                result.conflicts[current_name] = current_text
    return result


def with_unchecked_boxes(submitted: Mapping[str, str]) -> dict[str, str]:
    """The submitted form with empty values for unchecked checkboxes, which browsers do not send."""
    seen_names = (pair.partition("=")[0] for pair in submitted.get(SEEN, "").split())
    return dict.fromkeys(seen_names, "") | dict(submitted)


def _row_numbers(current: Mapping[str, str]) -> dict[str, dict[str, int]]:
    """For each row prefix, the number of each row by its key."""
    numbers: dict[str, dict[str, int]] = {}
    for name, text in current.items():
        if (match := _ROW.fullmatch(name)) and match["suffix"] == "key":
            numbers.setdefault(match["prefix"], {})[text] = int(match["number"])
    return numbers


def _current_field_name(
    name: str, submitted: Mapping[str, str], rows: Mapping[str, Mapping[str, int]]
) -> tuple[str | None, str]:
    """The current name of a submitted field (None if its row was removed), and the key of its row."""
    match = _ROW.fullmatch(name)
    if match is None or match["prefix"] not in rows:
        return name, ""
    prefix, number, suffix = match.groups()
    key = submitted.get(f"{prefix}{number}.key", "")
    if not key:  # a new row goes after the existing ones
        existing_rows = sum(f"{prefix}{row}.key" in submitted for row in range(int(number)))
        earlier_new_rows = int(number) - existing_rows
        return f"{prefix}{len(rows[prefix]) + earlier_new_rows}.{suffix}", ""
    if key not in rows[prefix]:
        return None, key
    return f"{prefix}{rows[prefix][key]}.{suffix}", key


def _normalized(text: str) -> str:
    return text.replace("\r\n", "\n").strip()


def _field_hash(text: str) -> str:
    return blake2b(_normalized(text).encode(), digest_size=_HASH_BYTES).hexdigest()


def replacing_patch(target: Any, wanted: Any) -> Any:
    """Return the JSON Merge Patch that turns `target` into `wanted`."""
    if not (isinstance(target, dict) and isinstance(wanted, dict)):
        return wanted
    return {
        name: replacing_patch(target.get(name), wanted.get(name))
        for name in wanted | target
        if target.get(name) != wanted.get(name)
    }


def merge_patch(target: Any, patch: Any) -> Any:
    """Apply a JSON Merge Patch (RFC 7396)."""
    if not isinstance(patch, dict):
        return patch
    merged = dict(target) if isinstance(target, dict) else {}
    for name, value in patch.items():
        if value is None:
            merged.pop(name, None)
        else:
            merged[name] = merge_patch(merged.get(name), value)
    return merged
