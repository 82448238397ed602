"""Lists Veltrix's public interface, one line per item, so that tests can detect removals between releases.

Each line starts with the item's kind, such as operation or command. Run this module to print the list.
"""

from __future__ import annotations

import asyncio
import json
import lzma
import re
import sys
from collections.abc import Iterator, Mapping
from enum import Enum
from typing import Any

import yaml
from typer.main import get_command

from tests.support.console.browsing import running_console
from tests.support.docs import pages
from tests.support.paths import RELEASED
from veltrix.adapters.openid import OpenIdProvider
from veltrix.adapters.system import SystemClock
from veltrix.cli.app import app
from veltrix.config.model import FILE_VARIABLE, SETTINGS
from veltrix.domain.mail.kinds import TEMPLATED
from veltrix.observability.catalogue import CATALOGUE
from veltrix.services.notification.mail.custom_text_language import FILTERS
from veltrix.services.notification.mail.custom_texts import VARIABLES

Schema = Mapping[str, Any]
NEWEST_BY_DEFAULT = "processing.rules_version"
"""The setting whose default changes with each new rule."""


def public_interface() -> list[str]:
    """Return all lines, sorted and without duplicates."""
    description, core, page_lines = asyncio.run(_api_description_and_pages())
    lines = {
        *_api(description),
        *_generated_names("client", description),
        *_generated_names("core client", core),
        *page_lines,
        *_webhooks(yaml.safe_load((pages.DOCS / "api/asyncapi.yaml").read_text(encoding="utf-8"))),
        *_commands("veltrix", get_command(app)),
        *_settings(),
        *_metrics(),
        *_mails(),
    }
    return sorted(lines)


def released_interface() -> set[str]:
    """Return the lines of all releases.

    A release's `offered.txt` has the lines that it added. The oldest release with that file also has the
    lines that it inherited.
    """
    (inherited,) = RELEASED.glob("*/offered-inherited.txt.xz")
    added = (file.read_text("utf-8") for file in RELEASED.glob("*/offered.txt"))
    texts = lzma.decompress(inherited.read_bytes()).decode(), *added
    return {line for text in texts for line in text.splitlines()}


async def _api_description_and_pages() -> tuple[Any, Any, list[str]]:
    """Return both OpenAPI descriptions, and a line for each page that users may link to."""
    provider = OpenIdProvider("http://127.0.0.1:9", "veltrix", "secret", "Example", SystemClock())
    async with running_console(provider=provider) as (platform, _, _browser):
        description = (await platform.public.get("/openapi.json")).json()
        core = (await platform.public.get("/openapi-core.json")).json()
        return (
            description,
            core,
            [
                f"page {endpoint.path}"
                for endpoint in platform.service.app.paths.routes
                if endpoint.path not in description["paths"] and "GET" in endpoint.operations
            ],
        )


def fields(schema: Schema, schemas: Schema, prefix: str = "", within: tuple[str, ...] = ()) -> Iterator[str]:
    """Yield a schema's field paths (`rows[].name`) and enum values (`rows[].kind = "x"`)."""
    if "$ref" in schema:
        name = schema["$ref"].rpartition("/")[2]
        if name not in within:
            yield from fields(schemas[name], schemas, prefix, (*within, name))
        return
    values = [*schema.get("enum", ()), *([schema["const"]] if "const" in schema else ())]
    yield from (f"{prefix} = {json.dumps(value)}" for value in values)
    for choice in (option for kind in ("anyOf", "oneOf", "allOf") for option in schema.get(kind, ())):
        yield from fields(choice, schemas, prefix, within)
    for name, inner in schema.get("properties", {}).items():
        path = f"{prefix}.{name}".lstrip(".")
        yield path
        yield from fields(inner, schemas, path, within)
    if "items" in schema:
        yield from fields(schema["items"], schemas, f"{prefix}[]", within)
    if isinstance(schema.get("additionalProperties"), dict):
        yield from fields(schema["additionalProperties"], schemas, f"{prefix}.*".lstrip("."), within)


