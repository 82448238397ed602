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
from veltrix.domain.events.event import EventStatus
from veltrix.domain.orders.registration import VISIBLE_STATUSES, RegistrationStatus, Source
from veltrix.domain.outcomes import Outcome
from veltrix.ports.notification.channel import SendOutcome
from veltrix.ports.notification.notices import TOGETHER, UNSENT, NoticeStatus
from veltrix.ports.notification.settings import OnUnknown, Reason, Scheme

Schema = dict[str, Any]

_REFERENCE: Final = "#/components/schemas/{name}"
_INSTANT_FIELDS: Final = frozenset(
    {"at", "hold_deadline", "log_time", "overdue_since", "respond_by", "since", "time", "until"}
)
_LOCAL_TIME_FIELDS: Final = frozenset({"starts_at", "ends_at", "next_at", "planned_at"})
_NON_INSTANT_FIELDS: Final = frozenset(
    {("EntryHoursBody", "until"), ("KeptInvoice", "until"), ("ProgrammeItem", "time")}
)
_LOCAL_TIME_COMPONENTS: Final = frozenset(
    {
        "AnnouncedChange",
        "DateTogetherOut",
        "DayIn",
        "DayOut",
        "DayRuleIn",
        "MailboxRegistration",
        "MoveDayBody",
        "PublicDay",
        "RescheduleBody",
        "EarlierEvent",
        "NewsEvent",
        "EventIn",
        "EventOut",
        "OtherDateOut",
        "OtherEvent",
        "SeriesOut",
        "SeriesDateOut",
        "PublicSeriesDate",
    }
)

_STANDARD_FIELDS: Final = {
    "amount_minor": "The amount in minor units of the currency, such as cents",
    "changed_at": "When it was last changed",
    "created_at": "When it was created",
    "currency": "The ISO 4217 currency code, such as `EUR`",
    "id": "The unique id",
    "idempotency_key": "Repeat the request with this key to get the same response",
    "items": "The entries",
    "next_cursor": "Send it as `cursor` for the next page; null at the end",
}
"""The descriptions of fields that mean the same in every type. field_meanings.toml describes the others."""


def _requires(*fields: str, **constraints: Any) -> Schema:
    """Return a schema that requires these fields.

    It allows additional properties explicitly, because some validators otherwise forbid them.
    """
    properties = dict.fromkeys(fields, constraints)
    return {"required": list(fields), "properties": properties, "additionalProperties": True}


_POOLS_OR_HALL: Final = {"if": _requires("hall", type="string", minLength=1), "else": _requires("pools")}
_CONDITIONS: Final[dict[str, Schema]] = {
    "ActionBody": {"if": _requires("action", const="return_part"), "then": _requires("percent")},
    "CancelBody": {
        "if": _requires("together", type="array", items={}, minItems=1),
        "then": _requires("seat"),
    },
    "CheckInBody": {"if": _requires("ticket"), "else": _requires("seat", "holder")},
    "EraseBody": {"if": _requires("registration", minLength=1), "else": _requires("email")},
    "EventIn": {
        "if": _requires("days", type=["array", "object"], items={}, minItems=1),
        "then": _POOLS_OR_HALL,
        "else": _requires("starts_at", "ends_at") | _POOLS_OR_HALL,
    },
    "InvoiceDetails": {
        "if": _requires("receipts", const=True),
        "else": _requires("street", "city", "country", minLength=1)
        | {"anyOf": [_requires(field, minLength=1) for field in ("vat_id", "tax_number")]},
    },
}
"""Fields that are required only in some cases, which types cannot express."""
OPERATION_CONDITIONS: Final[dict[str, Schema]] = {
    "recordDatesPayment": {"if": _requires("mistaken", const=True), "then": _requires("payment")},
}
"""Fields that one operation requires, although other operations with the same type of body do not."""

_TICKET_STATUSES: Final = ("active", "held", "waiting", "cancelled")
FIELD_ENUMS: Final[dict[tuple[str, str], Iterable[str]]] = {
    ("AttemptOut", "outcome"): SendOutcome,
    ("ContactState", "state"): TargetState,
    ("EndpointOut", "on_unknown"): OnUnknown,
    ("EventOut", "status"): [status for status in EventStatus if status is not EventStatus.DELETED],
    ("Health", "status"): ("live", "ready", "not_ready"),
    ("JobOut", "status"): ("preview", "waiting", "running", "done", "stopped", "failed"),
    ("KeptAttempt", "outcome"): SendOutcome,
    ("KeptChoice", "reason"): Reason,
    ("KeptDecision", "outcome"): Outcome,
    ("KeptNotice", "status"): (*NoticeStatus, TOGETHER, UNSENT),
    ("MessageOut", "status"): ("draft", "scheduled", "sending", "sent", "stopped"),
    ("Preview", "source"): ("draft", "yours", "standard"),
    ("PublicEvent", "status"): EventStatus,
    ("PublicRegistration", "source"): Source,
    ("PublicRegistration", "status"): RegistrationStatus,
    ("PublicSeat", "status"): _TICKET_STATUSES,
    ("RegistrationOut", "source"): Source,
    ("RegistrationOut", "status"): VISIBLE_STATUSES,
    ("RowReport", "result"): ("accepted", "refused", "undecided", "invalid", "failed"),
    ("RowReport", "status"): VISIBLE_STATUSES,
    ("SeatOut", "status"): _TICKET_STATUSES,
    ("SecretOut", "scheme"): Scheme,
    ("Undecided", "status"): ("undecided",),
}
"""The values of fields that are plain strings in the code. They are not components of their own, because some
generators put the constants of all components into one namespace, and `cancelled` is in many sets."""


