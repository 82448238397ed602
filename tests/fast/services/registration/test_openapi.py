"""Tests that the OpenAPI description is complete, consistent and backward compatible, and that the
interactive API page covers it.

A problem code identifies a kind of error response, and `STATUS` maps each code to its HTTP status.
`deciding=False` starts the server without its command processor.
"""

from __future__ import annotations

import json
import re
import tomllib
from importlib.resources import files

import jsonschema_rs
import msgspec
import pytest

from tests.support.paths import GOLDEN
from tests.support.platform import Platform, running_platform
from tests.support.released.removed import REMOVED_OPERATIONS, REMOVED_SCHEMAS
from veltrix.adapters.memory import MemoryMembers
from veltrix.domain.events.event import EventStatus
from veltrix.domain.orders.registration import VISIBLE_STATUSES
from veltrix.foundation.web.problem_codes import STATUS
from veltrix.ports.registration import ConsolePorts
from veltrix.services.registration.openapi_enums import name_constants
from veltrix.services.registration.openapi_examples import MISSING_EXAMPLE_PREFIX
from veltrix.services.registration.openapi_schemas import FIELD_ENUMS, field_descriptions

pytestmark = pytest.mark.extended

APP = Platform().service.app


async def fetch_openapi(platform):
    response = await platform.public.get("/openapi.json")
    assert response.status_code == 200
    return response.json()


async def test_description_lists_exactly_the_documented_routes():
    async with running_platform(deciding=False) as platform:
        described_paths = (await fetch_openapi(platform))["paths"]
        served = {
            (endpoint.path, method)
            for endpoint in platform.service.app.paths.routes
            for method, operation in endpoint.operations.items()
            if operation.documented
        }
        listed = {(path, method.upper()) for path, methods in described_paths.items() for method in methods}
        assert listed == served
        assert all(path.startswith(("/v1/", "/livez", "/readyz")) for path, _ in listed)


async def test_every_schema_reference_resolves_and_every_schema_is_used():
    async with running_platform(deciding=False) as platform:
        text = (await platform.public.get("/openapi.json")).text
        referenced = set(re.findall(r'"#/components/schemas/(\w+)"', text))
        assert referenced == set(msgspec.json.decode(text)["components"]["schemas"])


async def test_every_operation_has_a_unique_id_a_summary_and_consistent_responses():
    async with running_platform(deciding=False) as platform:
        seen = set()
        for methods in (await fetch_openapi(platform))["paths"].values():
            for operation in methods.values():
                assert operation["operationId"] not in seen
                seen.add(operation["operationId"])
                assert operation["summary"]
                assert any(status < "400" for status in operation["responses"])
                for status, response in operation["responses"].items():
                    content = response.get("content", {}).get("application/problem+json")
                    for code, example in (content or {"examples": {}})["examples"].items():
                        assert example["value"]["status"] == int(status)
                        assert STATUS[code] == int(status) or code == "version_conflict"


def test_every_api_problem_code_is_documented_by_some_operation():
    operations = [
        route_operation for endpoint in APP.paths.routes for route_operation in endpoint.operations.values()
    ]
    from veltrix.services.registration.openapi import problem_codes

    codes = {code for operation in operations for code in problem_codes(operation)}
    assert set(STATUS) - codes <= {
        *("not_found", "method_not_allowed", "form_expired", "single_events_only"),
        *(
            "unknown_member",
            "already_member",
            "last_owner",
            "too_many_members",
            "openid_refused",
            "openid_unknown",
            "passkey_refused",
            "too_many_passkeys",
            "dates_updating",
        ),  # console only
    }


async def test_request_examples_match_their_types():
    operations = [
        route_operation for endpoint in APP.paths.routes for route_operation in endpoint.operations.values()
    ]
    bodies = [shape for operation in operations for shape in operation.body if shape.type is not None]
    assert bodies
    for shape in bodies:
        assert msgspec.convert(shape.example, shape.type) is not None


