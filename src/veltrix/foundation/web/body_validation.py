"""Collects all validation errors (faults) of a JSON request body; msgspec stops at the first one.

It runs only on bodies that msgspec has rejected, so valid requests cost nothing.
"""

from __future__ import annotations

import types
from collections.abc import Callable, Iterator
from itertools import islice
from typing import Annotated, Any, Final, Union, get_args, get_origin

import msgspec

from veltrix.domain import limits
from veltrix.foundation.web.problems import FieldFault

FaultParser = Callable[[str], FieldFault]
_UNIONS: Final = (Union, types.UnionType)


def collect_faults(value: Any, type_: Any, parse_error: FaultParser) -> list[FieldFault]:
    """The faults of a JSON value for this type, at most `limits.FAULTS_MAX`. `parse_error` converts msgspec's
    error message to a fault."""
    return list(islice(_faults(value, type_, "", parse_error), limits.FAULTS_MAX))


def _faults(value: Any, type_: Any, pointer: str, parse_error: FaultParser) -> Iterator[FieldFault]:
    has_nested_fault = False
    for fault in _nested_faults(value, _base_type(type_), pointer, parse_error):
        has_nested_fault = True
        yield fault
    if has_nested_fault:
        return
    try:
        msgspec.convert(value, type_)
    except msgspec.ValidationError as error:
        fault = parse_error(str(error))
        if fault.code == "too_short" and isinstance(value, str) and not value.strip():
            fault = FieldFault(fault.field, "blank")
        yield fault._replace(field=pointer + fault.field)


def _base_type(type_: Any) -> Any:
    """The type without `Annotated` constraints, `None` and `UnsetType`; None for a union of several types."""
    if get_origin(type_) is Annotated:
        return _base_type(get_args(type_)[0])
    if get_origin(type_) in _UNIONS:
        members = [member for member in get_args(type_) if member not in (types.NoneType, msgspec.UnsetType)]
        return _base_type(members[0]) if len(members) == 1 else None
    return type_


def _nested_faults(value: Any, type_: Any, pointer: str, parse_error: FaultParser) -> Iterator[FieldFault]:
    """The faults in the fields of an object or the items of a list. A struct's `REQUIRED_UNLESS` maps a field
    to the field that may take its place."""
    if isinstance(value, list) and get_origin(type_) in (list, tuple):
        for index, item in enumerate(value):
            yield from _faults(item, get_args(type_)[0], f"{pointer}/{index}", parse_error)
    elif isinstance(value, dict) and isinstance(type_, type) and issubclass(type_, msgspec.Struct):
        config = type_.__struct_config__
        if config.tag is not None:  # the tag is not among the fields, so leave a tagged struct to msgspec
            return
        fields = {field.encode_name: field for field in msgspec.structs.fields(type_)}
        for name, item in value.items():
            if field := fields.get(name):
                yield from _faults(item, field.type, f"{pointer}/{name}", parse_error)
            elif config.forbid_unknown_fields:
                yield FieldFault(f"{pointer}/{name}", "unknown_field")
        alternatives = getattr(type_, "REQUIRED_UNLESS", {})
        for name, field in fields.items():
            is_required = field.required or (name in alternatives and not value.get(alternatives[name]))
            if is_required and name not in value:
                yield FieldFault(f"{pointer}/{name}", "missing")
