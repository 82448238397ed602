"""What every refused form does, whatever its handler passes on: it keeps the input and names the field."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from typing import Final, NamedTuple

from markupsafe import escape

from veltrix.foundation.web.form_merging import SEEN, VERSION
from veltrix.foundation.web.problems import FieldFault, Problem
from veltrix.foundation.web.requests import HttpResponse

_CONTROL_FIELDS: Final = ("csrf", "key", "lang", SEEN, VERSION)
_FIXABLE_STATUSES: Final = (400, 409, 412, 422, 429)
"""Other statuses mean that the page is gone or forbidden, or have a page that sends the form again."""


class RefusedForm(NamedTuple):
    problem: Problem
    fields: dict[str, str]


def is_fixable(problem: Problem) -> bool:
    return problem.status in _FIXABLE_STATUSES


def typed_fields(submitted: Mapping[str, str]) -> dict[str, str]:
    return {name: text for name, text in submitted.items() if name not in _CONTROL_FIELDS}


def is_merged(submitted: Mapping[str, str]) -> bool:
    """Whether the form is merged with colleagues' changes, which the submitted values would undo."""
    return any(name.startswith(SEEN) for name in submitted)


def hides_faults(page: HttpResponse, messages: Collection[str]) -> bool:
    """Whether a page neither marks a field nor shows any of these messages."""
    signs = ('aria-invalid="true"', 'class="error"', *map(escape, messages))
    return bool(messages) and not any(sign.encode() in page.body for sign in signs)


def field_of(fault: FieldFault, typed: Mapping[str, str]) -> str:
    """Return the field whose name is most like the fault's JSON pointer, or an empty string.

    A pointer lacks the keys of a mapping, as in `/answers`, so an overlong text is found by its length.
    """
    pointer = _words(fault.field)
    if fault.code == "too_long":
        names = [name for name, text in typed.items() if len(text) > int(fault.params["most"])]
    else:
        names = [name for name in typed if _words(name) <= pointer]
    return max(names, key=lambda name: (len(_words(name) & pointer), len(typed[name])), default="")


def _words(name: str) -> set[str]:
    return {word.removesuffix("s") for word in re.split("[/.:]", name)}
