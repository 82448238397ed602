"""The description of the API, and the page to try it."""

from __future__ import annotations

import json
import re
import tomllib
from importlib.resources import files

import jsonschema_rs
import msgspec

from tests.support.house import House, a_house
from tests.support.paths import GOLDEN
from veltrix.adapters.memory import MemoryMembers
from veltrix.domain.event import EventStatus
from veltrix.domain.registration import SHOWN
from veltrix.ports.registration import ConsolePorts
from veltrix.server.openapi_examples import MISSING_EXAMPLE_PREFIX
from veltrix.server.openapi_schemas import FIELD_ENUMS, field_descriptions
from veltrix.web.problem_codes import STATUS

DESCRIPTION = House().service.app


async def described(house):
    """The description as JSON."""
    answer = await house.public.get("/openapi.json")
    assert answer.status_code == 200
    return answer.json()


async def test_every_operation_is_described():
    """Each path of the API is in the description with each of its methods, and no other is."""
    async with a_house(deciding=False) as house:
        described_paths = (await described(house))["paths"]
        served = {
            (endpoint.path, method)
            for endpoint in house.service.app.paths.endpoints
            for method, operation in endpoint.operations.items()
            if operation.documented
        }
        listed = {(path, method.upper()) for path, methods in described_paths.items() for method in methods}
        assert listed == served
        assert all(path.startswith(("/v1/", "/livez", "/readyz")) for path, _ in listed)


async def test_every_reference_leads_somewhere():
    """Each $ref names a schema that is there, and each schema is referred to."""
    async with a_house(deciding=False) as house:
        text = (await house.public.get("/openapi.json")).text
        named = set(re.findall(r'"#/components/schemas/(\w+)"', text))
        assert named == set(msgspec.json.decode(text)["components"]["schemas"])


async def test_every_operation_says_what_it_may_answer():
    """Each operation has an id of its own, a summary, a success, and for each problem an example."""
    async with a_house(deciding=False) as house:
        seen = set()
        for methods in (await described(house))["paths"].values():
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


def test_every_problem_but_the_log_s_own_is_described():
    """No problem of the edge is missing from the description of some operation."""
    operations = [each for endpoint in DESCRIPTION.paths.endpoints for each in endpoint.operations.values()]
    from veltrix.server.openapi import problem_codes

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
        ),  # of the console
    }


async def test_the_examples_are_valid():
    """Each example of a body is one that its operation takes."""
    operations = [each for endpoint in DESCRIPTION.paths.endpoints for each in endpoint.operations.values()]
    bodies = [shape for operation in operations for shape in operation.body if shape.type is not None]
    assert bodies
    for shape in bodies:
        assert msgspec.convert(shape.example, shape.type) is not None


def test_every_success_has_a_valid_example():
    """Of its own schema, but for files that are no text; and nothing is left of a field that is gone."""
    description = House(console=ConsolePorts(MemoryMembers())).service.description
    components = description["components"]
    shown, wrong = set(), []
    for methods in description["paths"].values():
        for operation in methods.values():
            for status, response in operation["responses"].items():
                for media_type, each in response.get("content", {}).items() if status < "300" else ():
                    where, schema = f"{operation['operationId']} {status} {media_type}", each["schema"]
                    if not media_type.startswith(("application/json", "application/x-ndjson", "text/")):
                        continue
                    shared = [value["$ref"].rpartition("/")[2] for value in each.get("examples", {}).values()]
                    examples = [components["examples"][name]["value"] for name in shared] or [each["example"]]
                    shown |= set(shared)
                    if "contentSchema" in schema:
                        schema = schema["contentSchema"]
                        examples = [json.loads(text.strip().removeprefix("data: ")) for text in examples]
                    validator = jsonschema_rs.Draft202012Validator(
                        schema | {"components": components}, validate_formats=True
                    )
                    for example in examples:
                        wrong += [f"{where}: {error.message}" for error in validator.iter_errors(example)]
    assert wrong == []
    unknown = re.findall(f'"{MISSING_EXAMPLE_PREFIX} ([^"]+)"', json.dumps(components["examples"]))
    assert sorted(set(unknown)) == [], "add them to field_examples.toml"
    assert shown == set(components["examples"])
    known = tomllib.loads((files("veltrix.server") / "field_examples.toml").read_text("utf-8"))
    schemas = components["schemas"]
    for name, fields in known.items():
        ours = [schemas[each] for each in (name, f"{name}Out", f"{name}In") if each in schemas]
        there = {field for each in ours or schemas.values() for field in each.get("properties", ())}
        named = {*fields.get("null", ()), *fields.get("left_out", ()), *fields} - {"null", "left_out"}
        assert (ours or name == "every") and named <= there, (name, named - there)


async def test_the_examples_work():
    """The examples of an event, a registration and imports, sent as they are, do what they should."""
    async with a_house() as house:
        examples = {
            operation["operationId"]: operation["requestBody"]["content"]
            for methods in (await described(house))["paths"].values()
            for operation in methods.values()
            if "requestBody" in operation
        }
        event = await house.organizer.post(
            "/v1/events", json=examples["createEvent"]["application/json"]["example"]
        )
        path = f"/v1/events/{event.json()['id']}"
        await house.organizer.post(f"{path}/open")
        body = examples["register"]["application/json"]["example"]
        made = await house.public.post(f"{path}/registrations", json=body)
        assert made.status_code == 201
        for media_type in ("application/x-ndjson", "text/csv"):
            sample = examples["importRegistrations"][media_type]["example"]
            report = await house.organizer.post(
                f"{path}/imports", content=sample, headers={"content-type": media_type}
            )
            assert '"accepted":1' in report.text
        changed = examples["changeRegistration"]["application/json"]["example"]
        link = made.json()["link"]
        assert (await house.public.patch(f"/v1/registrations/{link}", json=changed)).status_code == 200
        patch = examples["changeEvent"]["application/merge-patch+json"]["example"]
        assert (await house.organizer.patch(path, json=patch)).status_code == 200


