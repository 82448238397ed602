"""Team members who are restricted to certain events can reach only those events through the API."""

from __future__ import annotations

import json

from tests.support.console.browsing import running_console
from tests.support.platform import order_body
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest
from veltrix.pages.console.common.api import MemberApi
from veltrix.pages.console.common.sessions import Profile
from veltrix.ports.access import Scope
from veltrix.ports.members import Role

NEED_EVENT_FILTER = ("replayNotices", "releaseNotices")
"""Operations that a restricted member may call only when naming an event."""
BODY_BY_OPERATION = {
    "replayNotices": {"statuses": ["dead"]},
    "releaseNotices": {"statuses": ["unknown"]},
    "register": order_body("Grace"),
}


def authenticated_operations(platform):
    return [
        operation
        for endpoint in platform.service.app.paths.routes
        for operation in endpoint.operations.values()
        if operation.scope is not None and not operation.page
    ]


async def problem_code(platform, sign_ins, role, operation, path_params, *events):
    """Call the operation as a member restricted to `events`, and return the problem code or None."""

    async def receive():
        return {"type": "http.disconnect"}

    member = sign_ins.new_member("acme", role, Profile("Somebody"))
    object.__setattr__(member, "events", events)
    request = HttpRequest({"method": "GET", "path": "/", "headers": [], "query_string": b""}, receive, {})
    path = operation.path.format_map(path_params)
    body = BODY_BY_OPERATION.get(operation.name, operation.body[0].example or {}) if operation.body else None
    try:
        api = MemberApi(platform.service.app.paths, member, request)
        await api.send(operation.method, path, b"" if body is None else json.dumps(body).encode())
    except Problem as problem:
        return problem.code
    return None


class PathParams(dict):
    """Path parameters that default to ids that do not exist."""

    def __missing__(self, name):
        return {"kind": "reminder", "locale": "en"}.get(name, "nobody")


async def test_restricted_member_cannot_reach_other_events():
    """An operation without an event or registration (`ref`) in its path must filter by event, or be
    refused.
    """
    async with running_console() as (platform, sign_ins, _):
        allowed, other = await platform.open_event(), await platform.open_event()
        refs = {
            event: (await platform.register(event)).json()["registration"]["id"] for event in (allowed, other)
        }
        for operation in authenticated_operations(platform):
            if operation.scope is Scope.ADMIN:
                continue
            codes = [
                await problem_code(
                    platform,
                    sign_ins,
                    Role.MANAGER,
                    operation,
                    PathParams(event=event, ref=refs[event]),
                    allowed,
                )
                for event in (other, allowed)
            ]
            if "{event}" in operation.path:
                assert codes[0] == "unknown_event", operation.name
                assert codes[1] != "unknown_event", operation.name
            elif "{ref}" in operation.path:
                assert codes[0] == "unknown_registration", operation.name
                assert codes[1] != "unknown_registration", operation.name
            else:
                assert (codes[0] == "single_events_only") == (
                    not operation.filters_by_event or operation.name in NEED_EVENT_FILTER
                ), operation.name
