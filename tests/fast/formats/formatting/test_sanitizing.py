"""Tests that sanitizing user input removes stray invisible characters and keeps meaningful ones.

They also cover the tolerant matching of access codes that buyers type, and `is_clean_json`, a quick check
that lets most request bodies skip sanitizing.
"""

from __future__ import annotations

import re

import msgspec
import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from veltrix.formats.formatting.sanitizing import (
    code_spellings,
    code_variants,
    composed,
    fold_case,
    has_encoding_error,
    has_visible_text,
    is_clean_json,
    sanitize_line,
    sanitize_multiline,
)

INVISIBLE = (
    "\0\x01\x1f\x7f\x96\u00ad\u034f\u061c\u1160\u17b4\u180b\u180e\u200b\u200c\u200d\u200e\u200f\u202a\u202b\u202c"
    "\u202d\u202e\u2060\u2066\u2067\u2068\u2069\u3164\ufe0e\ufe0f\ufeff\ufffc\U000e0062\U000e0067\U000e007f\U000e0100"
)
SPACES = " \t\n\r\x0b\x85\u00a0\u2028\u2029\u3000"
VISIBLE = "a1é-éאָبنकกᠠ漢가\u1100\u1161👩🏽🏴❤☠\U00010d50\U0001fae9"
TEXTS = st.text(st.sampled_from(INVISIBLE + SPACES + VISIBLE), max_size=14)
LINE_ENDS = re.compile("[\n\r\x0b\x0c\x85\u2028\u2029]")
BREAKS = re.compile("[\t\n\r\x0b\x0c\x85\u2028\u2029]")


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("\ufeffAda\u200b Love\u00adlace\u2060", "Ada Lovelace"),
        ("\u202a+49 170 1234567\u202c", "+49 170 1234567"),
        ("\u200eAda\u200f", "Ada"),
        ("Ada\tLovelace", "Ada Lovelace"),
        ("Ada\r\nLovelace\r\n", "Ada Lovelace"),
        ("Ada\x0bLovelace", "Ada Lovelace"),
        ("Ada \u2028 Lovelace", "Ada Lovelace"),
        ("Ada\x07", "Ada"),
        ("\u202egnp.exe", "gnp.exe"),
        ("A\ufe0fd\u200da", "Ada"),
        ("Ada\ufffc\U000e0041", "Ada"),
        ("Auf\u200clage", "Auflage"),
        (" \u200b \u3164", ""),
    ],
)
def test_stray_invisible_characters_are_removed_and_line_breaks_become_spaces(text, expected):
    assert sanitize_line(text) == expected


@pytest.mark.parametrize(
    "text",
    [
        "👩\u200d👩\u200d👧\u200d👦 Família",
        "❤\ufe0f\u200d🔥",
        "🏴\u200d☠\ufe0f",
        "👩🏽\u200d🚀",
        "5\ufe0f\u20e3",
        "🏴\U000e0067\U000e0062\U000e0073\U000e0063\U000e0074\U000e007f",
        "نمی\u200cخواهم",
        "ه\u200d",
        "क्\u200dष",
        "ක්\u200dය",
        "ര്\u200d",
        "葛\U000e0100城",
        "ᠬᠠᠷ\u180eᠠ",
        "ភាសា\u200bខ្មែរ",
        "עדה\u200f!",
        "\u2067עדה\u2069 Smith",
        "\u202bשלום\u202c",
        "אפי C++\u200e נולד",
        "Zoë O’Neill-García",
        "Nguyễn Thị Ánh",
        "Bonjour\u00a0!",
        "Ada  Lovelace",
    ],
)
def test_meaningful_joiners_variation_selectors_and_direction_marks_are_kept(text):
    assert sanitize_line(text) == sanitize_multiline(text) == text


