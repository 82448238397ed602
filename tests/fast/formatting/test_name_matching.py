"""Names as people write them. The door's script passes the same examples (`test_door_page.py`)."""

from __future__ import annotations

from itertools import combinations

import pytest

from tests.support.names import EXAMPLES
from veltrix.formatting.name_matching import (
    last_name_sort_key,
    matches_search,
    name_key,
)


@pytest.mark.parametrize("names", EXAMPLES["same"], ids=lambda names: names[0])
def test_spellings_of_a_name_are_the_same(names):
    """However a phone, a computer or a list writes it."""
    assert len({name_key(name) for name in names}) == 1, list(map(name_key, names))


def test_other_names_are_different():
    """Also in scripts without case and accents."""
    first = [names[0] for names in EXAMPLES["same"]]
    for one, two in (*EXAMPLES["different"], *combinations(first, 2)):
        assert name_key(one) != name_key(two)


@pytest.mark.parametrize(("name", "text"), EXAMPLES["found"] + EXAMPLES["not found"])
def test_a_search_finds_a_name_by_its_parts(name, text):
    """In any order, and in another spelling."""
    assert matches_search(name, text) == ([name, text] in EXAMPLES["found"])


def test_names_are_sorted_by_the_last_one():
    """However they are written."""
    names = ["Zoë Adler", "Ludwig van Beethoven", "Anne von der Heydebrand und der Lasa", "Hans Jäger Jr."]
    assert sorted([*names, "Wolf, Sarah", "ada lovelace", "王小明"], key=last_name_sort_key) == [
        *names,
        "ada lovelace",
        "Wolf, Sarah",
        "王小明",
    ]
