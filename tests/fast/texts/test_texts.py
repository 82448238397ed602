"""All languages have the same texts."""

import re
import tomllib
from importlib.resources import files

import pytest
from jinja2 import Environment, meta, nodes

from veltrix.texts import LANGUAGES

FOLDER = files("veltrix.texts")


def named(value, name):
    """The texts in a value read from TOML, by their full names."""
    if isinstance(value, str):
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


def placeholders(text):
    """The names in braces."""
    return set(re.findall(r"{(\w*)", text))


def mails_of(language):
    """What each mail template of a language defines and uses."""
    found = {}
    for path in (FOLDER / language / "mails").iterdir():
        tree = Environment(autoescape=True).parse(path.read_text("utf-8"))
        defined = {each.name for each in tree.find_all((nodes.Block, nodes.Macro))}
        defined |= {each.name for each in tree.find_all(nodes.Name) if each.ctx == "store"}
        found[path.name] = defined, meta.find_undeclared_variables(tree)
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


def test_people_have_tickets_and_no_seats():
    """A seat is numbered, and nobody should look for theirs. So pages, mails and problems say ticket."""
    found = {name: text for name, text in texts_of("en").items() if name.startswith(("pages.", "problems."))}
    found |= {path.name: path.read_text("utf-8") for path in (FOLDER / "en" / "mails").iterdir()}
    said = {name: re.sub(r"{[^}]*}|{%.*?%}", "", text) for name, text in found.items()}
    assert [name for name, text in said.items() if re.search(r"\bseats?\b", text, re.IGNORECASE)] == []
