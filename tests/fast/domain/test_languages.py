"""Tests of parsing language tags and of choosing the best translation for a reader."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from veltrix.domain.events.event import Text
from veltrix.domain.languages import best_tag, canonical_tag, tag_of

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
def test_best_tag_returns_the_closest_offered_language(wanted, offered, expected):
    assert best_tag(wanted, offered) == expected


@given(TAGS, st.lists(TAGS, unique_by=str.lower, max_size=6))
def test_exact_tag_wins_regardless_of_case_and_other_offers(wanted, others):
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
def test_tag_of_accepts_only_well_formed_tags_and_posix_locales(text, tag):
    assert tag_of(text) == tag


@given(st.text(max_size=60))
def test_tag_of_is_idempotent_and_never_raises(text):
    tag = tag_of(text)
    assert tag is None or tag_of(tag) == tag
    best_tag([text], ["en", text])


def test_tags_are_normalized_to_their_conventional_case():
    assert [canonical_tag(tag) for tag in ("DE-at", "ZH-HANT-tw", "es_419")] == [
        "de-AT",
        "zh-Hant-TW",
        "es-419",
    ]


def test_a_text_falls_back_to_its_default():
    text = Text("en", {"en": "Evening", "de-DE": "Abend"})
    assert [text.best(*wanted) for wanted in (("de",), ("fr", "DE-at"), ("fr",), ())] == [
        "Abend", "Abend", "Evening", "Evening",
    ]  # fmt: skip
    assert text.only(["de"]) == Text("de-DE", {"de-DE": "Abend"})
