"""Tests that the English texts in the translation catalogues use consistent terms."""

import re

from scripts.catalogues import FOLDER, SOURCE
from veltrix.formats.texts import CATALOGUES
from veltrix.formats.texts.catalogues import entries


def english_texts(parts):
    """Return the English texts in these sections of the catalogues, by key."""
    return {
        entry.key: " ".join(entry.source)
        for name in CATALOGUES
        for part in parts
        for entry in entries((FOLDER / name / SOURCE).read_text("utf-8"), part)
    }


def test_attendee_texts_say_seat_only_for_numbered_seats():
    """The keys say which texts are about numbered seats."""
    wording = {
        key: re.sub(r"{[^}]*}", "", text)
        for key, text in english_texts(["pages", "problems", "mails"]).items()
        if not re.search("spot|^pages/seats/|^pages/companion_seat$", key)
    }
    assert wording
    assert [key for key, text in wording.items() if re.search(r"\bseats?\b", text, re.IGNORECASE)] == []
