"""JSON Schemas of request and response bodies.

msgspec generates them from the types. This module adds what client generators need: the format of times
and the values of enumerations, by field name. Defaults move to the description, because generators treat a
field with a default as always present.
"""

from __future__ import annotations

import inspect
import json
import tomllib
from collections.abc import Iterable, Iterator
from copy import deepcopy
from functools import cache
from importlib.resources import files
from typing import Any, Final

import msgspec

from veltrix.domain.circuit_breakers import TargetState
from veltrix.domain.event import EventStatus
from veltrix.domain.outcomes import Outcome
from veltrix.domain.registration import SHOWN, RegistrationStatus, Source
from veltrix.ports.notification.channel import Sent
from veltrix.ports.notification.notices import NoticeStatus
from veltrix.ports.notification.settings import OnUnknown, Reason, Scheme

Schema = dict[str, Any]

_REFERENCE: Final = "#/components/schemas/{name}"
_TIMES: Final = frozenset({"at", "hold_deadline", "log_time", "since", "time", "until"})
_LOCAL_TIMES: Final = frozenset({"starts_at", "ends_at", "next_at", "planned_at"})
_NO_INSTANTS: Final = frozenset({("KeptInvoice", "until"), ("ProgrammeItem", "time")})
_OF_EVENTS: Final = frozenset({"DateTogetherOut", "EventIn", "EventOut", "SeriesOut", "SeriesDateOut"})

_SEAT: Final = ("active", "held", "waiting", "cancelled")
CHOICES: Final[dict[tuple[str, str], Iterable[str]]] = {
    ("AttemptOut", "outcome"): Sent,
    ("ContactState", "state"): TargetState,
    ("EndpointOut", "on_unknown"): OnUnknown,
    ("EventOut", "status"): [each for each in EventStatus if each is not EventStatus.DELETED],
    ("Health", "status"): ("live", "ready", "not_ready"),
    ("JobOut", "status"): ("preview", "waiting", "running", "done", "stopped", "failed"),
    ("KeptAttempt", "outcome"): Sent,
    ("KeptChoice", "reason"): Reason,
    ("KeptDecision", "outcome"): Outcome,
    ("KeptNotice", "status"): NoticeStatus,
    ("MessageOut", "status"): ("draft", "scheduled", "sending", "sent", "stopped"),
    ("Preview", "source"): ("draft", "yours", "standard"),
    ("PublicEvent", "status"): EventStatus,
    ("PublicRegistration", "source"): Source,
    ("PublicRegistration", "status"): RegistrationStatus,
    ("PublicSeat", "status"): _SEAT,
    ("RegistrationOut", "source"): Source,
    ("RegistrationOut", "status"): SHOWN,
    ("RowReport", "result"): ("accepted", "refused", "undecided", "invalid", "failed"),
    ("RowReport", "status"): SHOWN,
    ("SeatOut", "status"): _SEAT,
    ("SecretOut", "scheme"): Scheme,
    ("Undecided", "status"): ("undecided",),
}
"""The values of fields that are plain strings in the code. They are not components of their own, because some
generators put the constants of all components into one namespace, and `cancelled` is in many sets."""


def schemas_of(types: Iterable[Any]) -> tuple[list[Schema], dict[str, Schema]]:
    """The schemas of types and the components that they refer to. Docstrings become descriptions."""
    made, components = msgspec.json.schema_components(types, ref_template=_REFERENCE)
    for name, schema in components.items():
        if "description" in schema:  # Python before 3.13 keeps the source's indentation
            schema["description"] = inspect.cleandoc(schema["description"])
        if "enum" in schema:
            schema["type"] = "string"
        for field, each in schema.get("properties", {}).items():
            if _is_time(name, field):
                for text in _strings(each):
                    text["format"] = "date-time"
            if (name, field) in CHOICES:
                each["enum"] = [str(choice) for choice in CHOICES[name, field]]
            if "$ref" not in each and (meaning := _meaning(name, field)):
                each.setdefault("description", meaning)
            _describe_default(each)
    _name_enum_values(components)
    return list(made), components


@cache
def _meanings() -> dict[str, dict[str, str]]:
    """What fields mean: in each type, and in `every` one."""
    return tomllib.loads((files("veltrix.server") / "field_meanings.toml").read_text("utf-8"))


def _meaning(component: str, field: str) -> str | None:
    known = _meanings()
    own = known.get(component, {}) | known.get(component.removesuffix("In").removesuffix("Out"), {})
    return own.get(field) or known["every"].get(field)


def patch_of(name: str, components: dict[str, Schema]) -> Schema:
    """A component for the JSON Merge Patch (RFC 7396) of another component.

    Every field is optional, `null` removes an optional one, and nested objects are patches too.
    """
    patch = name.removesuffix("In") + "Patch"
    reference = {"$ref": _REFERENCE.format(name=patch)}
    if patch in components:
        return reference
    whole = components[name]
    made = deepcopy(whole) | {"title": patch, "required": []}
    made["description"] = f"What changes of `{name}`. What is not named stays, and `null` removes."
    components[patch] = made
    for field, each in made["properties"].items():
        made["properties"][field] = _patched(each, components, removable=field not in whole["required"])
    return reference


def _patched(schema: Schema, components: dict[str, Schema], *, removable: bool) -> Schema:
    """The schema of a field in a patch. Lists are replaced as a whole."""
    variants = schema.get("anyOf")
    if variants is not None:
        schema["anyOf"] = [_patched(each, components, removable=False) for each in variants]
    elif "$ref" in schema:
        name = schema["$ref"].rpartition("/")[2]
        if components[name].get("type") == "object":
            schema = schema | patch_of(name, components)
    elif isinstance(schema.get("additionalProperties"), dict):
        named = _patched(schema["additionalProperties"], components, removable=True)
        schema["additionalProperties"] = named
    if not removable or {"type": "null"} in schema.get("anyOf", ()):
        return schema
    if "anyOf" in schema:
        schema["anyOf"].append({"type": "null"})
        return schema
    said = {"description": schema.pop("description")} if "description" in schema else {}
    return {"anyOf": [schema, {"type": "null"}]} | said


def _is_time(component: str, field: str) -> bool:
    """Whether a field is an instant (RFC 3339), and not a local time or a day."""
    if component in _OF_EVENTS and field in _LOCAL_TIMES:
        return False
    if (component.removesuffix("In").removesuffix("Out"), field) in _NO_INSTANTS:
        return False
    return field in _TIMES or field.endswith("_at")


def _strings(schema: Schema) -> Iterator[Schema]:
    """The string variants of a field's schema."""
    for each in schema.get("anyOf", [schema]):
        if each.get("type") == "string":
            yield each


def _describe_default(schema: Schema) -> None:
    """Move a default into the description. Empty defaults are dropped."""
    default = schema.pop("default", None)
    if default not in (None, "", [], {}):
        said = schema.get("description")
        schema["description"] = (f"{said}. " if said else "") + f"Default: `{json.dumps(default)}`."


def _name_enum_values(components: dict[str, Schema]) -> None:
    """Name constants whose values are no names, such as `check-in`, and those of two enumerations, because Go
    has one namespace for all."""
    taken: set[str] = set()
    for name, schema in sorted(components.items()):
        plain = [str(value).upper() for value in schema.get("enum", ())]
        words = [each.replace("-", "_") for each in plain]
        names = [f"{name.upper()}_{each}" if each in taken else each for each in words]
        if names != plain:
            schema["x-enum-varnames"] = names
        taken.update(names)
