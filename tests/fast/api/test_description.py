"""The API against its own description: whatever it allows to be sent is answered as it says."""

from __future__ import annotations

import itertools

import pytest
import schemathesis
from hypothesis import HealthCheck, settings
from schemathesis.checks import not_a_server_error
from schemathesis.generation.feedback import FeedbackSources
from schemathesis.pytest._test_builder import build_operation_test
from schemathesis.specs.openapi import checks

from tests.support.api.server import Server, serving
from tests.support.house import House
from veltrix.adapters.memory import MemoryMembers
from veltrix.ports.registration import ConsolePorts

pytestmark = pytest.mark.timeout(300)  # so that this long file begins early
STREAMS = "watch"  # they do not end; the tests in tests/fast/registrations/live listen
EXAMPLES = max(2, settings().max_examples // 15)  # of each operation
WITH_EDGES = ("register",)
"""Operations whose edge cases the public sends too, up to 1,500 requests. With --full, it is all."""
UNHURRIED = [HealthCheck.function_scoped_fixture, HealthCheck.too_slow, HealthCheck.filter_too_much]
ALWAYS = [
    not_a_server_error,
    checks.status_code_conformance,
    checks.content_type_conformance,
    checks.response_headers_conformance,
    checks.response_schema_conformance,
    checks.unsupported_method,
]


@schemathesis.serializer(
    "application/x-ndjson",
    "message/rfc822",
    "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet",
    "application/vnd.oasis.opendocument.spreadsheet",
    "application/vnd.ms-excel",
)
def as_it_is(_, value):
    """Rows are sent as they were made up."""
    return value.encode() if isinstance(value, str) else repr(value).encode()


def each_body_once(description):
    """The description without bodies that differ from another of their operation by media type alone."""
    for methods in description["paths"].values():
        for operation in methods.values():
            content = operation.get("requestBody", {}).get("content", {})
            by_schema = {str(body): media_type for media_type, body in reversed(content.items())}
            for media_type in set(content) - set(by_schema.values()):
                del content[media_type]
    return description


# The description does not depend on who serves it, so each operation can be a test of its own.
DESCRIPTION = each_body_once(House(console=ConsolePorts(MemoryMembers())).service.description)
OPERATIONS = {
    operation["operationId"]: operation
    for methods in DESCRIPTION["paths"].values()
    for operation in methods.values()
    if not operation["operationId"].startswith(STREAMS)
}
PUBLIC = [name for name, operation in OPERATIONS.items() if operation.get("security") != [{"organizer": []}]]
_turns = itertools.count()


@pytest.fixture(scope="module")
def server():
    """The house, for the tests of this file. Its thread would take time from all later ones."""
    with serving() as running:
        yield running


@pytest.fixture(scope="module")
def api():
    """The description, as Schemathesis reads it: once, because it keeps 25 MB each time."""
    return schemathesis.openapi.from_dict(DESCRIPTION)


def aim(case, server: Server) -> None:
    """Let half of the requests be about what is there: a made-up id only ever shows a 404."""
    turn = next(_turns)
    if turn % 2:
        return
    there = {
        "event": server.event,
        "ref": (server.links + server.registrations)[turn // 2 % 16],
        "token": server.tokens[turn // 2 % 2],
        "endpoint": server.endpoint,
        "secret": server.signing,
        "notice": server.notice,
        "address": "ada@example.org",
    }
    for name in case.path_parameters or {}:
        case.path_parameters[name] = there.get(name, case.path_parameters[name])


def send_everything(api, operation: str, server: Server, examples: int, *, edges: bool, headers=None) -> None:
    """Send what an operation's description allows, and check the answers. With `edges`, edge cases are added.

    The requests are made up here. Schemathesis' own `parametrize` makes them up while tests are collected,
    which each process does for all tests.
    """

    def is_answered_as_described(case):
        aim(case, server)
        case.call_and_validate(base_url=server.url, checks=ALWAYS, headers=headers)

    api.config.phases.coverage.enabled = edges
    send = build_operation_test(
        config=api.config,
        operation=api.find_operation_by_id(operation),
        test_func=is_answered_as_described,
        given_kwargs={},
        feedback=FeedbackSources(),
        explicit_settings=settings(max_examples=examples, suppress_health_check=UNHURRIED),
    )
    send()


@pytest.mark.parametrize("operation", OPERATIONS)
def test_every_operation_answers_as_described(api, operation, server, full):
    """No 5xx, no undocumented status, header, media type or body, with a key that may do everything."""
    headers = {"Authorization": f"Bearer {server.key}"}
    send_everything(api, operation, server, EXAMPLES, edges=full, headers=headers)


@pytest.mark.parametrize("operation", PUBLIC)
def test_the_public_is_answered_as_described(api, operation, server, full):
    """The same for whoever has no key."""
    send_everything(api, operation, server, max(2, EXAMPLES // 2), edges=full or operation in WITH_EDGES)
