"""Choosing plural forms by each language's rules."""

import pytest

from veltrix.formats.texts import texts
from veltrix.foundation.web.problems import FieldFault, translate_faults


@pytest.mark.parametrize("typed", ["", "many", "9" * 5_000], ids=["empty", "word", "huge"])
def test_unparsable_count_uses_the_other_plural_form(typed):
    """An invalid form is redisplayed with the user's input as the count."""
    assert texts("en", "console")["messages"]["people"].format(count=typed) == f"{typed} people"


def test_zero_is_singular_in_french_only():
    """French also has a plural category for millions, which texts may omit."""
    english, french = (texts(language, "console")["messages"]["people"] for language in ("en", "fr"))
    assert [english.format(count=count) for count in (0, 1, 2)] == ["0 people", "1 person", "2 people"]
    assert [french.format(count=count) for count in (0, 1, 2)] == ["0 personne", "1 personne", "2 personnes"]
    assert french.format(count=1_000_000) == "1000000 personnes"


def test_validation_message_is_pluralized_by_its_limit():
    explained = translate_faults(
        [FieldFault("/name", "too_short", {"least": least}) for least in (1, 8)], "en"
    )
    assert [fault.remedy for fault in explained] == ["use at least 1 character", "use at least 8 characters"]
