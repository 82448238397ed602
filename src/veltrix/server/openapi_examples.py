"""Examples of answers for `/openapi.json`, made from the answers' schemas and what their fields contain."""

from __future__ import annotations

import json
import tomllib
from functools import cache
from importlib.resources import files
from typing import Any, Final

from veltrix.server.openapi_schemas import Schema

_TIME: Final = "2031-09-01T10:00:00Z"
_EMPTY: Final = {"array": [], "boolean": False, "integer": 1, "number": 1, "object": {}}
_TYPES: Final = {str: ("string",), bool: ("boolean",), int: ("integer", "number"), float: ("number",)}
UNKNOWN: Final = "An example of"
"""What the example of a text begins with that field_examples.toml does not know. Tests find it."""
_FILES: Final = {
    "application/x-ndjson": '{"id": "reg_c0ffee5f0c4f7a1b2d4e6f8a9b0c1d2e", "name": "Ada Lovelace"}\n',
    "application/xml": '<?xml version="1.0" encoding="UTF-8"?>\n<Document/>\n',
    "image/svg+xml": '<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 29 29"/>',
    "text/csv": "id,name,email\nreg_c0ffee5f0c4f7a1b2d4e6f8a9b0c1d2e,Ada Lovelace,ada@example.org\n",
    "text/html": "<!doctype html>\n<title>Autumn evening</title>\n",
}
"""The beginnings of files. Those that are no text have no example."""


def file_example(media_type: str) -> dict[str, str]:
    """The `example` of a file, if it is text."""
    text = _FILES.get(media_type)
    return {} if text is None else {"example": text}


def lines_example(media_type: str, value: Any) -> str:
    """A value as a stream of lines or of events has it."""
    text = json.dumps(value, ensure_ascii=False)
    return f"data: {text}\n\n" if media_type == "text/event-stream" else f"{text}\n"


class Examples:
    """Makes an example of each component."""

    def __init__(self, components: dict[str, Schema]) -> None:
        self._components = components
        self._made: dict[str, Any] = {}

    def of(self, schema: Schema, component: str = "", field: str = "") -> Any:
        """An example of what the schema describes, which is a field of a component or a whole answer."""
        if "$ref" in schema:
            return self._component(schema["$ref"].rpartition("/")[2])
        if "anyOf" in schema:
            return self.of(
                next(each for each in schema["anyOf"] if each != {"type": "null"}), component, field
            )
        if schema.get("examples") or schema.get("enum"):
            return (schema.get("examples") or schema["enum"])[0]
        kind = schema.get("type")
        if kind == "array" and "items" in schema:
            return [self.of(schema["items"], component, field)]
        if kind == "string":
            if schema.get("format") == "date-time":
                return _TIME
            return f"{UNKNOWN} {component}.{field}"
        return _EMPTY[str(kind)]

    def _component(self, name: str) -> Any:
        if name not in self._made:
            schema = self._components[name]
            self._made[name] = self._object(name, schema) if "properties" in schema else self.of(schema, name)
        return self._made[name]

    def _object(self, name: str, schema: Schema) -> dict[str, Any]:
        known = _known(name)
        made: dict[str, Any] = {}
        for field, each in schema["properties"].items():
            if field in known["left_out"]:
                continue
            if field in known["null"]:
                made[field] = None
            elif field in known and self._fits(known[field], each):
                made[field] = known[field]
            else:
                made[field] = self.of(each, name, field)
        return made

    def _fits(self, value: Any, schema: Schema) -> bool:
        """Whether the schema allows a value: the same name may mean a text here and a list there."""
        if "$ref" in schema:
            schema = self._components[schema["$ref"].rpartition("/")[2]]
        if "anyOf" in schema:
            return any(self._fits(value, each) for each in schema["anyOf"])
        if "enum" in schema:
            return value in schema["enum"]
        if isinstance(value, dict) and schema.get("type") == "object":
            known, others = (
                schema.get("properties", {}),
                schema.get("additionalProperties", not schema.get("properties")),
            )
            inside = [known.get(name, others) for name in value]
            return all(
                each is True or (each is not False and self._fits(value[name], each))
                for name, each in zip(value, inside, strict=True)
            )
        if isinstance(value, list) and schema.get("type") == "array":
            return all(self._fits(each, schema["items"]) for each in value)
        return schema.get("type") in _TYPES.get(type(value), ())


@cache
def _all() -> dict[str, dict[str, Any]]:
    return tomllib.loads((files("veltrix.server") / "field_examples.toml").read_text("utf-8"))


@cache
def _known(component: str) -> dict[str, Any]:
    """What the fields of a component contain, with `null` and `left_out`."""
    tables = [
        _all()["every"],
        _all().get(component.removesuffix("In").removesuffix("Out"), {}),
        _all().get(component, {}),
    ]
    known: dict[str, Any] = {}
    for table in tables:
        known |= table
    return known | {
        name: [each for table in tables for each in table.get(name, ())] for name in ("null", "left_out")
    }
