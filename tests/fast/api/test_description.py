"""Fuzzes the API with requests that Schemathesis generates from the OpenAPI description, and checks that the
responses conform to the description.

Most operations need existing objects. `run_scenario` therefore runs a scenario (a shared script of valid API
calls) up to the operation under test, where `FuzzingWalk` sends the generated requests.
"""

from __future__ import annotations

import itertools
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

import jsonschema_rs
import pytest
import requests
import schemathesis
from hypothesis import HealthCheck, settings
from schemathesis.checks import not_a_server_error
from schemathesis.generation.feedback import FeedbackSources
from schemathesis.pytest._test_builder import build_operation_test
from schemathesis.specs.openapi import checks

from tests.support.api.scenarios import ALL_SCENARIOS
from tests.support.api.server import Server, serving
from tests.support.api.walking import Walk, run_scenario
from tests.support.platform import Platform
from veltrix.adapters.memory import MemoryMembers
from veltrix.formats.formatting.sanitizing import has_visible_text
from veltrix.ports.registration import ConsolePorts

pytestmark = pytest.mark.extended

STREAM_PREFIX = "watch"  # streams never end, so only scenarios read them, up to the first event
EXAMPLES = max(2, settings().max_examples // 15)
"""The number of requests per operation. It follows the Hypothesis profile: 2 by default, 16 with --full."""
EDGE_CASE_OPERATIONS = ("register",)
"""Public operations that are also tested with edge cases (up to 1,500 requests). With --full, all are."""
SUPPRESSED_HEALTH_CHECKS = [
    HealthCheck.function_scoped_fixture,
    HealthCheck.too_slow,
    HealthCheck.filter_too_much,
]
CONFORMANCE_CHECKS = [
    not_a_server_error,
    checks.status_code_conformance,
    checks.content_type_conformance,
    checks.response_headers_conformance,
    checks.response_schema_conformance,
    checks.unsupported_method,
]
PROBLEM_MEDIA_TYPE = "application/problem+json"
REQUEST_PARTS = ("method", "url", "params", "headers", "data", "json", "files")


@schemathesis.serializer(
    "application/x-ndjson",
    "message/rfc822",
    "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet",
    "application/vnd.oasis.opendocument.spreadsheet",
    "application/vnd.ms-excel",
)
def serialize_verbatim(_, value):
    return value.encode() if isinstance(value, str) else repr(value).encode()


def deduplicate_bodies(description):
    """Remove request bodies that differ from another of the same operation only by media type."""
    for methods in description["paths"].values():
        for operation in methods.values():
            content = operation.get("requestBody", {}).get("content", {})
            by_schema = {str(body): media_type for media_type, body in reversed(content.items())}
            for media_type in set(content) - set(by_schema.values()):
                del content[media_type]
    return description


# The description does not depend on who serves it, so each operation can be a test of its own.
DESCRIPTION = deduplicate_bodies(Platform(console=ConsolePorts(MemoryMembers())).service.description)
OPERATIONS = {
    operation["operationId"]: operation
    for methods in DESCRIPTION["paths"].values()
    for operation in methods.values()
}
PUBLIC_OPERATIONS = [
    name
    for name, operation in OPERATIONS.items()
    if operation.get("security") != [{"organizer": []}] and not name.startswith(STREAM_PREFIX)
]
_request_counter = itertools.count()


@pytest.fixture(scope="module")
def server():
    """A running server, scoped to this module because its thread would slow down later tests."""
    with serving() as running:
        yield running


@pytest.fixture(scope="module")
def api():
    """The Schemathesis schema, loaded once because each copy retains 25 MB."""
    return schemathesis.openapi.from_dict(DESCRIPTION)


@pytest.fixture(autouse=True)
def unlimited_urls(monkeypatch):
    """Let every generated URL reach the server. By default, httpx refuses to send more than 64 KiB."""
    monkeypatch.setattr("httpx._urlparse.MAX_URL_LENGTH", sys.maxsize)


def use_existing_ids(case, server: Server) -> None:
    """Give every second request the ids of existing objects, since generated ids only produce 404."""
    request_number = next(_request_counter)
    if request_number % 2:
        return
    turn = request_number // 2
    references = server.links + server.registrations
    existing_ids = {
        "event": server.event,
        "ref": references[turn % len(references)],
        "token": server.polling_tokens[turn % len(server.polling_tokens)],
        "endpoint": server.endpoint,
        "secret": server.signing_secret_id,
        "notice": server.notice,
        "address": "ada@example.org",
    }
    for name in case.path_parameters or {}:
        case.path_parameters[name] = existing_ids.get(name, case.path_parameters[name])


def generate(api, operation: str, examples: int, *, edges: bool) -> list[schemathesis.Case]:
    """Generate valid requests for an operation, including edge cases if `edges` is set.

    Schemathesis' own `parametrize` would generate them during collection, in every worker and for all tests.
    """
    cases = []

    def collect(case):
        cases.append(case)

    api.config.phases.coverage.enabled = edges
    build_operation_test(
        config=api.config,
        operation=api.find_operation_by_id(operation),
        test_func=collect,
        given_kwargs={},
        feedback=FeedbackSources(),
        explicit_settings=settings(max_examples=examples, suppress_health_check=SUPPRESSED_HEALTH_CHECKS),
    )()
    return cases


def check_problem(operation: str, case, response) -> None:
    """Assert that the problem type is documented, and that the schema requires every field that the server
    does.
    """
    if response.headers.get("content-type") != PROBLEM_MEDIA_TYPE or response.status_code == 405:
        return
    problem = response.json()
    described = OPERATIONS[operation]["responses"][str(response.status_code)]["content"][PROBLEM_MEDIA_TYPE][
        "examples"
    ]
    is_unroutable = problem["type"].endswith(":not_found") and case.path_parameters
    assert is_unroutable or problem["type"].rpartition(":")[2] in described, (operation, problem)
    if case.media_type == "application/json" and isinstance(case.body, dict):
        schema = OPERATIONS[operation]["requestBody"]["content"][case.media_type]["schema"]
        missing = {
            error["field"][1:] for error in problem.get("errors", ()) if error["fault"] == "is missing"
        }
        if absent := {name for name in missing - case.body.keys() if name.isidentifier()}:
            schema = schema | {"components": DESCRIPTION["components"]}
            # A text without visible characters counts as empty, so it cannot stand in for another field.
            body = {
                name: "" if isinstance(value, str) and not has_visible_text(value) else value
                for name, value in case.body.items()
            }
            assert not jsonschema_rs.is_valid(schema, body), f"{operation} needs {absent}: {case.body}"


def validate(step, case, response):
    """Validate a response against the description.

    Streams skip the schema check: their schema describes the whole body, but Schemathesis would apply it
    to each event.
    """
    is_stream = step.operation.name.startswith(STREAM_PREFIX)
    excluded = [checks.response_schema_conformance] if is_stream and response.is_success else []
    case.validate_response(response, checks=[check for check in CONFORMANCE_CHECKS if check not in excluded])


class ScenarioFinished(Exception):
    """Ends a scenario whose state the generated requests have changed."""


@dataclass
class FuzzingWalk(Walk):
    """Follows a scenario up to one operation, and sends variations of its request."""

    operation: str = ""
    cases: Sequence[schemathesis.Case] = ()

    async def visit(self, step):
        if step.operation.name != self.operation:
            return await step.send()
        statuses = [
            await self._send(step, self._mix_with_valid_request(step, case, request_number))
            for request_number, case in enumerate(self.cases)
        ]
        if not any(200 <= status < 300 for status in statuses):
            response = await step.send()
            assert response.is_success, response.text
            validate(step, self.cases[0], response)
        raise ScenarioFinished

    @staticmethod
    def _mix_with_valid_request(step, case, request_number):
        """Give three of four requests existing ids, and two of those also parts of the valid request."""
        if request_number % 4 != 3:
            case.path_parameters = {name: step.params[name] for name in case.path_parameters or {}}
        if request_number % 4 < 2:
            case.query = {
                name: value for name, value in (case.query or {}).items() if name != "cursor"
            } | step.query
            case.headers.pop("If-Match", None)
            if isinstance(case.body, dict) and isinstance(step.body, dict):
                case.body = case.body | step.body if request_number % 4 else step.body | case.body
        return case

    async def _send(self, step, case) -> int:
        options = case.as_transport_kwargs(base_url="http://house")
        request = requests.Request(
            **{name: options[name] for name in REQUEST_PARTS if name in options}
        ).prepare()
        headers = {name: value.encode("latin-1") for name, value in request.headers.items()}
        headers.pop("Authorization", None)
        response = await step.client.request(
            request.method, request.url, content=request.body, headers=headers
        )
        validate(step, case, response)
        check_problem(self.operation, case, response)
        return response.status_code


@dataclass
class ValidatingWalk(Walk):
    """Follows a scenario, and validates each response."""

    api: Any = None

    async def visit(self, step):
        response = await step.send()
        operation = self.api.find_operation_by_id(step.operation.name)
        validate(step, operation.Case(path_parameters=step.params), response)
        return response


@pytest.fixture(scope="module")
def scenarios(api):
    """A scenario for each operation. Finding them validates at least one response of each operation."""
    walk = partial(ValidatingWalk, api=api)
    return {name: scenario for scenario in ALL_SCENARIOS for name in run_scenario(scenario, walk).visited}


def test_every_operation_has_a_conforming_response(scenarios):
    assert OPERATIONS.keys() - scenarios.keys() == set()


@pytest.mark.alike(every=6)
@pytest.mark.parametrize("operation", OPERATIONS)
def test_every_operation_conforms_to_openapi_description(api, operation, scenarios, full):
    cases = generate(api, operation, EXAMPLES, edges=full)
    with pytest.raises(ScenarioFinished):
        run_scenario(scenarios[operation], partial(FuzzingWalk, operation=operation, cases=cases))


@pytest.mark.parametrize(
    ("operation", "body"),
    [
        ("saveMailAccount", {"sender": "", "imap": {"host": "imap.example.org"}}),
        ("recordDatesPayment", {"amount_minor": -100, "mistaken": True}),
    ],
)
def test_server_and_description_agree_on_conditionally_required_fields(api, operation, body, scenarios):
    case = generate(api, operation, 1, edges=False)[0]
    case.body = body
    with pytest.raises(ScenarioFinished):
        run_scenario(scenarios[operation], partial(FuzzingWalk, operation=operation, cases=[case]))


def test_very_long_query_gets_a_documented_response(api, scenarios):
    case = generate(api, "pollChanges", 1, edges=False)[0]
    case.query = {"since": "ü" * 20_000}
    with pytest.raises(ScenarioFinished):
        run_scenario(scenarios["pollChanges"], partial(FuzzingWalk, operation="pollChanges", cases=[case]))


@pytest.mark.parametrize("operation", PUBLIC_OPERATIONS)
def test_public_operations_conform_over_http_without_api_key(api, operation, server, full):
    for case in generate(
        api, operation, max(2, EXAMPLES // 2), edges=full or operation in EDGE_CASE_OPERATIONS
    ):
        use_existing_ids(case, server)
        case.call_and_validate(base_url=server.url, checks=CONFORMANCE_CHECKS)
