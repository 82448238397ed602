"""Tests of matching, searching and sorting people's names.

`test_door_page.py` runs the same examples against the check-in page's JavaScript.
"""

from __future__ import annotations

from itertools import combinations

import pytest

from tests.support.names import EXAMPLES
from veltrix.formats.formatting.name_matching import (
    last_name_sort_key,
    matches_search,
    name_key,
)


@pytest.mark.parametrize("names", EXAMPLES["same"], ids=lambda names: names[0])
def test_spellings_of_one_name_have_the_same_key(names):
    assert len({name_key(name) for name in names}) == 1, list(map(name_key, names))


def test_different_names_have_different_keys():
    distinct_names = [names[0] for names in EXAMPLES["same"]]
    for name, other_name in (*EXAMPLES["different"], *combinations(distinct_names, 2)):
        assert name_key(name) != name_key(other_name)


@pytest.mark.parametrize(("name", "text"), EXAMPLES["found"] + EXAMPLES["not found"])
def test_search_matches_name_parts_in_any_order_and_spelling(name, text):
    assert matches_search(name, text) == ([name, text] in EXAMPLES["found"])


def test_names_sort_by_last_name():
    names = ["Zoë Adler", "Ludwig van Beethoven", "Anne von der Heydebrand und der Lasa", "Hans Jäger Jr."]
    assert sorted([*names, "Wolf, Sarah", "ada lovelace", "王小明"], key=last_name_sort_key) == [
        *names,
        "ada lovelace",
        "Wolf, Sarah",
        "王小明",
    ]


@pytest.mark.parametrize(
    ("name", "last_name"),
    [
        ("Wendy Carter, PhD", "carter"),
        ("Dr. Wendy Carter Jr., M.Sc., MBA", "carter"),
        ("Carter, Wendy, Ph.D.", "carter"),
        ("Ann Lee, RN", "lee"),
        ("Tom Weiss (band, drums)", "weiss"),
        ("Tom Weiss - band", "weiss"),
        ("García Márquez, G.", "garcia marquez"),
        ("Li Meng", "meng"),
        ("(guest)", "guest"),
    ],
)
def test_degrees_and_remarks_do_not_count_in_sorting(name, last_name):
    assert last_name_sort_key(name)[0] == last_name
