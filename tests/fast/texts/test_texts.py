"""All languages have the same texts."""

import re
import tomllib
from collections import defaultdict
from importlib.resources import files

import pytest
from jinja2 import Environment, meta, nodes

from veltrix.texts import LANGUAGES
from veltrix.texts.plurals import has_plural_forms, plural_rule

FOLDER = files("veltrix.texts")


def named(value, name):
    """The texts in a value read from TOML, by their full names."""
    if isinstance(value, str) or (isinstance(value, dict) and has_plural_forms(value)):
        return {name: value}
    parts = value.items() if isinstance(value, dict) else enumerate(value)
    return {inner: text for key, each in parts for inner, text in named(each, f"{name}.{key}").items()}


def texts_of(language):
    """All texts of a language, by file and name."""
    root = FOLDER / language
    found = {}
    for path in root.rglob("*.toml"):
        found |= named(tomllib.loads(path.read_text("utf-8")), str(path.relative_to(root)))
    return found


def wordings(text):
    """A text itself, or all its plural forms."""
    if isinstance(text, str):
        return [text]
    return [wording for key, form in text.items() if key != "by" for wording in wordings(form)]


def placeholders(text):
    """The names in braces."""
    return set(re.findall(r"{(\w*)", " ".join(wordings(text))))


def plural_faults(forms, language):
    """What is wrong with the plural forms of a text."""
    if isinstance(forms, str):
        return []
    counted, numbers = forms.get("by", "count"), defaultdict(set)
    for number in range(200):
        if str(number) not in forms:
            numbers[plural_rule(language)(number)].add(number)
    faults = [
        f"lacks {category}" for category in numbers if category not in forms and numbers[category] != {0}
    ]
    expected = placeholders(forms["other"])
    if "by" in forms and counted not in expected:
        faults.append(f"has no {{{counted}}}")
    for key, form in forms.items():
        if key == "by":
            continue
        if not (key.isdecimal() or key == "other" or key in numbers):
            faults.append(f"never uses {key}")
        # Only a form for a single number can spell it out, or leave it out.
        optional = {counted} if len(numbers.get(key, ())) <= 1 else set()
        if not expected - optional <= placeholders(form) <= expected:
            faults.append(f"has other placeholders in {key}")
        faults += plural_faults(form, language)
    return faults


def mails_of(language):
    """What each mail template of a language defines and uses."""
    found = {}
    for path in (FOLDER / language / "mails").iterdir():
        tree = Environment(autoescape=True).parse(path.read_text("utf-8"))
        defined = {each.name for each in tree.find_all((nodes.Block, nodes.Macro))}
        defined |= {each.name for each in tree.find_all(nodes.Name) if each.ctx == "store"}
        found[path.name] = defined, meta.find_undeclared_variables(tree) - {"plural"}
    return found


@pytest.mark.parametrize("language", LANGUAGES[1:])
def test_languages_have_the_same_names_and_placeholders(language):
    """A missing text or another placeholder would break a page in one language only."""
    english, other = texts_of(LANGUAGES[0]), texts_of(language)
    assert set(english) == set(other)
    same = [name for name in english if not name.startswith("formats.toml")]
    assert [name for name in same if placeholders(english[name]) != placeholders(other[name])] == []


@pytest.mark.parametrize("language", LANGUAGES[1:])
def test_languages_have_the_same_mails(language):
    """Each language has the text of every mail, with the same blocks, words and values."""
    assert mails_of(language) == mails_of(LANGUAGES[0])


@pytest.mark.parametrize("language", LANGUAGES)
def test_texts_have_the_plural_forms_of_their_language(language):
    """In TOML files and in mail templates. A missing form would silently be replaced by `other`."""
    all_texts = texts_of(language)
    for path in (FOLDER / language / "mails").iterdir():
        calls = Environment(autoescape=True).parse(path.read_text("utf-8")).find_all(nodes.Call)
        for index, call in enumerate(calls):
            if getattr(call.node, "name", "") == "plural":
                forms = {keyword.key: keyword.value.as_const() for keyword in call.kwargs}
                exact = call.dyn_kwargs.as_const() if call.dyn_kwargs else {}
                all_texts[f"{path.name}:{call.lineno}:{index}"] = forms | exact
    faults = {name: plural_faults(text, language) for name, text in all_texts.items()}
    assert {name: faults[name] for name in faults if faults[name]} == {}


@pytest.mark.parametrize(
    ("language", "forms", "faults"),
    [
        ("pl", {"one": "bilet", "other": "{count} biletu"}, ["lacks many", "lacks few"]),
        ("fr", {"one": "un billet", "other": "{count} billets"}, ["has other placeholders in one"]),
        ("en", {"one": "a {thing}", "other": "{count} tickets"}, ["has other placeholders in one"]),
        ("en", {"one": "a day", "few": "{count} days", "other": "{count} days"}, ["never uses few"]),
        ("en", {"by": "day", "one": "{days} day", "other": "{days} days"}, ["has no {day}"]),
    ],
)
def test_wrong_plural_forms_are_found(language, forms, faults):
    """So the test above can fail."""
    assert plural_faults(forms, language) == faults


def test_people_have_tickets_and_no_seats():
    """A seat is numbered, and nobody should look for theirs. So pages, mails and problems say ticket."""
    found = {
        name: " ".join(wordings(text))
        for name, text in texts_of("en").items()
        if name.startswith(("pages.", "problems."))
    }
    found |= {path.name: path.read_text("utf-8") for path in (FOLDER / "en" / "mails").iterdir()}
    forms = {name: " ".join(re.findall(r"plural\((.*?)\) }}", text)) for name, text in found.items()}
    said = {name: re.sub(r"{[^}]*}|{%.*?%}", "", f"{text} {forms[name]}") for name, text in found.items()}
    assert [name for name, text in said.items() if re.search(r"\bseats?\b", text, re.IGNORECASE)] == []