def _api(description: Schema) -> Iterator[str]:
    schemas = description["components"]["schemas"]
    for path, methods in description["paths"].items():
        for method, operation in methods.items():
            name = f"{method.upper()} {path}"
            yield f"operation {name}"
            yield f"client method {operation['tags'][0]}.{operation['operationId']}"
            for parameter in operation.get("parameters", ()):
                yield f"parameter {name} {parameter['in']} {parameter['name']}"
                for value in fields(parameter["schema"], schemas, parameter["name"]):
                    yield f"parameter {name} {parameter['in']} {value}"
            for media_type, content in operation.get("requestBody", {}).get("content", {}).items():
                yield f"request {name} {media_type}"
                yield from (f"request {name} {field}" for field in fields(content.get("schema", {}), schemas))
            for status, response in operation["responses"].items():
                yield from _response(f"{name} {status}", response, schemas)


def _generated_names(client: str, description: Schema) -> Iterator[str]:
    for name, schema in description["components"]["schemas"].items():
        yield f"{client} class {name}"
        values = schema.get("enum", ())
        for constant, value in zip(schema.get("x-enum-varnames", values), values, strict=True):
            yield f"{client} constant {name}.{constant.upper()} = {value}"


def _response(name: str, response: Schema, schemas: Schema) -> Iterator[str]:
    for media_type, content in response.get("content", {}).items():
        if media_type == "application/problem+json":
            yield from (
                f"problem {example['value']['type']}" for example in content.get("examples", {}).values()
            )
            yield from (f"problem field {field}" for field in fields(content.get("schema", {}), schemas))
        else:
            yield f"response {name} {media_type}"
            yield from (f"response {name} {field}" for field in fields(content.get("schema", {}), schemas))


def _webhooks(description: Schema) -> Iterator[str]:
    parts = description["components"]
    for name, message in parts["messages"].items():
        yield f"webhook {name}"
        for part in ("payload", "headers"):
            shape = message[part]
            yield from (f"webhook {part} {field}" for field in fields(shape, parts["schemas"]))


def _commands(name: str, command: Any) -> Iterator[str]:
    yield f"command {name}"
    for parameter in command.params:
        names = [*parameter.opts, *parameter.secondary_opts]
        yield from (f"command {name} {option}" for option in names)
        annotation = parameter.type_descriptor.annotation
        if isinstance(annotation, type) and issubclass(annotation, Enum):
            yield from (f"command {name} {names[0]} = {choice.value}" for choice in annotation)
        if parameter.envvar:
            yield f"variable {parameter.envvar}"
    for subname, subcommand in getattr(command, "commands", {}).items():
        yield from _commands(f"{name} {subname}", subcommand)


def _settings() -> Iterator[str]:
    yield f"variable {FILE_VARIABLE}"
    for setting in SETTINGS.values():
        yield f"setting {setting.key}"
        yield f"variable {setting.variable}"
        if setting.default is not None and setting.key != NEWEST_BY_DEFAULT:
            yield f"setting {setting.key} is {json.dumps(setting.kind.show(setting.default))} by default"
        if re.fullmatch(r'"[^"]+"( or "[^"]+")+', setting.kind.description):
            yield from (
                f"setting {setting.key} = {value}" for value in setting.kind.description.split(" or ")
            )


def _metrics() -> Iterator[str]:
    for metric in CATALOGUE:
        yield f"metric {metric.exposed} ({metric.type.value})"
        yield from (f"metric {metric.exposed} label {label}" for label in metric.labels)


def _mails() -> Iterator[str]:
    yield from (f"mail template {kind.value}" for kind in TEMPLATED)
    yield from (f"mail variable {variable.name}" for variable in VARIABLES)
    yield from (f"mail filter {name}" for name in FILTERS)


if __name__ == "__main__":
    sys.stdout.write("\n".join([*public_interface(), ""]))
