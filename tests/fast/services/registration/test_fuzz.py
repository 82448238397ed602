"""Fuzz tests: arbitrary input never causes an internal server error."""

from __future__ import annotations

import asyncio
import json
from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from tests.support.platform import EVENT, Platform, order_body, running_platform
from veltrix.observability.logging import ERROR, captured

pytestmark = pytest.mark.extended

JSON = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | st.text(max_size=20),
    lambda inner: st.lists(inner, max_size=4) | st.dictionaries(st.text(max_size=10), inner, max_size=4),
    max_leaves=20,
)
HEADER_NAMES = [
    "idempotency-key", "x-idempotency-key", "prefer", "if-match", "if-none-match", "accept-language",
    "content-type", "authorization", "traceparent", "x-forwarded-for", "last-event-id",
]  # fmt: skip
HEADERS = st.dictionaries(
    st.sampled_from(HEADER_NAMES),
    st.text(st.characters(min_codepoint=0x20, max_codepoint=0xFF), max_size=60),
    max_size=4,
)


class FuzzTarget:
    """A platform with its own event loop, so that synchronous Hypothesis tests can share it."""

    def __init__(self) -> None:
        self.runner = asyncio.Runner()
        self.platform = Platform()
        self.routes = self.runner.run(self._open())

    async def _open(self) -> list[tuple[str, str]]:
        platform = self.platform
        await platform.start_processing()
        await platform.service.start()
        platform.organizer = platform.client(await platform.new_key("read", "write", "check-in"))
        event = await platform.open_event(pools=[{"key": "main", "capacity": 10_000}])
        created = (await platform.register(event)).json()
        routes = []
        for endpoint in platform.service.app.paths.routes:
            path = (
                endpoint.path.replace("{event}", event)
                .replace("{ref}", created["link"])
                .replace("{link}", created["link"])
            )
            routes += [(method, path) for method in endpoint.operations if not path.endswith("/stream")]
        return routes

    def send(self, method: str, path: str, content: bytes = b"", headers: Any = None) -> Any:
        """Send a request as the organizer."""
        sent = [(name, value.encode("latin-1")) for name, value in (headers or {}).items()]
        url = self.platform.organizer.base_url.join(path)
        request = self.platform.organizer.build_request(method, url, content=content, headers=sent)
        return self.runner.run(self.platform.organizer.send(request))

    def close(self) -> None:
        self.runner.run(self.platform.service.stop())
        self.runner.run(self.platform.stop_processing())
        self.runner.close()


@pytest.fixture(scope="module")
def fuzz_target():
    target = FuzzTarget()
    yield target
    target.close()


def assert_no_server_error(response: Any) -> None:
    """Assert that the status is below 500 or is 503, and matches the problem body if there is one."""
    assert response.status_code < 500 or response.status_code == 503
    if response.headers.get("content-type") == "application/problem+json":
        assert json.loads(response.content)["status"] == response.status_code


@given(data=st.data(), content=st.binary(max_size=200) | JSON.map(lambda value: json.dumps(value).encode()))
@settings(suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.too_slow], max_examples=300)
def test_arbitrary_body_causes_no_server_error(fuzz_target, data, content):
    method, path = data.draw(st.sampled_from(fuzz_target.routes))
    with captured(ERROR) as errors:
        assert_no_server_error(
            fuzz_target.send(method, path, content, data.draw(HEADERS) | {"prefer": "wait=0"})
        )
    assert errors == []


@given(data=st.data(), list_index=st.integers(0, 10), value=JSON)
@settings(suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.too_slow], max_examples=300)
def test_arbitrary_value_in_a_valid_body_causes_no_server_error(fuzz_target, data, list_index, value):
    """The test descends up to three levels into a valid JSON body and replaces the value there."""
    method, path, body = data.draw(
        st.sampled_from(
            [
                ("POST", "/v1/events", EVENT),
                *(
                    (route_method, route_path, EVENT)
                    for route_method, route_path in fuzz_target.routes
                    if route_method == "PATCH" and "/events/" in route_path
                ),
                *(
                    (route_method, route_path, order_body("Ada", 2))
                    for route_method, route_path in fuzz_target.routes
                    if route_path.endswith("/registrations") and route_method == "POST"
                ),
                *(
                    (route_method, route_path, {"contact": {}, "seat": 1})
                    for route_method, route_path in fuzz_target.routes
                    if route_path.endswith("/transfer")
                ),
                *(
                    (route_method, route_path, {"answers": {}, "seats": []})
                    for route_method, route_path in fuzz_target.routes
                    if route_method == "PATCH" and "/reg" in route_path
                ),
            ]
        )
    )
    changed = json.loads(json.dumps(body))
    container = changed
    depth = data.draw(st.integers(0, 3))
    key = data.draw(st.sampled_from(sorted(container)))
    for _ in range(depth):
        inner = container[key]
        if isinstance(inner, dict) and inner:
            container = inner
            key = data.draw(st.sampled_from(sorted(inner)))
        elif isinstance(inner, list) and inner:
            container = inner
            key = list_index % len(inner)
        else:
            break
    container[key] = value
    with captured(ERROR) as errors:
        assert_no_server_error(
            fuzz_target.send(method, path, json.dumps(changed).encode(), {"prefer": "wait=0"})
        )
    assert errors == []


