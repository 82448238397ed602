"""Helpers for showing a console form again after the API has refused it.

Whatever the form's handler does, the page must keep what the member typed, and show each error at its field.
"""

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
"""The statuses after which the form is shown again for correction.

Other statuses mean that the page is gone or forbidden, or they have an error page that resends the form.
"""


class RefusedForm(NamedTuple):
    problem: Problem
    fields: dict[str, str]


def is_fixable(problem: Problem) -> bool:
    return problem.status in _FIXABLE_STATUSES


def typed_fields(submitted: Mapping[str, str]) -> dict[str, str]:
    """Return the fields that the member filled in, without the form's hidden control fields."""
    return {name: text for name, text in submitted.items() if name not in _CONTROL_FIELDS}


def is_merged(submitted: Mapping[str, str]) -> bool:
    """Whether the form's values are merged with colleagues' changes (see `form_merging.py`).

    Such a form must not be refilled with the submitted values, which would undo those changes.
    """
    return any(name.startswith(SEEN) for name in submitted)


def hides_faults(page: HttpResponse, messages: Collection[str]) -> bool:
    """Whether a page neither marks a field nor shows any of these messages."""
    error_markers = ('aria-invalid="true"', 'class="error"', *map(escape, messages))
    return bool(messages) and not any(marker.encode() in page.body for marker in error_markers)


def field_of(fault: FieldFault, typed: Mapping[str, str]) -> str:
    """Return the form field that most likely caused the fault, or an empty string.

    Fields are matched by the words that their names share with the fault's JSON pointer. A pointer such as
    `/answers` does not say which answer is meant, so a text that is too long is found by its length.
    """
    pointer_words = _words(fault.field)
    if fault.code == "too_long":
        names = [name for name, text in typed.items() if len(text) > int(fault.params["most"])]
    else:
        names = [name for name in typed if _words(name) <= pointer_words]
    return max(names, key=lambda name: (len(_words(name) & pointer_words), len(typed[name])), default="")


def _words(name: str) -> set[str]:
    return {word.removesuffix("s") for word in re.split("[/.:]", name)}
