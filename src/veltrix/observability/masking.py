"""Removes personal data and secrets from log lines."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, Final

MASK: Final = "[masked]"
DEPTH_MAX: Final = 6
TEXT_MAX_CHARS: Final = 8_192

# Keys with these words may have personal or secret values. Only whole words match: `reply_email` is masked,
# `emailed` is not.
MASKED_WORDS: Final = frozenset(
    word
    for words in (
        "answer answers attendee attendees contact email emails mail metadata name names phone",
        "recipient to cc bcc",
        "address client forwarded ip peer remote",
        "access authorization body cookie credential credentials",
        "link links password plaintext secret ticket token",
    )
    for word in words.split()
)
# Keys with a word from above whose values are neither personal nor secret.
ALLOWED_KEYS: Final = frozenset(
    {"event_name", "file_name", "listen_address", "logger_name", "metric_name", "task_name"}
)

# A full-width @ counts as @ (addresses.py).
_ADDRESS_CHARACTER: Final = r"[^\s@\uff20<>\"'(),:;]"
# An apostrophe after a letter or before the @ belongs to the address. Any other is a quotation mark.
_APOSTROPHE: Final = r"(?<=\w)'|'(?=[@\uff20])"
_EMAIL = re.compile(rf"(?:{_ADDRESS_CHARACTER}|{_APOSTROPHE}){{1,64}}[@\uff20]{_ADDRESS_CHARACTER}{{1,255}}")
# The signed tokens of domain/credentials.py: a letter, "1" and Base32. API keys begin with "vk_".
# A trace id, which has 32 hexadecimal digits, can begin like a token and is kept.
_CREDENTIAL = re.compile(
    r"\b(?:(?![0-9a-f]{32}\b)[a-z]1[a-z2-7]{16,}|T1[A-Z2-7]{16,}|vk_[A-Za-z0-9]+_[A-Za-z0-9_-]{8,})"
)


def mask_text(text: str) -> str:
    """The text with e-mail addresses, links, ticket codes and keys masked, cut to a maximum length."""
    if "@" in text or "\uff20" in text:
        text = _EMAIL.sub(MASK, text)
    if "1" in text or "vk_" in text:  # a cheap test that every match passes
        text = _CREDENTIAL.sub(MASK, text)
    return text if len(text) <= TEXT_MAX_CHARS else f"{text[:TEXT_MAX_CHARS]}… ({len(text):,} characters)"


def is_masked_key(key: str) -> bool:
    """Whether the value of a key could be personal or secret."""
    lowered = key.lower()
    if lowered in MASKED_WORDS:
        return True
    return lowered not in ALLOWED_KEYS and not MASKED_WORDS.isdisjoint(re.split(r"[^a-z0-9]+", lowered))


def mask(value: Any, depth: int = 0) -> Any:
    """The value with personal data and secrets masked; types that JSON lacks become text."""
    if value is None or isinstance(value, bool | int | float):
        return value
    if isinstance(value, str):
        return mask_text(value)
    if depth >= DEPTH_MAX:
        return "…"
    if isinstance(value, Mapping):
        return mask_fields(value, depth + 1)
    if isinstance(value, list | tuple | set | frozenset):
        return [mask(item, depth + 1) for item in value]
    return mask_text(str(value))


def mask_fields(fields: Mapping[Any, Any], depth: int = 0) -> dict[str, Any]:
    """Return the fields with sensitive keys' values replaced, and personal data masked in all other
    values.
    """
    return {
        str(key): MASK if value is not None and is_masked_key(str(key)) else mask(value, depth)
        for key, value in fields.items()
    }
