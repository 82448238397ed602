"""Checks the documentation's screenshots. `make pictures` takes each one from a scripted scene."""

from __future__ import annotations

import re

from tests.support.docs import pages
from tests.support.filling.pictures.scenes import BYTES_MAX, FOLDER, SCENES

_PICTURES = (
    re.compile(r"!\[(?P<alt>[^\]]*)\]\((?P<source>[^)\s]+)\)"),
    re.compile(r'<img src="(?P<source>[^"]+)"(?:[^>]* alt="(?P<alt>[^"]*)")?'),
)


def shown_pictures():
    """Return the file and the alternative text of each picture in the documentation."""
    return [
        ((page.parent / match["source"]).resolve(), match["alt"] or "")
        for page in pages.pages()
        for pattern in _PICTURES
        for match in pattern.finditer(pages.prose(pages.read(page)))
    ]


def test_each_picture_has_a_scene_and_each_scene_is_shown():
    """A picture without a scene could not be taken again when its page changes."""
    charts = {FOLDER / "cluster.svg", FOLDER / "compare.svg"}  # make cluster-picture, make compare
    taken = {FOLDER / f"{name}.webp" for name in SCENES} | charts
    assert {file for file, _ in shown_pictures()} == taken
    assert set(FOLDER.iterdir()) == taken


def test_pictures_are_small_and_described():
    """Every version of a picture stays in the Git history, and screen readers need the alternative text."""
    for file, alt in shown_pictures():
        assert file.stat().st_size <= BYTES_MAX, file.name
        assert len(alt.split()) >= 5, file.name
