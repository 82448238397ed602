"""Tests every API write operation whose body is optional with a request that has no body."""

from __future__ import annotations

import re

import pytest

from tests.support.console.browsing import running_console
from tests.support.platform import new_idempotency_key, order_body

pytestmark = pytest.mark.extended


async def test_content_type_is_ignored_when_an_optional_body_is_absent():
    """Some clients, such as aiohttp, send a Content-Type even without a body."""
    results = []
    async with running_console() as (platform, _, _browser):
        platform.organizer = platform.client(await platform.new_key("admin", "write", "door"))
        paths = (await platform.public.get("/openapi.json")).json()["paths"]
        for path, methods in paths.items():
            for method, operation in methods.items():
                if method == "get" or operation.get("requestBody", {}).get("required"):
                    continue
                event = await platform.open_event(holds={"ttl_s": 60})
                link = (await platform.register(event, order_body())).json()["link"]
                path_values = {"event": event, "link": link, "ref": link, "registration": link}
                url = re.sub(
                    r"\{(\w+)\}", lambda name, path_values=path_values: path_values.get(name[1], "x"), path
                )
                headers = {
                    "content-type": "application/octet-stream",
                    "idempotency-key": new_idempotency_key(),
                }
                response = await platform.organizer.request(method, url, headers=headers)
                results.append(f"{method} {path}: {response.status_code}")
    assert [result for result in results if result.endswith(" 415")] == []
    assert len(results) > 10, results