def test_every_success_has_a_valid_example():
    """Binary responses are exempt. `field_examples.toml` must not mention removed fields.

    That file has a table per schema, and the table `every` for all schemas. The keys `null` and `left_out`
    list the fields that are null or omitted in an example.
    """
    description = Platform(console=ConsolePorts(MemoryMembers())).service.description
    components = description["components"]
    used_examples = set()
    schemas, examples_by_response = {}, {}
    for methods in description["paths"].values():
        for operation in methods.values():
            for status, response in operation["responses"].items():
                for media_type, entry in response.get("content", {}).items() if status < "300" else ():
                    where = f"{operation['operationId']} {status} {media_type}"
                    schema = entry["schema"]
                    if not media_type.startswith(("application/json", "application/x-ndjson", "text/")):
                        continue
                    example_names = [
                        value["$ref"].rpartition("/")[2] for value in entry.get("examples", {}).values()
                    ]
                    examples = [components["examples"][name]["value"] for name in example_names] or [
                        entry["example"]
                    ]
                    used_examples |= set(example_names)
                    if "contentSchema" in schema:
                        schema = schema["contentSchema"]
                        examples = [json.loads(text.strip().removeprefix("data: ")) for text in examples]
                    schemas[where], examples_by_response[where] = {"items": schema}, examples
    # One validator for all responses, because each would compile the components again.
    validator = jsonschema_rs.Draft202012Validator(
        {"properties": schemas, "components": components}, validate_formats=True
    )
    errors = validator.iter_errors(examples_by_response)
    assert [f"{error.instance_path[0]}: {error.message}" for error in errors] == []
    fields_without_example = re.findall(
        f'"{MISSING_EXAMPLE_PREFIX} ([^"]+)"', json.dumps(components["examples"])
    )
    assert sorted(set(fields_without_example)) == [], "add them to field_examples.toml"
    assert used_examples == set(components["examples"])
    field_examples = tomllib.loads(
        (files("veltrix.services.registration") / "field_examples.toml").read_text("utf-8")
    )
    schemas = components["schemas"]
    for name, fields in field_examples.items():
        matching_schemas = [schemas[entry] for entry in (name, f"{name}Out", f"{name}In") if entry in schemas]
        schema_fields = {
            field for entry in matching_schemas or schemas.values() for field in entry.get("properties", ())
        }
        example_fields = {*fields.get("null", ()), *fields.get("left_out", ()), *fields} - {
            "null",
            "left_out",
        }
        assert (matching_schemas or name == "every") and example_fields <= schema_fields, (
            name,
            example_fields - schema_fields,
        )


async def test_request_examples_succeed_when_sent():
    async with running_platform() as platform:
        examples = {
            operation["operationId"]: operation["requestBody"]["content"]
            for methods in (await fetch_openapi(platform))["paths"].values()
            for operation in methods.values()
            if "requestBody" in operation
        }
        event = await platform.organizer.post(
            "/v1/events", json=examples["createEvent"]["application/json"]["example"]
        )
        path = f"/v1/events/{event.json()['id']}"
        await platform.organizer.post(f"{path}/open")
        body = examples["register"]["application/json"]["example"]
        created = await platform.public.post(f"{path}/registrations", json=body)
        assert created.status_code == 201
        for media_type in ("application/x-ndjson", "text/csv"):
            sample = examples["importRegistrations"][media_type]["example"]
            report = await platform.organizer.post(
                f"{path}/imports", content=sample, headers={"content-type": media_type}
            )
            assert '"accepted":1' in report.text
        changed = examples["changeRegistration"]["application/json"]["example"]
        link = created.json()["link"]
        assert (await platform.public.patch(f"/v1/registrations/{link}", json=changed)).status_code == 200
        patch = examples["changeEvent"]["application/merge-patch+json"]["example"]
        assert (await platform.organizer.patch(path, json=patch)).status_code == 200


async def test_interactive_page_has_a_form_for_every_operation():
    async with running_platform(deciding=False) as platform:
        page = (await platform.public.get("/docs")).text
        for path, methods in (await fetch_openapi(platform))["paths"].items():
            for method, operation in methods.items():
                assert f'id="{operation["operationId"]}"' in page
                dialog = (await platform.public.get(f"/docs?operation={operation['operationId']}")).text
                assert f'data-method="{method.upper()}" data-path="{path}"' in dialog


RELEASED = msgspec.json.decode((GOLDEN / "api" / "names.json").read_bytes())
"""The operations, parameters, media types, schemas and fields of the first release."""


def test_names_from_the_first_release_still_exist():
    """Generated clients depend on these names."""
    description = Platform().service.description
    operations = {
        operation["operationId"]: (f"{method.upper()} {path}", operation)
        for path, methods in description["paths"].items()
        for method, operation in methods.items()
    }
    for name in RELEASED["operations"].keys() - {removed.name for removed in REMOVED_OPERATIONS}:
        released = RELEASED["operations"][name]
        route, operation = operations[name]
        assert route == released["at"]
        assert {parameter["name"] for parameter in operation["parameters"]} >= set(released["parameters"])
        assert set(operation.get("requestBody", {"content": ()})["content"]) >= set(released["bodies"])
        for status, media_types in released["answers"].items():
            assert set(operation["responses"][status].get("content", ())) >= set(media_types)
    schemas = description["components"]["schemas"]
    for name in RELEASED["schemas"].keys() - REMOVED_SCHEMAS:
        released = RELEASED["schemas"][name]
        assert set(schemas[name].get("enum", schemas[name].get("properties", ()))) >= set(released), name


