"""Two people edit the same thing: merges a form into what is stored now, so that the changes of both stay.

A form tells what its fields were when the page was opened, as a mark of each. So the server knows what this
person changed, and what others changed since. Fields of rows begin with a letter and a number, such as
`q2.label`; `q2.key` says which row it is, because rows move when others add or remove some.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from hashlib import blake2b
from typing import Any, Final

SEEN: Final = "seen"
VERSION: Final = "version"
_ROW: Final = re.compile(r"([a-z]+)(\d+)\.(.+)")
_MARK_BYTES: Final = 5


@dataclass(slots=True)
class Merged:
    """The fields with the changes of both. `theirs` has what others wrote in fields that both changed, and
    `removed` the rows that this person changed and others removed, by their keys."""

    fields: dict[str, str]
    theirs: dict[str, str] = field(default_factory=dict)
    removed: set[str] = field(default_factory=set)

    @property
    def clear(self) -> bool:
        """Whether nobody needs to decide anything."""
        return not self.theirs and not self.removed


def marks_of(fields: Mapping[str, str], version: object = "") -> str:
    """What a form tells about its fields as they are now, in this version of what it edits."""
    marks = (f"{name}={_mark(text)}" for name, text in fields.items() if text)
    return " ".join((f"{VERSION}={version}", *marks))


def merged(sent: Mapping[str, str], present: Mapping[str, str]) -> Merged:
    """Merge a form that was sent into the present fields."""
    known = dict(each.rpartition("=")[::2] for each in sent.get(SEEN, "").split())
    told = VERSION in known and known[VERSION] == sent.get(
        VERSION, ""
    )  # else anything may have changed; without a version the sender does not care
    rows = _rows(present)
    made = Merged(dict(present))
    for name, text in sent.items():
        if name in (SEEN, VERSION):
            continue
        place, row = _placed(name, sent, rows)
        if place is None:
            if told and _mark(text) != known.get(name, _mark("")):
                made.removed.add(row)
            continue
        theirs = present.get(place, "")
        changed = not told or _mark(text) != known.get(name, _mark(""))
        if _plain(text) == _plain(theirs):
            made.fields[place] = text
        elif changed:
            made.fields[place] = text
            if _mark(theirs) != known.get(name, _mark("")) if told else VERSION in sent and place in present:
                made.theirs[place] = theirs
    return made


def with_unticked(sent: Mapping[str, str]) -> dict[str, str]:
    """A form with the checkboxes that somebody emptied: browsers do not send those."""
    known = (each.partition("=")[0] for each in sent.get(SEEN, "").split())
    return dict.fromkeys(known, "") | dict(sent)


def _rows(present: Mapping[str, str]) -> dict[str, dict[str, int]]:
    """The number of each row by its key, for each kind of rows."""
    found: dict[str, dict[str, int]] = {}
    for name, text in present.items():
        if (match := _ROW.fullmatch(name)) and match[3] == "key":
            found.setdefault(match[1], {})[text] = int(match[2])
    return found


def _placed(
    name: str, sent: Mapping[str, str], rows: Mapping[str, Mapping[str, int]]
) -> tuple[str | None, str]:
    """The present name of a field, None if its row was removed; and the key of its row."""
    match = _ROW.fullmatch(name)
    if match is None or match[1] not in rows:
        return name, ""
    kind, number, rest = match.groups()
    key = sent.get(f"{kind}{number}.key", "")
    if not key:  # a new row, after those that are there
        known = sum(f"{kind}{row}.key" in sent for row in range(int(number)))
        return f"{kind}{len(rows[kind]) + int(number) - known}.{rest}", ""
    return (f"{kind}{rows[kind][key]}.{rest}", key) if key in rows[kind] else (None, key)


def _plain(text: str) -> str:
    return text.replace("\r\n", "\n").strip()


def _mark(text: str) -> str:
    return blake2b(_plain(text).encode(), digest_size=_MARK_BYTES).hexdigest()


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
