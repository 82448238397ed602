"""Loads translated texts from the two gettext catalogues, one for attendees and one for organizers.

A text's key is a path, whose first segment is called its "part": `console/audit/title` is read as
`texts(language, "console")["audit"]["title"]`. Sibling keys that end in 0, 1, 2 and so on become a list.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from functools import cache
from pathlib import Path
from typing import Any, Final

from veltrix.domain.languages import best_tag
from veltrix.formats.texts.catalogues import Entry, entries, is_usable, plural_formula
from veltrix.formats.texts.plurals import PluralText, babel_locale, form_indexes

_FOLDER: Final = Path(__file__).parent
CATALOGUES: Final = ("attendees", "organizers")
DEFAULT: Final = "en"
STANDARD_LANGUAGES: Final = ("en", "de", "fr")
"""The fully translated languages, which organizers offer unless they choose others."""
_UNBREAKABLE_SPACES: Final = re.compile(" (?:(?=[:;!?»%€])|(?<=« ))")
_PLACEHOLDER: Final = re.compile(r"{(\w+)}")


def _languages(catalogue: str) -> tuple[str, ...]:
    """List a catalogue's languages.

    Files with other names are ignored; `scripts/catalogues.py check` reports them.
    """
    names = {path.stem for path in (_FOLDER / catalogue).glob("*.po")} - {DEFAULT}
    if not names.issubset(STANDARD_LANGUAGES):
        from babel.localedata import locale_identifiers  # loading it would delay every start

        names.intersection_update(locale_identifiers())
    return DEFAULT, *sorted(name.replace("_", "-") for name in names)


LANGUAGES: Final = _languages("attendees")
"""All available languages; the first is the fallback."""
CONSOLE_LANGUAGES: Final = tuple(language for language in _languages("organizers") if language in LANGUAGES)


@cache
def language_names() -> Mapping[str, str]:
    """Each language's own name for itself."""
    names = {language: str(babel_locale(language).display_name) for language in LANGUAGES}
    return {language: name[0].title() + name[1:] for language, name in names.items()}


@cache
def is_model_translated(language: str) -> bool:
    """Whether a language model wrote the attendees' texts, and nobody has reviewed them."""
    header = _read("attendees", f"{language.replace('-', '_')}.po").partition("\nmsgctxt")[0]
    return "X-Review: model-translated" in header


@cache
def direction(language: str) -> str:
    """Return the language's text direction: `ltr` or `rtl`."""
    return babel_locale(language).text_direction


def with_no_break_spaces(text: str) -> str:
    """Replace the spaces that French puts next to some punctuation marks with no-break spaces."""
    return _UNBREAKABLE_SPACES.sub("\u00a0", text)


def as_message_template(text: str, **values: str) -> str:
    """Convert a text to the template syntax of organizers' messages.

    Placeholders are filled from `values`, or else become `{{ name }}` variables.
    """
    return _PLACEHOLDER.sub(lambda match: values.get(match[1], "{{ " + match[1] + " }}"), text)


@cache
def texts(language: str, part: str) -> Mapping[str, Any]:
    """The texts of a part. English replaces each translation that is missing, outdated or not usable."""
    if language not in LANGUAGES:  # such as a tag with a region, "de-CH"
        return texts(best_tag((language,), LANGUAGES) or DEFAULT, part)
    translations = dict(_translations(language, part))
    tree: dict[str, Any] = {}
    for catalogue in CATALOGUES:
        for key, source, _ in _sources(catalogue, part):
            _, *groups, name = key.split("/")
            branch = tree
            for group in groups:
                branch = branch.setdefault(group, {})
            branch[name] = translations.get((key, *source)) or _english(source)
    return {name: _with_lists(branch) for name, branch in tree.items()}


def _translations(language: str, part: str) -> Iterator[tuple[tuple[str, ...], str | PluralText]]:
    """The usable translations of a part, by key and English text. Either catalogue may supply one, so that a
    translator's files keep working when a release moves a text to the other catalogue."""
    for catalogue in CATALOGUES:
        content = _read(catalogue, f"{language.replace('-', '_')}.po")
        formula = plural_formula(content)
        for key, source, forms in filter(is_usable, entries(content, part)):
            if len(source) == 1:
                yield (key, *source), with_no_break_spaces(forms[0])
            elif indexes := form_indexes(language, formula, len(forms)):
                plurals = {name: with_no_break_spaces(forms[index]) for name, index in indexes.items()}
                yield (key, *source), PluralText(language, plurals)


def _english(source: Sequence[str]) -> str | PluralText:
    singular, *plural = map(with_no_break_spaces, source)
    return PluralText(DEFAULT, {"one": singular, "other": plural[0]}) if plural else singular


@cache
def _sources(catalogue: str, part: str) -> tuple[Entry, ...]:
    return tuple(entries(_read(catalogue, "source.pot"), part))


def _read(catalogue: str, name: str) -> str:
    path = _FOLDER / catalogue / name
    return path.read_text("utf-8", "replace") if path.is_file() else ""


def _with_lists(branch: Any) -> Any:
    """Recursively convert dictionaries with the keys "0", "1", … to lists."""
    if type(branch) is not dict:
        return branch
    children = {name: _with_lists(child) for name, child in branch.items()}
    return list(children.values()) if "0" in children else children
