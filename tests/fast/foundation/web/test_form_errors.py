"""Tests the wording of validation errors ("faults") in HTML forms.

The API and the forms share fault codes, but a form must show a complete sentence without API field names.
"""

import re

import pytest

from veltrix.formats.texts import LANGUAGES, texts
from veltrix.foundation.web.problems import FieldFault, invalid_body
from veltrix.pages.console.common.pages import faults_of

NOT_IN_FORMS = {"text_or_url", "two_arrivals", "had_ended", "not_attending", "was_cancelled"}
API_NAME = re.compile(r"`|[a-z]_[a-z]|'(pools|categories|payment|days|code|choice|seat|percent)'|\(true\)")
PLACEHOLDER_NAMES = set(re.findall(r"\{(\w+)", str(texts("en", "faults"))))


def form_error(code, language="en", field="/x", **params):
    """Return the form's message for a fault code. Placeholders default to the value 5."""
    params = dict.fromkeys(PLACEHOLDER_NAMES, 5) | {"local_time": "2031-03-30T02:30"} | params
    return faults_of(invalid_body(FieldFault(field, code, params)), language)[field].replace("\xa0", " ")


@pytest.mark.parametrize("language", LANGUAGES)
def test_every_error_is_a_sentence_without_api_field_names(language):
    """An error begins with a capital or a quoted value, and ends with one full stop."""
    badly_worded = {}
    for code in texts(language, "faults").keys() - NOT_IN_FORMS:
        text = form_error(code, language)
        is_english = text == form_error(code)  # organizers' errors exist only in the console's languages
        full_stop = texts("en" if is_english else language, "form_errors")["full_stop"]
        if text[0].islower() or not re.search(f"[^{full_stop}][{full_stop}]$", text) or API_NAME.search(text):
            badly_worded[code] = text
    assert not badly_worded


@pytest.mark.parametrize(
    ("code", "language", "sentence"),
    [
        ("no_whole", "en", "This is not a whole number: write it like 25."),
        ("no_whole", "de", "Das ist keine ganze Zahl – schreiben Sie sie wie 25."),
        ("no_whole", "fr", "Ceci n’est pas un nombre entier : saisissez par exemple 25."),
        ("no_clock", "de", "„5“ ist keine Uhrzeit – schreiben Sie Stunden und Minuten, etwa 09:30."),
        (
            "mail_refused",
            "en",
            "The server refused the test e-mail: check the addresses and the sending limit.",
        ),
        ("email_with_space", "en", "The address contains a space: remove the space."),
        ("template_computed", "en", "Line 5: repeats over something computed. List the items."),
        ("window_reversed", "en", "This ends before it starts: choose a later end."),
    ],
)
def test_fault_is_worded_as_a_complete_sentence(code, language, sentence):
    assert form_error(code, language) == sentence


def test_limits_of_amounts_are_not_given_in_cents():
    """The limit is in cents, which would mislead a person who types euros, so the message omits it."""
    assert (
        form_error("too_large", field="/amount_minor", most=100_000)
        == "This amount is too small or too large."
    )
