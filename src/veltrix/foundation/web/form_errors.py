"""Turns validation errors (faults) into sentences for HTML forms.

The translations store each fault as two fragments, which the API returns separately: the error, such as "has
no @", and its remedy. A form needs a whole sentence, so this module puts a subject before the error, and
appends the remedy.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from veltrix.formats.texts import texts
from veltrix.foundation.web.problem_codes import fault_text
from veltrix.foundation.web.problems import FieldFault, MoneyParam, format_params

_NUMERIC_PARAMS: Final = {"given", "least", "most"}


def form_error(fault: FieldFault, language: str) -> str:
    """Return a message that says what is wrong with a field and how to fix it."""
    words = texts(language, "form_errors")
    params = format_params(fault, language)
    has_minor_units = _has_minor_units(fault)
    if fault.code in words["own"] and not has_minor_units:  # this fault has a ready-made sentence
        return str(words["own"][fault.code].format_map(params))
    text = fault_text(fault.code, language)
    full_stop = words["full_stop"]
    message, remedy = text.fault.format_map(params), text.remedy.format_map(params)
    if has_minor_units:
        # The API's text would say "500" for €5. Use a general message about the amount instead, and omit
        # the remedy too if it contains such a number.
        if set(remedy) & set("123456789"):
            return f"{words['amount']}{full_stop}"
        message = words["amount"]
    else:
        message = _with_subject(message, fault.code, words)
    # The usual form joins the two parts with a colon. Avoid a second colon by making two sentences.
    if ": " in message or ": " in remedy:
        return f"{message}{full_stop} {_capitalized(remedy)}{full_stop}"
    return str(words["joined"].format(fault=message, remedy=remedy))


def _has_minor_units(fault: FieldFault) -> bool:
    """Return whether the fault's numbers are in minor units, which forms must not show."""
    numbers = [fault.params[name] for name in _NUMERIC_PARAMS & fault.params.keys()]
    return fault.field.endswith("_minor") and bool(numbers) and MoneyParam not in map(type, numbers)


def _with_subject(message: str, code: str, words: Mapping[str, Any]) -> str:
    """Prepend a grammatical subject, unless the message begins with a value or an article."""
    if not message[:1].islower():
        return message
    if message.split(maxsplit=1)[0] in words["articles"].split():
        return _capitalized(message)
    return f"{words['address' if code.startswith('email_') else 'subject']} {message}"


def _capitalized(text: str) -> str:
    """Capitalize the first word, unless it has a slash, as a URL or path does."""
    return text if "/" in text.split(maxsplit=1)[0] else text[:1].upper() + text[1:]
