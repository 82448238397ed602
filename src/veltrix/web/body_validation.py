"""Finds all mistakes of a request body at once. msgspec stops at the first one.

Only a body that was refused is looked at again, so correct requests cost nothing.
"""

from __future__ import annotations

import types
from collections.abc import Callable, Iterator
from itertools import islice
from typing import Annotated, Any, Final, Union, get_args, get_origin

import msgspec

from veltrix.domain import limits
from veltrix.web.problems import FaultAt

Explain = Callable[[str], FaultAt]
_UNIONS: Final = (Union, types.UnionType)


def faults_of(value: Any, kind: Any, explain: Explain) -> list[FaultAt]:
    """What is wrong with a JSON value of this type, the first mistake first. `explain` reads msgspec's
    message."""
    return list(islice(_faults(value, kind, "", explain), limits.FAULTS_MAX))


def _faults(value: Any, kind: Any, pointer: str, explain: Explain) -> Iterator[FaultAt]:
    inside = False
    for fault in _inside(value, _plain(kind), pointer, explain):
        inside = True
        yield fault
    if inside:
        return
    try:
        msgspec.convert(value, kind)
    except msgspec.ValidationError as error:
        fault = explain(str(error))
        if fault.code == "too_short" and isinstance(value, str) and not value.strip():
            fault = FaultAt(fault.field, "blank")
        yield fault._replace(field=pointer + fault.field)


def _plain(kind: Any) -> Any:
    """The type without its limits, and without what stands for a missing value."""
    if get_origin(kind) is Annotated:
        return _plain(get_args(kind)[0])
    if get_origin(kind) in _UNIONS:
        rest = [each for each in get_args(kind) if each not in (types.NoneType, msgspec.UnsetType)]
        return _plain(rest[0]) if len(rest) == 1 else None
    return kind


def _inside(value: Any, kind: Any, pointer: str, explain: Explain) -> Iterator[FaultAt]:
    """The mistakes in the parts of an object or a list."""
    if isinstance(value, list) and get_origin(kind) in (list, tuple):
        for place, each in enumerate(value):
            yield from _faults(each, get_args(kind)[0], f"{pointer}/{place}", explain)
    elif isinstance(value, dict) and isinstance(kind, type) and issubclass(kind, msgspec.Struct):
        config = kind.__struct_config__
        if config.tag is not None:
            return
        fields = {field.encode_name: field for field in msgspec.structs.fields(kind)}
        for name, each in value.items():
            if field := fields.get(name):
                yield from _faults(each, field.type, f"{pointer}/{name}", explain)
            elif config.forbid_unknown_fields:
                yield FaultAt(f"{pointer}/{name}", "unknown_field")
        for name, field in fields.items():
            if field.required and name not in value:
                yield FaultAt(f"{pointer}/{name}", "missing")
