"""What people read, one folder for each language. All have the same names and placeholders.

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
_LOOSE: Final = re.compile(" (?=[:;!?»%€])|(?<=«) ")
_FOUND: Final = {each.name for each in _FOLDER.iterdir() if each.is_dir() and not each.name.startswith("_")}
LANGUAGES: Final = (DEFAULT, *sorted(_FOUND - {DEFAULT}))
"""The languages of all texts; the first is for readers of other languages."""


@cache
def language_names() -> Mapping[str, str]:
    """Each language's own name for itself."""
    return {language: texts(language, "formats")["name"] for language in LANGUAGES}


def with_no_break_spaces(text: str) -> str:
    """French has spaces before some signs, where no line may break."""
    return _LOOSE.sub("\u00a0", text)


@cache
def texts(language: str, part: str) -> Mapping[str, Any]:
    """The texts of a part in a language."""
    folder = _FOLDER / language
    file = folder / f"{part}.toml"
    found = [file] if file.is_file() else (folder / part).iterdir()
    together: dict[str, Any] = {}
    for each in found:
        together |= tomllib.loads(with_no_break_spaces(each.read_text("utf-8")))
    return {name: _with_plurals(value, language) for name, value in together.items()}


def _with_plurals(value: Any, language: str) -> Any:
    """A TOML value in which each table of plural forms is a `PluralText`."""
    if isinstance(value, list):
        return [_with_plurals(item, language) for item in value]
    if isinstance(value, dict):
        table = {name: _with_plurals(item, language) for name, item in value.items()}
        return PluralText(language, table) if has_plural_forms(table) else table
    return value