@given(path=st.text(max_size=40), query=st.text(max_size=40), data=st.data())
@settings(suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.too_slow], max_examples=200)
def test_arbitrary_path_and_query_cause_no_server_error(fuzz_target, path, query, data):
    prefix = data.draw(
        st.sampled_from(["/", "/v1/events/", "/v1/registrations/", "/v1/decisions/", "/e/", "/r/", "/d/"])
    )
    scope = {
        "type": "http", "method": data.draw(st.sampled_from(["GET", "POST", "PATCH", "HEAD", "X"])),
        "path": prefix + path, "query_string": query.encode(), "headers": [], "root_path": "",
        "client": None,
    }  # fmt: skip
    sent: list[Any] = []

    async def receive() -> Any:
        return {"type": "http.request", "body": b"", "more_body": False}

    async def send(message: Any) -> None:
        sent.append(message)

    with captured(ERROR) as errors:
        fuzz_target.runner.run(fuzz_target.platform.service.app(scope, receive, send))
    assert errors == []
    assert 200 <= sent[0]["status"] < 500


@given(values=st.dictionaries(st.sampled_from(
    ["name", "email", "seats", "key", "code", "form_version", "s0.category", "s0.attendee", "q.x", "seat"]
), st.text(max_size=30)), data=st.data())  # fmt: skip
@settings(suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.too_slow], max_examples=100)
def test_arbitrary_form_fields_cause_no_server_error(fuzz_target, values, data):
    forms = [
        path for method, path in fuzz_target.routes if method == "POST" and path.startswith(("/e/", "/r/"))
    ]
    path = data.draw(st.sampled_from(forms))
    with captured(ERROR) as errors:
        response = fuzz_target.runner.run(fuzz_target.platform.public.post(path, data=values))
        assert_no_server_error(response)
    assert errors == []


async def test_disconnect_during_the_body_logs_no_error():
    async with running_platform() as platform:
        event = await platform.open_event()
        messages = [{"type": "http.request", "body": b"{", "more_body": True}, {"type": "http.disconnect"}]

        async def receive() -> Any:
            return messages.pop(0)

        async def send(message: Any) -> None:
            raise AssertionError("no response is expected after a disconnect")

        scope = {
            "type": "http", "method": "POST", "path": f"/v1/events/{event}/registrations",
            "query_string": b"",
            "headers": [(b"content-type", b"application/json")], "client": ("::1", 1), "root_path": "",
        }  # fmt: skip
        with captured(ERROR) as errors:
            await platform.service.app(scope, receive, send)
        assert errors == []
        assert platform.service._middleware.active == 0


async def test_chunked_body_returns_413_as_soon_as_it_exceeds_the_limit():
    """The body limit is 64 KiB."""
    async with running_platform() as platform:
        event = await platform.open_event()
        bytes_read = 0

        async def chunks() -> Any:
            nonlocal bytes_read
            for _ in range(1_000):
                bytes_read += 1_000
                yield b" " * 1_000

        path = f"/v1/events/{event}/registrations"
        response = await platform.public.post(
            path, content=chunks(), headers={"content-type": "application/json"}
        )
        assert response.status_code == 413
        assert response.headers["connection"] == "close"
        assert bytes_read <= 70_000
        body_within_limit = b" " * 60_000 + json.dumps(order_body()).encode()

        async def chunks_within_limit() -> Any:
            for offset in range(0, len(body_within_limit), 999):
                yield body_within_limit[offset : offset + 999]

        response = await platform.public.post(
            path, content=chunks_within_limit(), headers={"content-type": "application/json"}
        )
        assert response.status_code == 201
