"""Members who are limited to single events reach only these through the API."""

from __future__ import annotations

import json

from tests.support.console.browsing import a_console
from tests.support.house import person
from veltrix.console.common.api import MemberApi
from veltrix.console.common.sessions import Profile
from veltrix.ports.access import Scope
from veltrix.ports.members import Role
from veltrix.web.problems import Problem
from veltrix.web.requests import HttpRequest

ABOUT_ALL = ("replayNotices", "releaseNotices")
"""These are refused without the name of an event."""
BODIES = {
    "replayNotices": {"statuses": ["dead"]},
    "releaseNotices": {"statuses": ["unknown"]},
    "register": person("Grace"),
}


def operations(house):
    """All operations that take a key."""
    return [
        each
        for endpoint in house.service.app.paths.endpoints
        for each in endpoint.operations.values()
        if each.scope is not None and not each.page
    ]


async def tried(house, sign_ins, role, operation, places, *events):
    """The code of the problem that a member gets, or None."""

    async def receive():
        return {"type": "http.disconnect"}

    member = sign_ins.new_member("acme", role, Profile("Somebody"))
    object.__setattr__(member, "events", events)
    call = HttpRequest({"method": "GET", "path": "/", "headers": [], "query_string": b""}, receive, {})
    path = operation.path.format_map(places)
    body = BODIES.get(operation.name, operation.body[0].example or {}) if operation.body else None
    try:
        api = MemberApi(house.service.app.paths, member, call)
        await api.send(operation.method, path, b"" if body is None else json.dumps(body).encode())
    except Problem as problem:
        return problem.code
    return None


class Places(dict):
    """Parameters of paths; what is not named does not exist."""

    def __missing__(self, name):
        return {"kind": "reminder", "locale": "en"}.get(name, "nobody")


async def test_members_of_single_events_reach_only_these():
    """Another event does not exist for them, nor do its people. What is about all events is refused, or
    leaves out the others."""
    async with a_console() as (house, sign_ins, _):
        theirs, other = await house.open_event(), await house.open_event()
        refs = {
            event: (await house.register(event)).json()["registration"]["id"] for event in (theirs, other)
        }
        for each in operations(house):
            if each.scope is Scope.ADMIN:
                continue
            found = [
                await tried(house, sign_ins, Role.MANAGER, each, Places(event=event, ref=refs[event]), theirs)
                for event in (other, theirs)
            ]
            if "{event}" in each.path:
                assert found[0] == "unknown_event", each.name
                assert found[1] != "unknown_event", each.name
            elif "{ref}" in each.path:
                assert found[0] == "unknown_registration", each.name
                assert found[1] != "unknown_registration", each.name
            else:
                assert (found[0] == "single_events_only") == (not each.by_event or each.name in ABOUT_ALL), (
                    each.name
                )
