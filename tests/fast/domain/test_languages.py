"""Language tags, and the choice of the text for a reader."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from veltrix.domain.event import Text
from veltrix.domain.languages import best_tag, spelled, tag_of

TAGS = st.from_regex(r"[A-Za-z]{2,3}(-[A-Za-z]{4})?(-[A-Za-z]{2}|-[0-9]{3})?", fullmatch=True)


@pytest.mark.parametrize(
    ("wanted", "offered", "expected"),
    [
        (["de"], ["en", "de"], "de"),
        (["de-AT"], ["en", "de"], "de"),
        (["DE"], ["en", "de"], "de"),
        (["de"], ["en", "DE"], "DE"),
        (["de"], ["en-US", "de-DE"], "de-DE"),
        (["de_AT"], ["en", "de-DE"], "de-DE"),
        (["de-CH-1996"], ["de", "de-CH"], "de-CH"),
        (["de-AT"], ["de-CH", "de"], "de"),
        (["pt-br"], ["en", "pt-PT", "pt-BR"], "pt-BR"),
        (["zh-Hant-TW"], ["zh-CN", "zh-TW"], "zh-TW"),
        (["zh-TW"], ["zh-CN", "zh-Hant"], "zh-Hant"),
        (["zh-HK"], ["zh", "zh-TW"], "zh-TW"),
        (["zh-SG"], ["zh-Hant", "zh-Hans"], "zh-Hans"),
        (["zh-TW"], ["en", "zh-CN"], "zh-CN"),
        (["sr-Latn"], ["sr", "sr-Latn-RS"], "sr-Latn-RS"),
        (["nb-NO"], ["en", "no"], "no"),
        (["iw"], ["en", "he"], "he"),
        (["de-DE-u-co-phonebk"], ["en", "de"], "de"),
        (["fr", "de"], ["en", "de"], "de"),
        (["fr"], ["en", "de"], None),
        (["den"], ["de"], None),
        (["x-a"], ["x-b"], None),
        (["x-a"], ["en", "x-a"], "x-a"),
        ([""], ["en"], None),
        ([], ["en"], None),
        (["de"], [], None),
    ],
)
def test_the_closest_text_is_found(wanted, offered, expected):
    """Letter case and region never hide a text in the reader's language; the closest of several wins."""
    assert best_tag(wanted, offered) == expected


@given(TAGS, st.lists(TAGS, unique_by=str.lower, max_size=6))
def test_an_exact_text_always_wins(wanted, others):
    """Whatever else there is, in whatever order and letter case: the very tag is taken."""
    offered = [*(tag for tag in others if tag.lower() != wanted.lower()), wanted.swapcase()]
    assert best_tag([wanted], offered) == wanted.swapcase()


@pytest.mark.parametrize(
    ("text", "tag"),
    [
        ("de", "de"),
        ("de_DE.UTF-8", "de-DE"),
        ("ca_ES@valencia", "ca-ES"),
        ("tlh", "tlh"),
        ("i-klingon", "i-klingon"),
        ("x-own", "x-own"),
        ("sl-rozaj-biske-1994", "sl-rozaj-biske-1994"),
        ("", None),
        ("C", None),
        ("*", None),
        ("de--DE", None),
        ("de-", None),
        ("deutschland", None),
        ("dé", None),
        ("de DE", None),
    ],
)
def test_what_a_tag_is(text, tag):
    """Well-formed tags are taken though nobody knows them, systems' spellings too; nothing else is."""
    assert tag_of(text) == tag


@given(st.text(max_size=60))
def test_any_text_is_a_tag_or_none(text):
    """No text raises anything, and what is a tag stays the same tag."""
    tag = tag_of(text)
    assert tag is None or tag_of(tag) == tag
    best_tag([text], ["en", text])


def test_the_usual_spelling():
    """Language in small letters, script with a capital, region in capitals."""
    assert [spelled(tag) for tag in ("DE-at", "ZH-HANT-tw", "es_419")] == ["de-AT", "zh-Hant-TW", "es-419"]


def test_a_text_falls_back_to_its_default():
    """Who reads none of the languages gets the default, and `only` keeps that very text."""
    text = Text("en", {"en": "Evening", "de-DE": "Abend"})
    assert [text.best(*wanted) for wanted in (("de",), ("fr", "DE-at"), ("fr",), ())] == [
        "Abend", "Abend", "Evening", "Evening",
    ]  # fmt: skip
    assert text.only(["de"]) == Text("de-DE", {"de-DE": "Abend"})
