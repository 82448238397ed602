"""Lets clients send back an object that they have read, by dropping the fields that only responses have."""

from __future__ import annotations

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
    read_only = readable.keys() - writable if "id" in value or "id" not in readable else ()
    return {
        name: without_read_only(item, writable.get(name), readable.get(name))
        for name, item in value.items()
        if name not in read_only
    }


@cache
def _field_types(type_: Any) -> dict[str, Any]:
    """The fields of a struct, or of the structs in a union or a list."""
    if hasattr(type_, "__struct_fields__") and not get_args(type_):
        return {field.encode_name: field.type for field in msgspec.structs.fields(type_)}
    return {name: field for member in get_args(type_) for name, field in _field_types(member).items()}