@given(TEXTS, st.booleans())
@example("1\u00ad\ufe0e1", True)
def test_sanitizing_is_idempotent(text, hyphens):
    for clean in (sanitize_line, sanitize_multiline):
        once = clean(text, hyphens=hyphens)
        assert clean(once, hyphens=hyphens) == once
        assert clean(once) == clean(text)
    assert not BREAKS.search(sanitize_line(text))


@given(TEXTS)
@example("\x01")
def test_sanitizing_keeps_visible_characters_in_order_and_adds_none(text):
    for cleaned, before in (
        (sanitize_line(text), BREAKS.sub(" ", text)),
        (sanitize_multiline(text), LINE_ENDS.sub("\n", text)),
    ):
        assert [char for char in cleaned if char in VISIBLE] == [char for char in text if char in VISIBLE]
        rest = iter(before)
        assert all(char in rest for char in cleaned)
    assert has_visible_text(text) == any(char in VISIBLE for char in text)


@given(st.text(max_size=40))
def test_sanitizing_never_raises_or_splits_words(text):
    assert len(sanitize_line(text).split()) <= len(text.split())
    assert sanitize_line(sanitize_line(text)) == sanitize_line(text)
    composed(text)
    assert fold_case(fold_case(text)) == fold_case(text)
    assert code_spellings(text)


def test_line_endings_are_normalized_and_indentation_is_kept():
    assert sanitize_multiline("a\r\nb\rc\x0bd\u2028e\n\n\tf ") == "a\nb\nc\nd\ne\n\n\tf "


def test_soft_hyphens_are_kept_on_request_but_only_inside_words():
    assert sanitize_line("\u00adDampf\u00adschiff\u00ad \u00ad!", hyphens=True) == "Dampf\u00adschiff !"


@pytest.mark.parametrize(
    "text", ["", " \n", "\u200b", "\u200d\ufe0f", "\u2800", "\u00ad\u3164", "\u2067\u2069"]
)
def test_text_of_only_invisible_characters_is_blank(text):
    assert not has_visible_text(text)


def test_nul_and_lone_surrogates_are_encoding_errors():
    assert [has_encoding_error(text) for text in ("a\0", "\ud83d", "😀", "\x01")] == [
        True,
        True,
        False,
        False,
    ]


@pytest.mark.parametrize(
    "copied",
    [
        "summer-2031", " SUMMER-2031\u200b", "Summer\u20112031", "SUMMER–2031", "summer - 2031",
        "SUM\u00adMER-\n2031", "\u202aSummer-2031\u202c", "summer\u22122031",
    ],
)  # fmt: skip
def test_code_matches_regardless_of_case_dash_style_and_spaces(copied):
    assert code_spellings("SUMMER-2031")[0] in code_spellings(copied)


def test_folding_does_not_depend_on_the_unicode_tables():
    """Unicode 16 letters have a lower case only from Python 3.14 on, so they must not be folded."""
    assert fold_case("\U00010d50") == "\U00010d50"
    assert [fold_case(text) for text in ("STRASSE", "Straße", "E\u0301T\u00c9")] == [
        "strasse",
        "strasse",
        "été",
    ]


@given(st.lists(TEXTS, max_size=3))
def test_json_that_passes_the_quick_check_needs_no_sanitizing(texts):
    if is_clean_json(msgspec.json.encode(texts)):
        assert [sanitize_line(text) for text in texts] == texts


@pytest.mark.parametrize("text", ["Ada Lovelace", "Zoë Śliwińska", "Ада Иванова", "山田 太郎", "김 민준"])
def test_ordinary_names_pass_the_quick_check(text):
    assert is_clean_json(msgspec.json.encode({"name": text, "seats": [{"category": "regular"}]}))


@pytest.mark.parametrize(
    ("code", "typed"),
    [("münchen", "MUENCHEN"), ("muenchen", "München"), ("mom's", "Mom’s"), ("mom’s", "MOM'S")],
)
def test_code_matches_with_transliterated_umlauts_or_curly_quotes(code, typed):
    (usual, *_) = code_spellings(typed)
    assert code in {usual, *code_variants(usual)}
