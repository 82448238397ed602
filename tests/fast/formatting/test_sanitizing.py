"""Text that people send: what they cannot see and did not mean goes, what has a meaning stays."""

from __future__ import annotations

import re

import msgspec
import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from veltrix.formatting.sanitizing import (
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
SEEN = "a1é-éאָبنकกᠠ漢가\u1100\u1161👩🏽🏴❤☠\U00010d50\U0001fae9"
TEXTS = st.text(st.sampled_from(INVISIBLE + SPACES + SEEN), max_size=14)
LINE_ENDS = re.compile("[\n\r\x0b\x0c\x85\u2028\u2029]")
BREAKS = re.compile("[\t\n\r\x0b\x0c\x85\u2028\u2029]")


@pytest.mark.parametrize(
    ("sent", "kept"),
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
def test_what_came_along_with_a_copy_is_removed(sent, kept):
    """Nobody sees these and nobody meant them; none of them becomes a space, and line ends do."""
    assert sanitize_line(sent) == kept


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
def test_what_has_a_meaning_stays(text):
    """Joiners of emoji and scripts, variants of signs, marks beside right-to-left text: all stay."""
    assert sanitize_line(text) == sanitize_multiline(text) == text


@given(TEXTS, st.booleans())
@example("1\u00ad\ufe0e1", True)
def test_cleaning_once_is_enough(text, hyphens):
    """What is clean stays as it is, as one line and as several, and one line is one."""
    for clean in (sanitize_line, sanitize_multiline):
        once = clean(text, hyphens=hyphens)
        assert clean(once, hyphens=hyphens) == once
        assert clean(once) == clean(text)
    assert not BREAKS.search(sanitize_line(text))


@given(TEXTS)
@example("\x01")
def test_cleaning_takes_nothing_that_shows_and_adds_nothing(text):
    """What can be seen stays in its order, and what is left was there (but for the kind of space)."""
    for cleaned, before in (
        (sanitize_line(text), BREAKS.sub(" ", text)),
        (sanitize_multiline(text), LINE_ENDS.sub("\n", text)),
    ):
        assert [char for char in cleaned if char in SEEN] == [char for char in text if char in SEEN]
        rest = iter(before)
        assert all(char in rest for char in cleaned)
    assert has_visible_text(text) == any(char in SEEN for char in text)


@given(st.text(max_size=40))
def test_any_text_can_be_cleaned(text):
    """No text raises anything, and words are never parted: there are at most as many as before."""
    assert len(sanitize_line(text).split()) <= len(text.split())
    assert sanitize_line(sanitize_line(text)) == sanitize_line(text)
    composed(text)
    assert fold_case(fold_case(text)) == fold_case(text)
    assert code_spellings(text)


def test_lines_of_a_text_end_alike():
    """Whatever ends a line becomes a line feed; tabs and indents stay."""
    assert sanitize_multiline("a\r\nb\rc\x0bd\u2028e\n\n\tf ") == "a\nb\nc\nd\ne\n\n\tf "


def test_soft_hyphens_stay_where_they_are_wanted():
    """An organizer's word may be parted on narrow screens, and only inside of a word."""
    assert sanitize_line("\u00adDampf\u00adschiff\u00ad \u00ad!", hyphens=True) == "Dampf\u00adschiff !"


@pytest.mark.parametrize(
    "text", ["", " \n", "\u200b", "\u200d\ufe0f", "\u2800", "\u00ad\u3164", "\u2067\u2069"]
)
def test_what_shows_nothing(text):
    """Text of invisible characters alone is blank."""
    assert not has_visible_text(text)


def test_broken_text():
    """NUL and half of a surrogate pair are in no text; a whole pair is one character."""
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
def test_a_copied_code_is_recognized(copied):
    """Letter case, the hyphens of word processors, and spaces that came along do not count."""
    assert code_spellings("SUMMER-2031")[0] in code_spellings(copied)


def test_folding_does_not_depend_on_the_unicode_tables():
    """Letters that came with Unicode 16 have lower case in Python 3.14 alone; older ones fold everywhere."""
    assert fold_case("\U00010d50") == "\U00010d50"
    assert [fold_case(text) for text in ("STRASSE", "Straße", "E\u0301T\u00c9")] == [
        "strasse",
        "strasse",
        "été",
    ]


@given(st.lists(TEXTS, max_size=3))
def test_texts_in_clean_json_would_not_change(texts):
    """So a request that passes this quick check needs no cleaning."""
    if is_clean_json(msgspec.json.encode(texts)):
        assert [sanitize_line(text) for text in texts] == texts


@pytest.mark.parametrize("text", ["Ada Lovelace", "Zoë Śliwińska", "Ада Иванова", "山田 太郎", "김 민준"])
def test_names_as_people_type_them_are_clean(text):
    """Most requests pass the quick check."""
    assert is_clean_json(msgspec.json.encode({"name": text, "seats": [{"category": "regular"}]}))


@pytest.mark.parametrize(
    ("code", "typed"),
    [("münchen", "MUENCHEN"), ("muenchen", "München"), ("mom's", "Mom’s"), ("mom’s", "MOM'S")],
)
def test_a_code_may_be_typed_on_another_keyboard(code, typed):
    """With umlauts in two letters, and quotes as phones write them."""
    (usual, *_) = code_spellings(typed)
    assert code in {usual, *code_variants(usual)}
