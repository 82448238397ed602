"""Generates the example responses in `/openapi.json` from the response schemas and the sample values in
field_examples.toml."""

from __future__ import annotations

import json
import tomllib
from functools import cache
from importlib.resources import files
from typing import Any, Final

from veltrix.services.registration.openapi_schemas import Schema

_EXAMPLE_TIME: Final = "2031-09-01T10:00:00Z"
_DEFAULT_BY_TYPE: Final = {"array": [], "boolean": False, "integer": 1, "number": 1, "object": {}}
_JSON_TYPES: Final = {str: ("string",), bool: ("boolean",), int: ("integer", "number"), float: ("number",)}
MISSING_EXAMPLE_PREFIX: Final = "An example of"
"""The prefix of the placeholder for a string field that field_examples.toml lacks. Tests search for it."""
_FILE_EXAMPLES: Final = {
    "application/x-ndjson": '{"id": "reg_c0ffee5f0c4f7a1b2d4e6f8a9b0c1d2e", "name": "Ada Lovelace"}\n',
    "application/xml": '<?xml version="1.0" encoding="UTF-8"?>\n<Document/>\n',
    "image/svg+xml": '<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 29 29"/>',
    "text/csv": "id,name,email\nreg_c0ffee5f0c4f7a1b2d4e6f8a9b0c1d2e,Ada Lovelace,ada@example.org\n",
    "text/plain": "322722fe27153eca047a0433c9cdc672f30879dea45d7fc9e9fa0ef373085c02\n",
    "text/html": "<!doctype html>\n<title>Autumn evening</title>\n",
}
"""Example content by media type. Binary types have no example."""


def file_example(media_type: str) -> dict[str, str]:
    """Return the OpenAPI `example` entry for a text media type, or an empty dict for other types."""
    text = _FILE_EXAMPLES.get(media_type)
    return {} if text is None else {"example": text}


def stream_example(media_type: str, value: Any) -> str:
    """Format a value as one NDJSON line or one server-sent event."""
    text = json.dumps(value, ensure_ascii=False)
    return f"data: {text}\n\n" if media_type == "text/event-stream" else f"{text}\n"


class ExampleBuilder:
    """Builds and caches an example for each schema component."""

    def __init__(self, components: dict[str, Schema]) -> None:
        self._components = components
        self._cache: dict[str, Any] = {}

    def of(self, schema: Schema, component: str = "", field: str = "") -> Any:
        """Return an example value for a schema.

        If it describes a field, `component` and `field` name the field.
        """
        if "$ref" in schema:
            return self._component(schema["$ref"].rpartition("/")[2])
        if "anyOf" in schema:
            return self.of(
                next(variant for variant in schema["anyOf"] if variant != {"type": "null"}), component, field
            )
        if schema.get("examples") or schema.get("enum"):
            return (schema.get("examples") or schema["enum"])[0]
        json_type = schema.get("type")
        if json_type == "array" and "items" in schema:
            return [self.of(schema["items"], component, field)]
        if json_type == "string":
            if schema.get("format") == "date-time":
                return _EXAMPLE_TIME
            return f"{MISSING_EXAMPLE_PREFIX} {component}.{field}"
        return _DEFAULT_BY_TYPE[str(json_type)]

    def _component(self, name: str) -> Any:
        if name not in self._cache:
            schema = self._components[name]
            self._cache[name] = (
                self._object(name, schema) if "properties" in schema else self.of(schema, name)
            )
        return self._cache[name]

    def _object(self, name: str, schema: Schema) -> dict[str, Any]:
        samples = _samples_for(name)
        example: dict[str, Any] = {}
        for field, field_schema in schema["properties"].items():
            if field in samples["left_out"]:
                continue
            if field in samples["null"]:
                example[field] = None
            elif field in samples and self._matches_schema(samples[field], field_schema):
                example[field] = samples[field]
            else:
                example[field] = self.of(field_schema, name, field)
        return example

    def _matches_schema(self, value: Any, schema: Schema) -> bool:
        """Whether a value matches the schema. The same field name may be a string in one component and a list
        in another."""
        if "$ref" in schema:
            schema = self._components[schema["$ref"].rpartition("/")[2]]
        if "anyOf" in schema:
            return any(self._matches_schema(value, variant) for variant in schema["anyOf"])
        if "enum" in schema:
            return value in schema["enum"]
        if isinstance(value, dict) and schema.get("type") == "object":
            properties = schema.get("properties", {})
            additional = schema.get("additionalProperties", not properties)
            for name, member in value.items():
                # In JSON Schema, True allows any value and False allows none.
                member_schema = properties.get(name, additional)
                if member_schema is True:
                    continue
                if member_schema is False or not self._matches_schema(member, member_schema):
                    return False
            return True
        if isinstance(value, list) and schema.get("type") == "array":
            return all(self._matches_schema(item, schema["items"]) for item in value)
        return schema.get("type") in _JSON_TYPES.get(type(value), ())


@cache
def _load_samples() -> dict[str, dict[str, Any]]:
    return tomllib.loads((files("veltrix.services.registration") / "field_examples.toml").read_text("utf-8"))


@cache
def _samples_for(component: str) -> dict[str, Any]:
    """The sample values of a component's fields, plus the lists `null` and `left_out` of fields to set to
    null or omit."""
    # Later tables override earlier ones. The table "every" applies to all components.
    tables = [
        _load_samples()["every"],
        _load_samples().get(component.removesuffix("In").removesuffix("Out"), {}),
        _load_samples().get(component, {}),
    ]
    samples: dict[str, Any] = {}
    for table in tables:
        samples |= table
    return samples | {
        name: [field for table in tables for field in table.get(name, ())] for name in ("null", "left_out")
    }
