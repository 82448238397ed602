"""Describes enumerations so that generated clients keep working when a release adds values."""

from __future__ import annotations

import tomllib
from importlib.resources import files
from typing import Final

import msgspec

from veltrix.services.registration.openapi_schemas import Schema

_ANY_STRING: Final = {"type": "string"}


def name_constants(components: dict[str, Schema]) -> None:
    """Name the constants that client generators create for the values of enumerations.

    The names must be unique across enumerations, because Go puts them all into one namespace. A name
    therefore begins with the name of its enumeration. The exceptions are the values in frozen_enums.toml,
    which have no prefix in the alphabetically first enumeration that lists them. Because that file never
    changes, a new value never renames an existing constant.
    """
    frozen = tomllib.loads((files("veltrix.services.registration") / "frozen_enums.toml").read_text("utf-8"))
    used_names: set[str] = set()
    for name, schema in sorted(components.items()):
        constants = []
        for value in schema.get("enum", ()):
            short_name = value.upper().replace("-", "_")
            is_short = value in frozen.get(name, "").split() and short_name not in used_names
            constants.append(short_name if is_short else f"{name.upper()}_{short_name}")
        if constants != [value.upper() for value in schema.get("enum", ())]:
            schema["x-enum-varnames"] = constants
        used_names.update(constants)


def with_open_enums(description: bytes) -> bytes:
    """Return an OpenAPI description in which a field with listed values may also be any other string.

    This form is optional, because openapi-generator would wrap each of these fields in a new class.
    """
    document = msgspec.json.decode(description)
    components = document["components"]["schemas"]

    def is_enum(schema: Schema) -> bool:
        """Whether the schema lists values, itself or in the component that it refers to."""
        component_name = schema.get("$ref", "").rpartition("/")[2]
        return "enum" in components.get(component_name, schema)

    def open_up(schema: Schema, title: str) -> None:
        """Rewrite an enumeration in place as `anyOf: [enumeration, any string]`, also in lists and maps."""
        for variant in schema.get("anyOf", [schema]):
            for keyword, inner_title in (
                ("items", f"{title}_item"),
                ("additionalProperties", "AdditionalProperty"),
            ):
                if isinstance(variant.get(keyword), dict):
                    open_up(variant[keyword], inner_title)
        if "enum" in schema:  # the title keeps the name that openapi-python-client gives to the class
            schema["anyOf"] = [{"title": title, "type": "string", "enum": schema.pop("enum")}]
        elif is_enum(schema):
            schema["anyOf"] = [{"$ref": schema.pop("$ref")}]
        if any(map(is_enum, schema.get("anyOf", ()))):
            schema["anyOf"].append(_ANY_STRING)

    for component in components.values():
        for field, schema in component.get("properties", {}).items():
            open_up(schema, field)
    return msgspec.json.encode(document)