async def test_the_page_to_try_it_has_every_operation():
    """The page shows each operation with a form to send it."""
    async with a_house(deciding=False) as house:
        page = (await house.public.get("/docs")).text
        for path, methods in (await described(house))["paths"].items():
            for method, operation in methods.items():
                assert f'id="{operation["operationId"]}"' in page
                dialog = (await house.public.get(f"/docs?operation={operation['operationId']}")).text
                assert f'data-method="{method.upper()}" data-path="{path}"' in dialog


RELEASED = msgspec.json.decode((GOLDEN / "api" / "names.json").read_bytes())
"""Names of the first release: operations with what they take and answer, schemas with fields or values."""


def test_released_names_stay():
    """Whoever generated a client from the first release finds all names again, with at least their values."""
    description = House().service.description
    operations = {
        operation["operationId"]: (f"{method.upper()} {path}", operation)
        for path, methods in description["paths"].items()
        for method, operation in methods.items()
    }
    for name, released in RELEASED["operations"].items():
        at, operation = operations[name]
        assert at == released["at"]
        assert {each["name"] for each in operation["parameters"]} >= set(released["parameters"])
        assert set(operation.get("requestBody", {"content": ()})["content"]) >= set(released["bodies"])
        for status, media_types in released["answers"].items():
            assert set(operation["responses"][status].get("content", ())) >= set(media_types)
    schemas = description["components"]["schemas"]
    for name, released in RELEASED["schemas"].items():
        assert set(schemas[name].get("enum", schemas[name].get("properties", ()))) >= set(released), name


def test_a_patch_of_an_event_has_every_field():
    """In a merge patch every field is optional, with `null` for what may be removed, also in objects."""
    schemas = House().service.description["components"]["schemas"]
    patch, whole = schemas["EventPatch"], schemas["EventIn"]
    assert set(patch["properties"]) == set(whole["properties"])
    assert patch["required"] == []
    removable = {
        name for name, each in patch["properties"].items() if {"type": "null"} in each.get("anyOf", ())
    }
    assert removable == set(whole["properties"]) - set(whole["required"])
    assert schemas["TextPatch"]["required"] == schemas["WaitlistPatch"]["required"] == []


def test_times_and_closed_sets_are_described():
    """Every instant has its format; local times have none; statuses name their values."""
    schemas = House().service.description["components"]["schemas"]
    for name, schema in schemas.items():
        for field, each in schema.get("properties", {}).items():
            texts = [one for one in each.get("anyOf", [each]) if one.get("type") == "string"]
            of_dates = name in (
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
                *("AnnouncedChange", "EarlierEvent", "MailboxRegistration"),
                "OtherDateOut",
                "OtherEvent",
            )
            local = of_dates and field in ("starts_at", "ends_at", "next_at", "planned_at")
            if field.endswith("_at") and not local:
                assert [one["format"] for one in texts] == ["date-time"], (name, field)
            assert not (local and "format" in texts[0])
    for name, field in FIELD_ENUMS:
        if name in schemas:
            assert schemas[name]["properties"][field]["enum"], (name, field)
    assert {*schemas["EventOut"]["properties"]["status"]["enum"]} == {*EventStatus} - {EventStatus.DELETED}
    assert schemas["RegistrationOut"]["properties"]["status"]["enum"] == [*SHOWN]


def test_no_two_sets_share_the_name_of_a_constant():
    """Go has one namespace for the constants of all sets, so each value has a name of its own."""
    schemas = House().service.description["components"]["schemas"]
    names = [
        name.upper()
        for schema in schemas.values()
        for name in schema.get("x-enum-varnames", schema.get("enum", ()))
    ]
    assert len(names) == len(set(names))


def test_every_operation_says_who_may_ask():
    """What needs no key says so, and what cannot be asked without a parameter requires it."""
    paths = House().service.description["paths"]
    for methods in paths.values():
        for operation in methods.values():
            assert operation["security"] in ([], [{}, {"organizer": []}], [{"organizer": []}])
    (email,) = [each for each in paths["/v1/people/export"]["get"]["parameters"] if each["name"] == "email"]
    assert email["required"] is True


def test_every_field_is_explained():
    """In its own words, or by the type that it refers to. No explanation is left of a field that is gone."""
    components = House(console=ConsolePorts(MemoryMembers())).service.description["components"]["schemas"]
    fields = {
        f"{name}.{field}": shown
        for name, schema in components.items()
        for field, shown in schema.get("properties", {}).items()
    }
    silent = [
        name for name, shown in fields.items() if "description" not in shown and "$ref" not in str(shown)
    ]
    assert silent == []
    described = {f"{name}.{field}" for name, field in field_descriptions()}
    assert described <= fields.keys() | {name.replace("Patch.", ".") for name in fields}
    assert "commercial register" in fields["InvoiceDetails.registration"]["description"]
    assert "id of the payment" in fields["RefundBody.payment"]["description"]
