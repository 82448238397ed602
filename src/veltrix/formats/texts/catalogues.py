"""A minimal parser for gettext PO files.

`source.pot` holds the English texts, and each entry's `msgctxt` is its key, such as `console/audit/title`.

Babel writes and checks the catalogues (`scripts/catalogues.py`), but its parser would slow down every start,
and compiled files could be outdated. This module therefore extracts only the entries with a given key prefix
(`part`), directly from the PO text.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

_STRINGS: Final = r'(?:\s*".*")+'
_AFTER_CONTEXT: Final = rf"\s+msgid({_STRINGS})(?:\s+msgid_plural({_STRINGS}))?((?:\s+msgstr\S*{_STRINGS})+)"
_FIELD: Final = re.compile(_STRINGS)
_STRING: Final = re.compile('"(.*)"')
_ESCAPE: Final = re.compile(r"\\(.)")
_ESCAPED: Final = {"n": "\n", "r": "\r", "t": "\t"}
_FUZZY: Final = re.compile(r"^#,.*\bfuzzy", re.MULTILINE)
_PLURAL_FORMULA: Final = re.compile(r"\bplural *=([^;\n]+)")
_SPECIAL: Final = re.compile(r"{[^{}]*}|[{}<\x00-\x09\x0b-\x1f\ue000-\uf8ff]")
"""Placeholders, and characters that have a meaning in templates, markup or mails."""


class Entry(NamedTuple):
    key: str
    source: Sequence[str]
    """The English text, or its singular and plural."""
    forms: Sequence[str]
    """The translation, or its plural forms."""


def entries(catalogue: str, part: str) -> Iterator[Entry]:
    """Yield the entries of the PO text `catalogue` whose keys begin with `part`, except fuzzy entries."""
    has_fuzzy = "fuzzy" in catalogue
    for match in re.finditer(rf'\nmsgctxt(?=[\s"]+{part}/)({_STRINGS}){_AFTER_CONTEXT}', catalogue):
        start, (key, singular, plural, forms) = match.start(), match.groups()
        # An entry's flags are between the previous entry's translation and its own key.
        if has_fuzzy and _FUZZY.search(catalogue, catalogue.rfind("\nmsgstr", 0, start), start):
            continue
        if plural is None:
            yield Entry(_unquoted(key), (_unquoted(singular),), (_unquoted(forms),))
        else:
            source = _unquoted(singular), _unquoted(plural)
            yield Entry(_unquoted(key), source, tuple(map(_unquoted, _FIELD.findall(forms))))


def plural_formula(catalogue: str) -> str:
    """The C expression in the header that gives the index of a number's form. Empty if there is none."""
    match = _PLURAL_FORMULA.search(_unquoted(catalogue[: catalogue.find("\nmsgctxt")]))
    return match[1] if match else ""


def is_usable(entry: Entry) -> bool:
    """Whether every form is translated, with the placeholders of the source and without markup. A plural
    form may add or omit `{count}`."""
    optional = {"{count}"} if len(entry.source) > 1 else set()
    expected = optional.union(_SPECIAL.findall(entry.source[-1]))
    are_forms_valid = all(
        form.strip(" \n") and optional.union(_SPECIAL.findall(form)) == expected for form in entry.forms
    )
    adds_line_break = "\n" not in entry.source[0] and "\n" in "".join(entry.forms)
    return are_forms_valid and not adds_line_break


def _unquoted(strings: str) -> str:
    text = "".join(_STRING.findall(strings))
    return _ESCAPE.sub(lambda match: _ESCAPED.get(match[1], match[1]), text) if "\\" in text else text
