"""A number chooses the form of a text by the rule of its language, also of one that Veltrix does not have."""

import pytest

import veltrix.texts
from veltrix.texts import texts
from veltrix.web.problems import FieldFault, translate_faults

POLISH = """
tickets = { 0 = "brak biletów", one = "{count} bilet", few = "{count} bilety", many = "{count} biletów", other = "{count} biletu" }

[card.summary]
by = "visits"
few = { by = "days", one = "{visits} wejścia, {days} dzień", other = "{visits} wejścia, {days} dni" }
other = "{visits} wejść, {days} dni"
"""  # noqa: E501 - an inline table has one line


@pytest.fixture
def polish(tmp_path, monkeypatch):
    """Polish texts, from a folder like that of any language."""
    (tmp_path / "pl").mkdir()
    (tmp_path / "pl" / "pages.toml").write_text(POLISH, "utf-8")
    monkeypatch.setattr(veltrix.texts, "_FOLDER", tmp_path)
    return texts.__wrapped__("pl", "pages")


def test_polish_needs_no_code(polish):
    """An exact number goes before its category, and a number may have separators."""
    written = [polish["tickets"].format(count=count) for count in (0, 1, 2, 5, 12, 22, "1 002")]
    assert written == [
        *("brak biletów", "1 bilet", "2 bilety", "5 biletów"),
        *("12 biletów", "22 bilety", "1 002 bilety"),
    ]


def test_any_placeholder_can_choose_the_form(polish):
    """Also two of them in one text."""
    summary = polish["card"]["summary"]
    assert summary.format(visits=3, days=1) == "3 wejścia, 1 dzień"
    assert summary.format(visits=3, days=30) == "3 wejścia, 30 dni"
    assert summary.format(visits=10, days=30) == "10 wejść, 30 dni"


@pytest.mark.parametrize("typed", ["", "many", "9" * 5_000], ids=["empty", "word", "huge"])
def test_what_is_no_number_gets_the_other_form(polish, typed):
    """A form with mistakes is shown again with what was typed."""
    assert polish["tickets"].format(count=typed) == f"{typed} biletu"


def test_zero_is_singular_in_french_only():
    """And French has a category for millions, which texts may leave out."""
    english, french = (texts(language, "console")["messages"]["people"] for language in ("en", "fr"))
    assert [english.format(count=count) for count in (0, 1, 2)] == ["0 people", "1 person", "2 people"]
    assert [french.format(count=count) for count in (0, 1, 2)] == ["0 personne", "1 personne", "2 personnes"]
    assert french.format(count=1_000_000) == "1000000 personnes"


def test_faults_have_plural_forms():
    """They are in lists, and are filled in from a mapping."""
    explained = translate_faults(
        [FieldFault("/name", "too_short", {"least": least}) for least in (1, 8)], "en"
    )
    assert [fault.remedy for fault in explained] == ["use at least 1 character", "use at least 8 characters"]
