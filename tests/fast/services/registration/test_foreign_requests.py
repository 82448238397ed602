"""The API accepts the variations of HTTP and JSON that third-party clients and proxies produce."""

from __future__ import annotations

import json

import httpx
import pytest

from tests.support.platform import new_idempotency_key, order_body, running_platform

pytestmark = pytest.mark.extended

ACCEPT_PATCH = "application/merge-patch+json, application/json"
JSON = {"content-type": "application/json"}


@pytest.mark.parametrize("body", [b"", b"null", b" null\n", b"\xef\xbb\xbf", b"\xef\xbb\xbfnull", b"{}"])
async def test_an_optional_body_may_be_absent_empty_or_null(body):
    """Generated clients send one of these forms when they have no body."""
    async with running_platform() as platform:
        link = (await platform.register(await platform.open_event())).json()["link"]
        response = await platform.public.post(f"/v1/registrations/{link}/cancel", content=body, headers=JSON)
        assert response.status_code == 200, response.text


async def test_required_body_may_not_be_null():
    async with running_platform() as platform:
        event = await platform.open_event()
        response = await platform.public.post(
            f"/v1/events/{event}/registrations", content=b"null", headers=JSON
        )
        assert response.status_code == 422
        assert response.json()["errors"][0]["field"] == ""


@pytest.mark.parametrize("number", ["1.0", "1e0", "10E-1"])
async def test_a_whole_number_is_an_integer_however_it_is_written(number):
    """JSON Schema counts 1.0 as an integer."""
    async with running_platform() as platform:
        event = await platform.open_event()
        sent = json.dumps(order_body(form_version="N")).replace('"N"', number)
        headers = JSON | {"idempotency-key": new_idempotency_key()}
        created = await platform.public.post(
            f"/v1/events/{event}/registrations", content=sent, headers=headers
        )
        assert created.status_code == 201, created.text
        path = f"/v1/registrations/{created.json()['link']}/cancel"
        cancelled = await platform.public.post(path, content=f'{{"seat": {number}}}', headers=JSON)
        assert cancelled.status_code == 200, cancelled.text
        patch = f'{{"seats_per_registration": {number}, "waitlist": {{"size": {number}}}}}'
        changed = await platform.organizer.patch(f"/v1/events/{event}", content=patch, headers=JSON)
        assert changed.status_code == 200, changed.text
        assert changed.json()["seats_per_registration"] == 1


@pytest.mark.parametrize(
    ("number", "fault"),
    [("1.5", "has the wrong type"), ("0.0", "is too small"), ("1e300", "has the wrong type")],
)
async def test_fractional_or_out_of_range_number_is_rejected_for_an_integer_field(number, fault):
    async with running_platform() as platform:
        link = (await platform.register(await platform.open_event())).json()["link"]
        response = await platform.public.post(
            f"/v1/registrations/{link}/cancel", content=f'{{"seat": {number}}}', headers=JSON
        )
        assert response.status_code == 422
        (error,) = response.json()["errors"]
        assert error["field"] == "/seat"
        assert fault in error["fault"]


@pytest.mark.parametrize(
    "content_type",
    [
        "Application/JSON; Charset=UTF-8",
        'application/json;charset="utf-8"',
        "application/vnd.api+json",
        "text/json",
        "",
    ],
)
async def test_json_media_type_variants_and_byte_order_mark_are_accepted(content_type):
    async with running_platform() as platform:
        event = await platform.open_event()
        body = b"\xef\xbb\xbf" + json.dumps(order_body()).encode()
        response = await platform.public.post(
            f"/v1/events/{event}/registrations", content=body, headers={"content-type": content_type}
        )
        assert response.status_code == 201, response.text
        patched = await platform.organizer.patch(
            f"/v1/events/{event}", content=b'{"venue": "Hall"}', headers={"content-type": content_type}
        )
        assert patched.status_code == 200, patched.text


@pytest.mark.parametrize("content_type", ["text/plain", "application/json-patch+json", "application/xml"])
async def test_unsupported_patch_type_returns_415_with_accept_patch(content_type):
    """See RFC 5789, section 2.2."""
    async with running_platform() as platform:
        event = await platform.open_event()
        link = (await platform.register(event)).json()["link"]
        endpoint = (await platform.organizer.post("/v1/endpoints", json={"url": "https://a.example"})).json()
        for path in (
            f"/v1/events/{event}",
            f"/v1/registrations/{link}",
            f"/v1/registrations/{link}/preferences",
            f"/v1/endpoints/{endpoint['endpoint']['id']}",
        ):
            response = await platform.organizer.patch(
                path, content=b"[]", headers={"content-type": content_type}
            )
            assert response.status_code == 415
            assert response.headers["accept-patch"] == ACCEPT_PATCH
            assert ACCEPT_PATCH in response.json()["detail"]


async def test_every_route_supports_options_and_head():
    async with running_platform(deciding=False) as platform:
        for endpoint in platform.service.app.paths.routes:
            path = endpoint.path.replace("{", "").replace("}", "")
            response = await platform.public.options(path)
            assert response.status_code == 204
            allowed = response.headers["allow"].split(", ")
            assert set(allowed) >= {"OPTIONS", *endpoint.operations}
            assert response.headers.get("accept-patch") == (ACCEPT_PATCH if "PATCH" in allowed else None)
            if "GET" in allowed and "stream" not in path:
                assert "HEAD" in allowed
                get_response = await platform.organizer.get(path)
                head = await platform.organizer.head(path)
                assert (head.status_code, head.content) == (get_response.status_code, b"")
                assert head.headers["content-type"] == get_response.headers["content-type"]


@pytest.mark.parametrize("tag", ['"2"', 'W/"2"', '"2-gzip"', "*", ' "1", "2" '])
async def test_if_match_accepts_weak_gzip_suffixed_listed_and_wildcard_etags(tag):
    async with running_platform() as platform:
        event = await platform.open_event()
        headers = {"if-match": tag, "accept": "text/html;q=0.1, */*; q=0.5"}
        response = await platform.organizer.patch(
            f"/v1/events/{event}", json={"venue": "Hall"}, headers=headers
        )
        assert response.status_code == 200, response.text


async def test_an_idempotency_key_is_the_same_quoted_or_not():
    """A repeated request is recognized, whether the key is in quotes (RFC 8941) or has spaces around it."""
    async with running_platform() as platform:
        event = await platform.open_event()
        key = new_idempotency_key()
        first = await platform.register(event, idempotency_key=key)
        for variant in (f'"{key}"', f" {key} "):
            again: httpx.Response = await platform.register(event, idempotency_key=variant)
            assert again.headers["idempotent-replayed"] == "true"
            assert again.json()["registration"]["id"] == first.json()["registration"]["id"]
