"""Masks IBANs in API responses to read-only members and API keys.

Full IBANs are needed only to create refund files for the bank, which requires write access.
"""

from __future__ import annotations

import re
from dataclasses import replace
from typing import Final

import msgspec

from veltrix.formats.formatting.bank_accounts import is_iban
from veltrix.formats.formatting.formats import mask_iban
from veltrix.foundation.web.authentication import has_scope
from veltrix.foundation.web.operations import Operation
from veltrix.foundation.web.requests import HttpRequest, HttpResponse, Sendable
from veltrix.ports.access import Scope

# Matches a country code and check digits. Group 1 is the longest possible rest of the IBAN. It is a
# lookahead, so that a second IBAN within that text is still found.
_CANDIDATE: Final = re.compile(r"(?<![A-Z0-9])[A-Z]{2}[0-9]{2}(?=((?: ?[A-Z0-9]){10,30}))")
_GROUP: Final = re.compile(r"[A-Z0-9]+")


def with_masked_ibans(operation: Operation) -> Operation:
    """Wrap an operation to mask IBANs for keys without write scope.

    The whole response is masked, because banks repeat the IBAN in a payment's text.
    """

    async def handler(request: HttpRequest) -> Sendable:
        response = await operation.handler(request)
        if request.key is None or has_scope(request.key, Scope.WRITE):
            return response
        assert isinstance(response, HttpResponse)
        return replace(response, body=mask_ibans_in(response.body.decode()).encode())

    return msgspec.structs.replace(operation, handler=handler)


def mask_ibans_in(text: str) -> str:
    """Mask all IBANs in a text, even if they contain spaces or are followed by other words or numbers."""
    parts = []
    copied_until = 0
    for candidate in _CANDIDATE.finditer(text):
        start = candidate.start()
        # In "DE89 3704 0044 0532 0130 00 EUR 25", the IBAN could end after any group of characters. Take the
        # longest text that is a valid IBAN.
        ends = [group.end() for group in _GROUP.finditer(text, start, candidate.end(1))]
        end = next((end for end in reversed(ends) if is_iban(text[start:end].replace(" ", ""))), None)
        if end is not None and start >= copied_until:
            parts += [text[copied_until:start], mask_iban(text[start:end])]
            copied_until = end
    return "".join([*parts, text[copied_until:]])
