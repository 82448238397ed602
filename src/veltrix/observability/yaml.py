"""Writes readable YAML for Prometheus, Alertmanager and Grafana.

Text is double-quoted; multi-line text is written as a block.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence

_INDENT = "  "
_ESCAPES = {'"': '\\"', "\\": "\\\\", "\n": "\\n"}
# Words that YAML 1.1 reads as booleans or null.
_NOT_TEXTS = frozenset({"y", "n", "yes", "no", "on", "off", "true", "false", "null"})


def to_yaml(value: Mapping[str, object]) -> str:
    """A YAML document."""
    return "\n".join([*_mapping(value, ""), ""])


def _mapping(value: Mapping[str, object], indent: str) -> Iterator[str]:
    for key, item in value.items():
        yield from _entry(f"{indent}{_key(key)}:", item, indent)


def _sequence(value: Sequence[object], indent: str) -> Iterator[str]:
    for item in value:
        if isinstance(item, Mapping) and item:
            first, *rest = _mapping(item, indent + _INDENT)
            yield f"{indent}- {first.removeprefix(indent + _INDENT)}"
            yield from rest
        else:
            yield from _entry(f"{indent}-", item, indent)


def _entry(head: str, item: object, indent: str) -> Iterator[str]:
    if isinstance(item, Mapping) and item:
        yield head
        yield from _mapping(item, indent + _INDENT)
    elif isinstance(item, Sequence) and not isinstance(item, str) and item:
        yield head
        yield from _sequence(item, indent + _INDENT)
    elif isinstance(item, str) and _is_block(item):
        yield f"{head} |-"
        yield from (f"{indent}{_INDENT}{line}" if line else "" for line in item.split("\n"))
    else:
        yield f"{head} {_quoted(item) if isinstance(item, str) else json.dumps(item)}"


def _is_block(text: str) -> bool:
    """Whether multi-line text can be written as a block without changes."""
    lines = text.split("\n")
    return len(lines) > 1 and all(line.isprintable() and line == line.strip() and line for line in lines)


def _key(key: str) -> str:
    plain = key.replace("_", "").isalpha() and key.isascii() and key.lower() not in _NOT_TEXTS
    return key if plain else _quoted(key)


def _quoted(text: str) -> str:
    return '"' + "".join(map(_escaped, text)) + '"'


def _escaped(char: str) -> str:
    if char in _ESCAPES:
        return _ESCAPES[char]
    return char if char.isprintable() else f"\\U{ord(char):08x}"
