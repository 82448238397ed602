"""What a release offered and was removed on purpose. docs/operators/updating.md has the upgrade steps."""

from __future__ import annotations

import re
from typing import NamedTuple


class RemovedOperation(NamedTuple):
    """An operation of the API, and the path of its replacement."""

    name: str
    method: str
    path: str
    replacement: str


_PAYMENTS, _STATEMENTS = "/v1/events/{event}/payments", "/v1/bank-statements"
_QUESTIONS = "/v1/events/{event}/payment-questions"
FACTS = RemovedOperation("listFacts", "GET", "/v1/facts", "/v1/changes")
REMOVED_OPERATIONS = [
    FACTS,
    RemovedOperation(
        "registerWalkIn", "POST", "/v1/events/{event}/walk-ins", "/v1/events/{event}/door-sales"
    ),
    *(
        RemovedOperation(name, method, _PAYMENTS + rest, f"{_STATEMENTS}{rest}?event={{event}}")
        for name, method, rest in (
            ("importPayments", "POST", ""),
            ("uploadPayments", "POST", "/uploads"),
            ("getUploadedPayments", "GET", "/uploads/{upload}"),
            ("recordUploadedPayments", "POST", "/uploads/{upload}/record"),
        )
    ),
    *(
        RemovedOperation(name, method, _QUESTIONS + rest, f"/v1/payment-questions{rest}?event={{event}}")
        for name, method, rest in (
            ("listPaymentQuestions", "GET", ""),
            ("recordQuestionedPayment", "POST", "/{payment}/record"),
            ("dismissQuestionedPayment", "POST", "/{payment}/dismiss"),
            ("reopenQuestionedPayment", "POST", "/{payment}/reopen"),
        )
    ),
]
REMOVED_SCHEMAS = ("FactPage", "WalkInBody")
"""The schemas that only removed operations used."""

REMOVED_LINES = [
    *(rf"\w+ {removed.method} {re.escape(removed.path)}( .*)?" for removed in REMOVED_OPERATIONS),
    *(rf"client method \w+\.{removed.name}" for removed in REMOVED_OPERATIONS),
    *(f"client class {schema}" for schema in REMOVED_SCHEMAS),
]
"""Regular expressions for the lines that `public_interface` no longer has."""


def replacement_of(address: str) -> str | None:
    """Return the address that replaces a GET request to a removed operation, otherwise None."""
    path, _, query = address.partition("?")
    for removed in REMOVED_OPERATIONS:
        match = re.fullmatch(re.sub(r"\{(\w+)\}", r"(?P<\1>[^/]+)", removed.path), path)
        if match and removed.method == "GET":
            replacement = removed.replacement.format_map(match.groupdict())
            separator = "&" if "?" in replacement else "?"
            return replacement + separator + query if query else replacement
    return None
