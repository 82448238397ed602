"""Explains TLS errors whose own text does not say what to do."""

from __future__ import annotations

from typing import Final

_NO_KEY_USAGE: Final = ("does not include key usage extension", "without key usage keyCertSign")


def ca_remedy(error: BaseException) -> str:
    """Return how to repair a CA certificate that lacks its key usage; empty for other errors.

    `openssl req -x509` makes such certificates, and Python accepted them before 3.13.
    """
    if not any(sign in str(error) for sign in _NO_KEY_USAGE):
        return ""
    return "Python 3.13 and later require it: make the CA with keyUsage=critical,keyCertSign,cRLSign"


def explain_tls_error(error: Exception) -> str:
    """Return the error's own text, and the remedy if there is one."""
    return "; ".join(filter(None, (str(error), ca_remedy(error))))