def test_event_patch_schema_has_all_fields_as_optional():
    schemas = Platform().service.description["components"]["schemas"]
    patch, full_schema = schemas["EventPatch"], schemas["EventIn"]
    assert set(patch["properties"]) == set(full_schema["properties"])
    assert patch["required"] == []
    removable = {
        name
        for name, field_schema in patch["properties"].items()
        if {"type": "null"} in field_schema.get("anyOf", ())
    }
    assert removable == set(full_schema["properties"]) - set(full_schema["required"])
    assert schemas["TextPatch"]["required"] == schemas["WaitlistPatch"]["required"] == []


def test_timestamps_have_a_format_and_statuses_are_enums():
    schemas = Platform().service.description["components"]["schemas"]
    for name, schema in schemas.items():
        for field, field_schema in schema.get("properties", {}).items():
            string_variants = [
                variant
                for variant in field_schema.get("anyOf", [field_schema])
                if variant.get("type") == "string"
            ]
            has_local_times = name in (
                *(
                    "DayIn",
                    "DayOut",
                    "DayRuleIn",
                    "DayRulePatch",
                    "MoveDayBody",
                    "PublicDay",
                    "RescheduleBody",
                ),
                "EventIn",
                "EventPatch",
                "EventOut",
                "SeriesOut",
                "SeriesDateOut",
                "PublicSeriesDate",
                "DateTogetherOut",
                *("AnnouncedChange", "EarlierEvent", "MailboxRegistration", "NewsEvent"),
                "OtherDateOut",
                "OtherEvent",
            )
            is_local = has_local_times and field in ("starts_at", "ends_at", "next_at", "planned_at")
            if field.endswith("_at") and not is_local:
                assert [variant["format"] for variant in string_variants] == ["date-time"], (name, field)
            assert not (is_local and "format" in string_variants[0])
    for name, field in FIELD_ENUMS:
        if name in schemas:
            assert schemas[name]["properties"][field]["enum"], (name, field)
    assert {*schemas["EventOut"]["properties"]["status"]["enum"]} == {*EventStatus} - {EventStatus.DELETED}
    assert schemas["RegistrationOut"]["properties"]["status"]["enum"] == [*VISIBLE_STATUSES]


def test_enum_constant_names_are_globally_unique():
    """Generated Go clients have one namespace for all enum constants."""
    schemas = Platform().service.description["components"]["schemas"]
    names = [
        name.upper()
        for schema in schemas.values()
        for name in schema.get("x-enum-varnames", schema.get("enum", ()))
    ]
    assert len(names) == len(set(names))


def test_a_new_enum_or_value_renames_no_constant():
    schemas = {"Aardvark": {"enum": ["paid"]}, "Action": {"enum": ["paid"]}, "Stage": {"enum": ["paid"]}}
    name_constants(schemas)
    assert [schema.get("x-enum-varnames") for schema in schemas.values()] == [
        ["AARDVARK_PAID"],
        ["ACTION_PAID"],
        None,
    ]


async def test_open_enums_allow_any_string_beside_the_known_values():
    async with running_platform(deciding=False) as platform:
        schemas = (await platform.public.get("/openapi-core.json?enums=open")).json()["components"]["schemas"]
    known, other = schemas["RegistrationOut"]["properties"]["status"]["anyOf"]
    assert (known["enum"], other) == ([*VISIBLE_STATUSES], {"type": "string"})
    assert schemas["RefundOut"]["properties"]["state"]["anyOf"] == [
        {"$ref": "#/components/schemas/RefundState"},
        other,
    ]


def test_operations_declare_security_and_required_parameters():
    paths = Platform().service.description["paths"]
    for methods in paths.values():
        for operation in methods.values():
            assert operation["security"] in ([], [{}, {"organizer": []}], [{"organizer": []}])
    (email,) = [
        parameter
        for parameter in paths["/v1/people/export"]["get"]["parameters"]
        if parameter["name"] == "email"
    ]
    assert email["required"] is True


def test_every_field_has_a_description_and_none_is_stale():
    components = Platform(console=ConsolePorts(MemoryMembers())).service.description["components"]["schemas"]
    fields = {
        f"{name}.{field}": field_schema
        for name, schema in components.items()
        for field, field_schema in schema.get("properties", {}).items()
    }
    undocumented = [
        name
        for name, field_schema in fields.items()
        if "description" not in field_schema and "$ref" not in str(field_schema)
    ]
    assert undocumented == []
    described = {f"{name}.{field}" for name, field in field_descriptions()}
    assert described <= fields.keys() | {name.replace("Patch.", ".") for name in fields}
    assert "commercial register" in fields["InvoiceDetails.registration"]["description"]
    assert "id of the payment" in fields["RefundBody.payment"]["description"]
