"""Lets clients send back an object that they have read, by dropping the fields that only responses have."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from datetime import datetime
from functools import cache
from typing import Any, get_args

import msgspec


def without_read_only(value: Any, request_type: Any, response_type: Any) -> Any:
    """Return a JSON value without the fields that `response_type` has and `request_type` lacks, at any depth.

    If the response type has an `id` and the object does not, the object is not a copy of a response. Its
    read-only fields are then kept for validation to reject, so that a patch like `{"status": "open"}` does
    not appear to succeed.
    """
    writable, readable = _field_types(request_type), _field_types(response_type)
    if writable and isinstance(value, list):
        return [
            without_read_only(item, request_type, response_type) if isinstance(item, dict) else item
            for item in value
        ]
    if not writable or not isinstance(value, dict):
        return value
    may_be_response_copy = "id" in value or "id" not in readable
    read_only = readable.keys() - writable if may_be_response_copy else ()
    return {
        name: without_read_only(item, writable.get(name), readable.get(name))
        for name, item in value.items()
        if name not in read_only
    }


def edited_read_only(sent: Any, writable: Any, stored: Any, pointer: str = "") -> Iterator[str]:
    """Yield the JSON pointers of the read-only fields that a client has changed.

    `sent` is the client's JSON, `writable` is the same without its read-only fields, and `stored` is the
    current object.
    """
    if sent == writable:
        return
    writable_members, stored_members = _members(writable), _members(stored)
    for name, value in _members(sent).items():
        stored_value = stored_members.get(name)
        if name in writable_members:
            yield from edited_read_only(value, writable_members[name], stored_value, f"{pointer}/{name}")
        elif not _is_copy(value, stored_value):
            yield f"{pointer}/{name}"


def _members(value: Any) -> dict[Any, Any]:
    if isinstance(value, list):
        return dict(enumerate(value))
    return value if isinstance(value, dict) else {}


def _is_copy(sent: Any, stored: Any) -> bool:
    """Return whether a sent JSON value equals the stored one.

    Missing fields and differently formatted times are accepted, because generated clients produce both.
    """
    if isinstance(sent, dict) and isinstance(stored, dict):
        return all(_is_copy(value, stored.get(name)) for name, value in sent.items())
    if isinstance(sent, list) and isinstance(stored, list):
        return len(sent) == len(stored) and all(map(_is_copy, sent, stored))
    with suppress(TypeError, ValueError):
        return datetime.fromisoformat(sent) == datetime.fromisoformat(stored)
    return bool(sent == stored)


@cache
def _field_types(type_: Any) -> dict[str, Any]:
    """The fields of a struct, or of the structs in a union or a list."""
    if hasattr(type_, "__struct_fields__") and not get_args(type_):
        return {field.encode_name: field.type for field in msgspec.structs.fields(type_)}
    fields: dict[str, Any] = {}
    for member in get_args(type_):
        fields |= _field_types(member)
    return fields
