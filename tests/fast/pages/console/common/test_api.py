"""`MemberApi`, through which console pages call the API and get typed responses."""

from __future__ import annotations

import asyncio

import msgspec
import pytest

from tests.support.console.browsing import running_console
from veltrix.features.bulk.job_operations import JobOut, JobPage
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest
from veltrix.pages.console.common.api import MemberApi
from veltrix.pages.console.common.sessions import Profile
from veltrix.ports.members import Role


def api_of_owner(platform, sign_ins) -> MemberApi:
    member = sign_ins.new_member("acme", Role.OWNER, Profile("Ada"))
    request = HttpRequest(
        {"method": "GET", "path": "/", "headers": [], "query_string": b""}, asyncio.Event().wait, {}
    )
    return MemberApi(platform.service.app.paths, member, request)


async def test_responses_are_decoded_into_their_types():
    """Query, body, Idempotency-Key and headers reach the operation."""
    async with running_console() as (platform, sign_ins, _):
        api = api_of_owner(platform, sign_ins)
        event = await platform.open_event()
        other = await platform.open_event()
        path = f"/v1/events/{event}"
        job = await api.call(JobOut, "POST", f"{path}/exports", {"format": "csv"}, key="one")
        repeated = await api.call(JobOut, "POST", f"{path}/exports", {"format": "csv"}, key="one")
        assert (repeated.id, job.order["format"]) == (job.id, "csv")
        page = await api.read(JobPage, "/v1/jobs", event=event, cursor="")
        assert [listed.id for listed in page.items] == [job.id]
        assert await api.read(JobPage, "/v1/jobs", event=other) == JobPage([], next_cursor=None)
        version = (await api.read(EventOut, path)).version
        with pytest.raises(Problem, match="precondition_failed"):
            await api.call(
                EventOut, "PATCH", path, {"title": "New"}, headers={"if-match": f'"{version + 1}"'}
            )


async def test_a_wrong_response_type_is_an_error():
    async with running_console() as (platform, sign_ins, _):
        with pytest.raises(msgspec.ValidationError):
            await api_of_owner(platform, sign_ins).read(JobOut, "/v1/jobs")


async def test_every_response_type_can_be_decoded():
    """msgspec can encode some union types that it cannot decode, so no response may use such a type."""
    async with running_console() as (platform, _, _):
        shapes = [
            shape
            for endpoint in platform.service.app.paths.routes
            for operation in endpoint.operations.values()
            for shape in operation.answers.values()
            if shape is not None and shape.type is not None
        ]
        assert shapes
        for shape in shapes:
            for response_type in shape.type if isinstance(shape.type, tuple) else [shape.type]:
                msgspec.json.Decoder(response_type)