def schemas_of(types: Iterable[Any]) -> tuple[list[Schema], dict[str, Schema]]:
    """The schemas of types and the components that they refer to. Docstrings become descriptions."""
    schemas, components = msgspec.json.schema_components(types, ref_template=_REFERENCE)
    for name, schema in components.items():
        if "description" in schema:  # Python before 3.13 keeps the source's indentation
            schema["description"] = inspect.cleandoc(schema["description"])
        if "enum" in schema:
            schema["type"] = "string"
        schema.update(_CONDITIONS.get(name, {}))
        for field, field_schema in schema.get("properties", {}).items():
            if _is_instant(name, field):
                for string_schema in _string_variants(field_schema):
                    string_schema["format"] = "date-time"
            if (name, field) in FIELD_ENUMS:
                field_schema["enum"] = [str(choice) for choice in FIELD_ENUMS[name, field]]
            description = field_descriptions().get((name, field), _STANDARD_FIELDS.get(field))
            if description and "$ref" not in field_schema:
                field_schema.setdefault("description", description)
            _describe_default(field_schema)
    return list(schemas), components


@cache
def field_descriptions() -> dict[tuple[str, str], str]:
    """The descriptions in field_meanings.toml, by component and field."""
    meanings = tomllib.loads(
        (files("veltrix.services.registration") / "field_meanings.toml").read_text("utf-8")
    )
    return {
        (component, field): description
        for field, descriptions in meanings.items()
        for components, description in descriptions.items()
        for component in components.split()
    }


def merge_patch_schema(name: str, components: dict[str, Schema]) -> Schema:
    """A component for the JSON Merge Patch (RFC 7396) of another component.

    Every field is optional, `null` removes an optional one, and nested objects are patches too.
    """
    patch_name = name.removesuffix("In") + "Patch"
    reference = {"$ref": _REFERENCE.format(name=patch_name)}
    if patch_name in components:
        return reference
    original = components[name]
    patch_schema = deepcopy(original) | {"title": patch_name, "required": []}
    for keyword in _CONDITIONS.get(name, {}):
        del patch_schema[keyword]
    patch_schema["description"] = f"A merge patch for `{name}`. Omitted fields are kept; `null` removes one."
    components[patch_name] = patch_schema
    for field, field_schema in patch_schema["properties"].items():
        patch_schema["properties"][field] = _patch_field_schema(
            field_schema, components, removable=field not in original["required"]
        )
    return reference


def _patch_field_schema(schema: Schema, components: dict[str, Schema], *, removable: bool) -> Schema:
    """The schema of a field in a patch. Lists are replaced as a whole."""
    variants = schema.get("anyOf")
    if variants is not None:
        schema["anyOf"] = [_patch_field_schema(variant, components, removable=False) for variant in variants]
    elif "$ref" in schema:
        name = schema["$ref"].rpartition("/")[2]
        if components[name].get("type") == "object":
            schema = schema | merge_patch_schema(name, components)
    elif isinstance(schema.get("additionalProperties"), dict):
        value_schema = _patch_field_schema(schema["additionalProperties"], components, removable=True)
        schema["additionalProperties"] = value_schema
    if not removable or {"type": "null"} in schema.get("anyOf", ()):
        return schema
    if "anyOf" in schema:
        schema["anyOf"].append({"type": "null"})
        return schema
    description = {"description": schema.pop("description")} if "description" in schema else {}
    return {"anyOf": [schema, {"type": "null"}]} | description


def _is_instant(component: str, field: str) -> bool:
    """Whether a field is an instant (RFC 3339), and not a local time or a day."""
    if component in _LOCAL_TIME_COMPONENTS and field in _LOCAL_TIME_FIELDS:
        return False
    if (component.removesuffix("In").removesuffix("Out"), field) in _NON_INSTANT_FIELDS:
        return False
    return field in _INSTANT_FIELDS or field.endswith("_at")


def _string_variants(schema: Schema) -> Iterator[Schema]:
    """The string variants of a field's schema."""
    for variant in schema.get("anyOf", [schema]):
        if variant.get("type") == "string":
            yield variant


def _describe_default(schema: Schema) -> None:
    """Move a default into the description. Empty defaults are dropped."""
    default = schema.pop("default", None)
    if default not in (None, "", [], {}):
        description = schema.get("description")
        sentence = f"Default: `{json.dumps(default)}`."
        schema["description"] = f"{description}. {sentence}" if description else sentence
