"""Translated texts, one folder for each language. All languages have the same keys and placeholders.

A part is a file, such as `pages`, or a folder whose files belong together, such as `console`.
Any text with a number can be a table of plural forms, in one language or in all: see `plurals`.
"""

from __future__ import annotations

import re
import tomllib
from collections.abc import Mapping
from functools import cache
from importlib.resources import files
from typing import Any, Final

from veltrix.texts.plurals import PluralText, has_plural_forms

_FOLDER: Final = files("veltrix.texts")
DEFAULT: Final = "en"
_UNBREAKABLE_SPACES: Final = re.compile(" (?=[:;!?»%€])|(?<=«) ")
_LANGUAGE_FOLDERS: Final = {
    path.name for path in _FOLDER.iterdir() if path.is_dir() and not path.name.startswith("_")
}
LANGUAGES: Final = (DEFAULT, *sorted(_LANGUAGE_FOLDERS - {DEFAULT}))
"""All available languages; the first is the fallback."""


@cache
def language_names() -> Mapping[str, str]:
    """Each language's own name for itself."""
    return {language: texts(language, "formats")["name"] for language in LANGUAGES}


def with_no_break_spaces(text: str) -> str:
    """Replace the spaces that French puts next to some punctuation marks with no-break spaces."""
    return _UNBREAKABLE_SPACES.sub("\u00a0", text)


@cache
def texts(language: str, part: str) -> Mapping[str, Any]:
    folder = _FOLDER / language
    file = folder / f"{part}.toml"
    paths = [file] if file.is_file() else (folder / part).iterdir()
    merged: dict[str, Any] = {}
    for path in paths:
        merged |= tomllib.loads(with_no_break_spaces(path.read_text("utf-8")))
    return {name: _with_plurals(value, language) for name, value in merged.items()}


def _with_plurals(value: Any, language: str) -> Any:
    """A TOML value in which each table of plural forms is a `PluralText`."""
    if isinstance(value, list):
        return [_with_plurals(item, language) for item in value]
    if isinstance(value, dict):
        table = {name: _with_plurals(item, language) for name, item in value.items()}
        return PluralText(language, table) if has_plural_forms(table) else table
    return value
