"""The operations server, which answers health probes in processes that are starting or have no API."""

from __future__ import annotations

import httpx
import pytest

from veltrix.app.operations_server import PROBES, OperationsApp, State, Status
from veltrix.observability.metrics import Metrics


async def send_request(status: Status, method: str, path: str) -> httpx.Response:
    app = OperationsApp(status, Metrics("1"))
    async with httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://here") as client:
        return await client.request(method, path)


@pytest.mark.parametrize("method", ["GET", "POST"])
async def test_api_request_during_startup_gets_503_with_retry_after(method):
    response = await send_request(Status(), method, "/v1/events/evt_1/registrations")
    assert (response.status_code, response.headers["retry-after"]) == (503, "1")


@pytest.mark.parametrize("path", PROBES)
async def test_probes_respond_during_startup_and_refuse_post(path):
    assert (await send_request(Status(), "GET", path)).status_code == (503 if path == "/readyz" else 200)
    assert (await send_request(Status(), "POST", path)).status_code == 405


async def test_unknown_path_gets_404_that_lists_probes():
    response = await send_request(Status(State.RUNNING), "GET", "/v1/events")
    assert response.status_code == 404
    assert "/livez" in response.json()["detail"]
