"""Requests as other clients write them: what HTTP, JSON and JSON Schema allow is understood."""

from __future__ import annotations

import json

import httpx
import pytest

from tests.support.house import a_house, person, strong_key

PATCHES = "application/merge-patch+json, application/json"
JSON = {"content-type": "application/json"}


@pytest.mark.parametrize("body", [b"", b"null", b" null\n", b"\xef\xbb\xbf", b"\xef\xbb\xbfnull", b"{}"])
async def test_an_optional_body_may_be_absent_empty_or_null(body):
    """A generated client that has nothing to send writes one of these, and each cancels."""
    async with a_house() as house:
        link = (await house.register(await house.open_event())).json()["link"]
        answer = await house.public.post(f"/v1/registrations/{link}/cancel", content=body, headers=JSON)
        assert answer.status_code == 200, answer.text


async def test_a_body_that_is_needed_may_not_be_null():
    """Where something must be said, `null` names what was expected."""
    async with a_house() as house:
        event = await house.open_event()
        answer = await house.public.post(f"/v1/events/{event}/registrations", content=b"null", headers=JSON)
        assert answer.status_code == 422
        assert answer.json()["errors"][0]["field"] == ""


@pytest.mark.parametrize("number", ["1.0", "1e0", "10E-1"])
async def test_a_whole_number_is_an_integer_however_it_is_written(number):
    """JSON Schema counts 1.0 as an integer, so every body may say it."""
    async with a_house() as house:
        event = await house.open_event()
        sent = json.dumps(person(form_version="N")).replace('"N"', number)
        headers = JSON | {"idempotency-key": strong_key()}
        made = await house.public.post(f"/v1/events/{event}/registrations", content=sent, headers=headers)
        assert made.status_code == 201, made.text
        path = f"/v1/registrations/{made.json()['link']}/cancel"
        gone = await house.public.post(path, content=f'{{"seat": {number}}}', headers=JSON)
        assert gone.status_code == 200, gone.text
        patch = f'{{"seats_per_registration": {number}, "waitlist": {{"size": {number}}}}}'
        changed = await house.organizer.patch(f"/v1/events/{event}", content=patch, headers=JSON)
        assert changed.status_code == 200, changed.text
        assert changed.json()["seats_per_registration"] == 1


@pytest.mark.parametrize(
    ("number", "fault"),
    [("1.5", "has the wrong type"), ("0.0", "is too small"), ("1e300", "has the wrong type")],
)
async def test_other_numbers_are_refused_as_before(number, fault):
    """A fraction is not an integer, a whole number may still be too small, and the fault names the field."""
    async with a_house() as house:
        link = (await house.register(await house.open_event())).json()["link"]
        answer = await house.public.post(
            f"/v1/registrations/{link}/cancel", content=f'{{"seat": {number}}}', headers=JSON
        )
        assert answer.status_code == 422
        (error,) = answer.json()["errors"]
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
async def test_json_goes_by_many_names(content_type):
    """Letter case, parameters and suffixes of a media type do not matter; a byte-order mark is skipped."""
    async with a_house() as house:
        event = await house.open_event()
        body = b"\xef\xbb\xbf" + json.dumps(person()).encode()
        answer = await house.public.post(
            f"/v1/events/{event}/registrations", content=body, headers={"content-type": content_type}
        )
        assert answer.status_code == 201, answer.text
        patched = await house.organizer.patch(
            f"/v1/events/{event}", content=b'{"venue": "Hall"}', headers={"content-type": content_type}
        )
        assert patched.status_code == 200, patched.text


@pytest.mark.parametrize("content_type", ["text/plain", "application/json-patch+json", "application/xml"])
async def test_a_patch_of_another_type_is_told_which_are_understood(content_type):
    """A 415 to a PATCH names the patches that are taken (RFC 5789, 2.2); JSON Patch is none of them."""
    async with a_house() as house:
        event = await house.open_event()
        link = (await house.register(event)).json()["link"]
        endpoint = (await house.organizer.post("/v1/endpoints", json={"url": "https://a.example"})).json()
        for path in (
            f"/v1/events/{event}",
            f"/v1/registrations/{link}",
            f"/v1/registrations/{link}/preferences",
            f"/v1/endpoints/{endpoint['endpoint']['id']}",
        ):
            answer = await house.organizer.patch(path, content=b"[]", headers={"content-type": content_type})
            assert answer.status_code == 415
            assert answer.headers["accept-patch"] == PATCHES
            assert PATCHES in answer.json()["detail"]


async def test_every_route_answers_options_and_head():
    """OPTIONS names the methods, and the patches that a PATCH takes; HEAD is GET without a body."""
    async with a_house(deciding=False) as house:
        for endpoint in house.service.app.paths.endpoints:
            path = endpoint.path.replace("{", "").replace("}", "")
            answer = await house.public.options(path)
            assert answer.status_code == 204
            allowed = answer.headers["allow"].split(", ")
            assert set(allowed) >= {"OPTIONS", *endpoint.operations}
            assert answer.headers.get("accept-patch") == (PATCHES if "PATCH" in allowed else None)
            if "GET" in allowed and "stream" not in path:
                assert "HEAD" in allowed
                got, head = await house.organizer.get(path), await house.organizer.head(path)
                assert (head.status_code, head.content) == (got.status_code, b"")
                assert head.headers["content-type"] == got.headers["content-type"]


@pytest.mark.parametrize("tag", ['"2"', 'W/"2"', '"2-gzip"', "*", ' "1", "2" '])
async def test_entity_tags_match_as_proxies_hand_them_on(tag):
    """A version matches strong or weak, with the ending of a proxy that compresses, in a list, and by `*`."""
    async with a_house() as house:
        event = await house.open_event()
        headers = {"if-match": tag, "accept": "text/html;q=0.1, */*; q=0.5"}
        answer = await house.organizer.patch(f"/v1/events/{event}", json={"venue": "Hall"}, headers=headers)
        assert answer.status_code == 200, answer.text


async def test_an_idempotency_key_is_the_same_quoted_or_not():
    """A repeated request is recognized, whether the key is in quotes (RFC 8941) or has spaces around it."""
    async with a_house() as house:
        event, key = await house.open_event(), strong_key()
        first = await house.register(event, idempotency_key=key)
        for same in (f'"{key}"', f" {key} "):
            again: httpx.Response = await house.register(event, idempotency_key=same)
            assert again.headers["idempotent-replayed"] == "true"
            assert again.json()["registration"]["id"] == first.json()["registration"]["id"]
