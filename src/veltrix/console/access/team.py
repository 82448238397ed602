"""The pages of the team: its members, and API keys for programs."""

from __future__ import annotations

from contextlib import suppress
from typing import Any, Final

from veltrix.console.common.pages import ConsolePages, Fields, Visitor, console_page, signed_in
from veltrix.domain.identifiers import EVENT, is_id
from veltrix.ports.access import Scope
from veltrix.ports.members import Role
from veltrix.ports.notification.accounts import MailState
from veltrix.web.problems import Problem
from veltrix.web.requests import HttpResponse

_CHOSEN: Final = "event."
"""Begins the names of the checkboxes for single events."""


class TeamPages:
    """Handlers of the team's pages. Operations of the API decide who may do what."""

    def __init__(self, console: ConsolePages) -> None:
        self.console = console

    @console_page("GET", "/team", "team", Scope.READ)
    @signed_in
    async def team(self, visitor: Visitor) -> HttpResponse:
        """The organizer's members."""
        return await self._team(visitor)

    @console_page("POST", "/team", "teamForm", Scope.ADMIN)
    @signed_in
    async def invite(self, visitor: Visitor) -> HttpResponse:
        """Invite somebody, or end a link for helpers."""
        fields = await visitor.form()
        if fields.get("door"):
            event, _, door = fields["door"].partition("/")
            await visitor.api.ask("DELETE", f"/v1/events/{event}/doors/{door}")
            return visitor.go("/console/team", "saved")
        body = {name: fields.get(name, "").strip() for name in ("name", "email", "role")}
        try:
            made = await visitor.api.post("/v1/members", body | {"events": _events_in(fields)})
        except Problem as problem:
            if problem.code == "forbidden":
                raise
            return await self._team(visitor, problem, fields)
        return await self._team(visitor, made=made)

    @console_page("GET", "/team/{member}", "member", Scope.ADMIN)
    @signed_in
    async def member(self, visitor: Visitor) -> HttpResponse:
        """A member's role and events."""
        return await self._member(visitor)

    @console_page("POST", "/team/{member}", "memberForm", Scope.ADMIN)
    @signed_in
    async def change(self, visitor: Visitor) -> HttpResponse:
        """Change or remove a member, or make a link for them."""
        fields, path = await visitor.form(), f"/v1/members/{visitor.call.params['member']}"
        try:
            if fields.get("action") == "link":
                return await self._member(visitor, made=await visitor.api.post(f"{path}/links"))
            if fields.get("action") == "remove":
                await visitor.api.ask("DELETE", path)
                return visitor.go("/console/team", "member_removed")
            await visitor.api.patch(path, {"role": fields.get("role", ""), "events": _events_in(fields)})
        except Problem as problem:
            if problem.code in ("forbidden", "unknown_member"):
                raise
            return await self._member(visitor, problem, fields)
        return visitor.go("/console/team", "saved")

    @console_page("GET", "/keys", "keys", Scope.ADMIN)
    @signed_in
    async def keys(self, visitor: Visitor) -> HttpResponse:
        """The organizer's API keys."""
        return await self._keys(visitor)

    @console_page("POST", "/keys", "keysForm", Scope.ADMIN)
    @signed_in
    async def change_keys(self, visitor: Visitor) -> HttpResponse:
        """Create or revoke a key."""
        fields = await visitor.form()
        if fields.get("action") == "revoke":
            await visitor.api.ask("DELETE", f"/v1/keys/{fields.get('key', '')}")
            return visitor.go("/console/keys", "key_revoked")
        scopes = [each.value for each in Scope if fields.get(each.value)]
        try:
            made = await visitor.api.post("/v1/keys", {"scopes": scopes, "label": fields.get("label", "")})
        except Problem as problem:
            if problem.code == "forbidden":
                raise
            return await self._keys(visitor, problem, fields)
        return await self._keys(visitor, made=made)

    async def _team(
        self, visitor: Visitor, problem: Problem | None = None, fields: Fields | None = None, made: Any = None
    ) -> HttpResponse:
        members = (await visitor.api.get("/v1/members"))["items"]
        owner = visitor.api.may(Scope.ADMIN)
        form = await _form(visitor, problem, fields or {"role": Role.MANAGER.value})
        return visitor.page(
            "team.html",
            problem,
            members=members,
            doors=(await visitor.api.get("/v1/doors"))["items"] if owner else [],
            titles={each["id"]: each["title"] for each in form["events"]},
            owner=owner,
            made=made,
            mailed=made is not None
            and made["member"]["email"]
            and visitor.call.mail_state is MailState.WORKING,
            **form,
        )

    async def _member(
        self, visitor: Visitor, problem: Problem | None = None, fields: Fields | None = None, made: Any = None
    ) -> HttpResponse:
        shown = await visitor.api.get(f"/v1/members/{visitor.call.params['member']}")
        present = {"role": shown["role"]} | {_CHOSEN + event: "1" for event in shown["events"]}
        form = await _form(visitor, problem, fields or present)
        return visitor.page("member.html", problem, shown=shown, made=made, **form)

    async def _keys(
        self, visitor: Visitor, problem: Problem | None = None, fields: Fields | None = None, made: Any = None
    ) -> HttpResponse:
        keys = (await visitor.api.get("/v1/keys"))["items"]
        faults = _faults(visitor, problem)
        return visitor.page(
            "keys.html", problem, keys=keys, scopes=list(Scope), fields=fields or {}, faults=faults, made=made
        )


async def _form(visitor: Visitor, problem: Problem | None, fields: Fields) -> dict[str, Any]:
    """What the fields for role and events need."""
    events: list[Any] = []
    cursor = ""
    while visitor.api.may(Scope.ADMIN):
        page = await visitor.api.get("/v1/events", limit=200, cursor=cursor, series="none")
        events += page["items"]
        cursor = page["next_cursor"]
        if not cursor:
            break
    events = [each for each in events if each["status"] != "cancelled" or fields.get(_CHOSEN + each["id"])]
    events.sort(key=lambda each: each["start_time"], reverse=True)
    if visitor.api.may(Scope.ADMIN):
        events = [*(await visitor.api.get("/v1/series"))["items"], *events]
    listed = {each["id"] for each in events}
    events += [await _unlisted(visitor, each) for each in _events_in(fields) if each not in listed]
    return {
        "events": events,
        "single": bool(_events_in(fields)),
        "fields": fields,
        "faults": _faults(visitor, problem),
        "roles": list(Role),
    }


async def _unlisted(visitor: Visitor, event: str) -> dict[str, Any]:
    """A member's date of a series, or what was deleted. Without its box, they would get all events."""
    if is_id(EVENT, event):
        with suppress(Problem):
            found: dict[str, Any] = await visitor.api.get(f"/v1/events/{event}")
            if found["organizer"] == visitor.member.organizer:
                return found
    return {"id": event, "title": None}


def _events_in(fields: Fields) -> list[str]:
    """The events that were chosen; none are all."""
    return [
        name.removeprefix(_CHOSEN) for name, value in fields.items() if name.startswith(_CHOSEN) and value
    ]


def _faults(visitor: Visitor, problem: Problem | None) -> dict[str, str]:
    faults = {} if problem is None else visitor.faults(problem)
    return {pointer.removeprefix("/").partition("/")[0]: text for pointer, text in faults.items()}
