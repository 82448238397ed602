"""Admin console pages that manage who has access to an organizer's data.

Access is given to team members, to API keys, and to check-in links (`doors` in the API), each of which lets a
helper's phone scan tickets at one event. The handlers call the HTTP API as the signed-in member (`visitor`),
so the API enforces the permissions. If it rejects a form's values, the form is shown again with the errors.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Final

from msgspec import UNSET, UnsetType

from veltrix.domain.identifiers import EVENT, is_id
from veltrix.features.door.access import DoorLinkList
from veltrix.features.events.visible_events import NO_SERIES
from veltrix.features.organizers.api_keys import ApiKeyPage, NewApiKey
from veltrix.features.series.schemas import SeriesPage
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpResponse
from veltrix.pages.console.access.identities import Identities
from veltrix.pages.console.access.member_operations import MemberOut, MemberPage, SignInLink
from veltrix.pages.console.access.passkeys import Passkeys
from veltrix.pages.console.access.remaining_access import (
    RemainingAccess,
    credentials_of,
    remaining_access,
    untraced_sessions,
)
from veltrix.pages.console.common.confirmation import ask_confirmation, has_confirmed
from veltrix.pages.console.common.events import text_of
from veltrix.pages.console.common.member_events import menu_events, older_events_link
from veltrix.pages.console.common.pages import (
    ConsolePages,
    Fields,
    PageGroup,
    Visitor,
    checked_keys,
    console_form,
    console_page,
)
from veltrix.pages.console.common.sessions import Profile
from veltrix.ports.access import Scope
from veltrix.ports.members import Member, Role
from veltrix.ports.notification.accounts import MailState

_EVENT_FIELD_PREFIX: Final = "event."
"""Each event or series that a member can be restricted to has a checkbox named `event.<id>`."""


class TeamPages(PageGroup):
    def __init__(self, console: ConsolePages, passkeys: Passkeys, identities: Identities) -> None:
        super().__init__(console)
        self._passkeys = passkeys
        self._identities = identities

    @console_page("GET", "/team", "team", Scope.READ)
    async def team(self, visitor: Visitor) -> HttpResponse:
        """The organizer's members, and for owners the check-in links."""
        members = await visitor.api.read(MemberPage, "/v1/members")
        is_owner = visitor.api.may(Scope.ADMIN)
        check_in_links = (await visitor.api.read(DoorLinkList, "/v1/doors")).items if is_owner else []
        events_by_id = {
            event_id: await _find_event(visitor, event_id)
            for event_id in {link.event for link in check_in_links}
        }
        return visitor.page(
            "team.html",
            members=members.items,
            doors=[(link, events_by_id[link.event]) for link in check_in_links],
            is_owner=is_owner,
        )

    @console_page("GET", "/team/new", "newMember", Scope.ADMIN)
    async def new_member(self, visitor: Visitor) -> HttpResponse:
        return await _access_form(visitor, "invite.html", {"role": Role.MANAGER.value})

    @console_form("/team", "teamForm", Scope.ADMIN)
    async def invite(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Invite somebody, or revoke a check-in link."""
        if fields.get("door"):  # the revoke button posts to the same URL as the invitation form
            event_id, _, check_in_link_id = fields["door"].partition("/")
            await visitor.api.delete(f"/v1/events/{event_id}/doors/{check_in_link_id}")
            return visitor.redirect("/console/team", "saved")
        body = {name: fields.get(name, "").strip() for name in ("name", "email", "role")}
        try:
            sign_in_link = await visitor.api.call(
                SignInLink, "POST", "/v1/members", body | {"events": _events_in(fields)}
            )
        except Problem as problem:
            if problem.code == "forbidden":
                raise
            return await _access_form(visitor, "invite.html", fields, problem)
        mailed = bool(sign_in_link.member.email) and visitor.request.page.mail_state is MailState.WORKING
        return visitor.page("sign_in_link.html", link=sign_in_link, mailed=mailed)

    @console_page("GET", "/team/{member}", "member", Scope.ADMIN)
    async def member(self, visitor: Visitor) -> HttpResponse:
        """A member's role and events."""
        member = await visitor.api.read(MemberOut, f"/v1/members/{visitor.request.params['member']}")
        return await _access_form(visitor, "member.html", _fields_of(member), shown=member)

    @console_form("/team/{member}", "memberForm", Scope.ADMIN)
    async def change(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Change or remove a member, or create a sign-in link for them."""
        path = f"/v1/members/{visitor.request.params['member']}"
        member = await visitor.api.read(MemberOut, path)
        action = fields.get("action")
        # `action` is "link" or "remove", or absent for an edit. An empty role stands for a removal.
        role, events = ("", []) if action else (fields.get("role", ""), _events_in(fields))
        try:
            if action == "link":
                link = await visitor.api.call(SignInLink, "POST", f"{path}/links")
                return visitor.page("sign_in_link.html", link=link, mailed=False)
            remaining = await self._remaining_access(visitor, member, role, events)
            signed_out = [] if role == Role.OWNER else await self._sponsored_by(visitor, member)
            # The review is repeated only once, so that the member cannot stall it by creating keys.
            was_review_repeated = fields.get("sure") == "again"
            is_review_outdated = not was_review_repeated and _unlisted(remaining, fields)
            needs_review = bool(action == "remove" or remaining or signed_out)
            if is_review_outdated or (needs_review and not has_confirmed(fields)):
                return await _review_access(visitor, member, fields, remaining, signed_out)
            if action == "remove":
                await visitor.api.delete(path)
            else:
                await visitor.api.patch(path, {"role": role, "events": events})
        except Problem as problem:
            if problem.code in ("forbidden", "unknown_member"):
                raise
            # The link and remove buttons do not edit the member, so show the stored values after their
            # errors.
            shown_fields = _fields_of(member) if action else fields
            return await _access_form(visitor, "member.html", shown_fields, problem, shown=member)
        for access in remaining:
            if fields.get(access.path):  # its checkbox in the review is ticked
                await access.revoke(visitor.api)
        # The member could still create keys and links until the change above, so revoke any new ones.
        for access in _unlisted(await self._remaining_access(visitor, member, role, events), fields):
            await access.revoke(visitor.api)
        return visitor.redirect("/console/team", "member_removed" if action else "saved")

    async def _colleagues(self, visitor: Visitor, member: MemberOut) -> list[Member]:
        team = await self.console.sign_ins.members.members(visitor.member.organizer)
        return [other for other in team if other.id != member.id]

    async def _remaining_access(
        self, visitor: Visitor, member: MemberOut, role: str, events: list[str]
    ) -> list[RemainingAccess]:
        others = await self._colleagues(visitor, member)
        credentials = await credentials_of(others, self._passkeys, self._identities)
        remaining = await remaining_access(visitor.api, visitor.member.id, member, role, events, credentials)
        if member.role is Role.OWNER and role != Role.OWNER:
            remaining += await untraced_sessions(others, self.console.sign_ins, visitor.visit.session)
        return remaining

    async def _sponsored_by(self, visitor: Visitor, owner: MemberOut) -> list[Profile]:
        """Return the members who would be signed out, because a link from this owner led to their session."""
        sign_ins = self.console.sign_ins
        return [
            sign_ins.profile(other)
            for other in await self._colleagues(visitor, owner)
            if any(owner.id in (session.sponsors or ()) for session in await sign_ins.sessions(other.id))
        ]

    @console_page("GET", "/keys", "keys", Scope.ADMIN)
    async def keys(self, visitor: Visitor) -> HttpResponse:
        keys = await visitor.api.read(ApiKeyPage, "/v1/keys")
        return visitor.page("keys.html", keys=keys.items, creators=await _creator_texts(visitor))

    @console_page("GET", "/keys/new", "newKey", Scope.ADMIN)
    async def new_key(self, visitor: Visitor) -> HttpResponse:
        return _key_form(visitor, {})

    @console_form("/keys", "keysForm", Scope.ADMIN)
    async def change_keys(self, visitor: Visitor, fields: Fields) -> HttpResponse:
        """Create or revoke a key."""
        if fields.get("action") == "revoke":
            if not has_confirmed(fields):
                return ask_confirmation(visitor, None, fields, "revoke_key", people=0)
            await visitor.api.delete(f"/v1/keys/{fields.get('key', '')}")
            return visitor.redirect("/console/keys", "key_revoked")
        body = {
            "scopes": [scope.value for scope in Scope if fields.get(scope.value)],
            "label": fields.get("label", ""),
        }
        try:
            return visitor.page(
                "new_key.html", created=await visitor.api.call(NewApiKey, "POST", "/v1/keys", body)
            )
        except Problem as problem:
            if problem.code == "forbidden":
                raise
            return _key_form(visitor, fields, problem)


def _unlisted(remaining: list[RemainingAccess], fields: Fields) -> list[RemainingAccess]:
    """Return the keys, links and other access that the submitted review did not list yet."""
    if "listed" not in fields:
        return []
    listed = set(fields["listed"].split())
    return [access for access in remaining if access.fingerprint not in listed]


async def _review_access(
    visitor: Visitor,
    member: MemberOut,
    fields: Fields,
    remaining: list[RemainingAccess],
    signed_out: list[Profile],
) -> HttpResponse:
    """Ask to confirm a removal or demotion, and what to revoke with it."""
    is_repeated = has_confirmed(fields)
    new = _unlisted(remaining, fields) if is_repeated else remaining
    paths = {access.path for access in remaining}
    selected = {access.path for access in new if access.is_preselected(member.id, visitor.member.id)}
    return visitor.page(
        "remaining_access.html",
        shown=member,
        is_repeated=is_repeated,
        listed=" ".join(access.fingerprint for access in remaining),
        selected=selected | paths.intersection(fields),
        is_removal=fields.get("action") == "remove",
        sent={name: value for name, value in fields.items() if name not in paths},
        signed_out=[profile.name or profile.email for profile in signed_out],
        ends_own_session=member.id in visitor.visit.sponsors,
        remaining=[(access, await _find_event(visitor, access.event)) for access in remaining],
        creators=await _creator_texts(visitor),
    )


async def _creator_texts(visitor: Visitor) -> Mapping[str | UnsetType, str]:
    """Return the text for each value of `created_by`."""
    text = visitor.text
    creators = defaultdict[str | UnsetType, str](lambda: text["team"]["former_creator"])
    creators[UNSET] = text["team"]["unknown_creator"]
    for member in (await visitor.api.read(MemberPage, "/v1/members")).items:
        name = member.name or member.email or text["role"][member.role]
        creators[member.id] = text["door"]["made_by"].format(name=name)
    return creators


def _key_form(visitor: Visitor, fields: Fields, problem: Problem | None = None) -> HttpResponse:
    faults = _faults(visitor, problem)
    return visitor.page(
        "new_key.html", problem, created=None, scopes=list(Scope), fields=fields, faults=faults
    )


async def _access_form(
    visitor: Visitor, template: str, fields: Fields, problem: Problem | None = None, **values: Any
) -> HttpResponse:
    """A dialog with the fields for a member's role and events."""
    values["older_events"] = await older_events_link(visitor, NO_SERIES)
    choices = await _event_choices(visitor, _events_in(fields))
    faults = _faults(visitor, problem)
    return visitor.page(
        template, problem, choices=choices, roles=list(Role), fields=fields, faults=faults, **values
    )


async def _event_choices(visitor: Visitor, chosen: list[str]) -> dict[str, str]:
    """Return the names of the series and events to which a member can be restricted, by id.

    Every id in `chosen` is included, even an occurrence of a series or a deleted event. Otherwise its
    checkbox would be missing, and saving an empty selection would grant access to all events.
    """
    events = [event for event in await menu_events(visitor, series=NO_SERIES) if event.status != "cancelled"]
    all_series = (await visitor.api.read(SeriesPage, "/v1/series")).items
    choices = {series.id: text_of(series.title, visitor) for series in all_series}
    choices |= {event.id: text_of(event.title, visitor) for event in events}
    for event_id in chosen:
        if event_id in choices:
            continue
        if event := await _find_event(visitor, event_id):
            starts = visitor.fmt.when(event.start, event.time_zone)
            choices[event_id] = f"{text_of(event.title, visitor)}, {starts}"
        else:
            choices[event_id] = visitor.text["team"]["gone_event"]
    return choices


async def _find_event(visitor: Visitor, event_id: str) -> EventOut | None:
    """Return the organizer's event with this id, or None if there is none or it cannot be read."""
    if is_id(EVENT, event_id):
        with suppress(Problem):
            event = await visitor.api.read(EventOut, f"/v1/events/{event_id}")
            if event.organizer == visitor.member.organizer:
                return event
    return None


def _fields_of(member: MemberOut) -> Fields:
    return {"role": member.role.value} | {_EVENT_FIELD_PREFIX + event: "1" for event in member.events}


def _events_in(fields: Fields) -> list[str]:
    """Return the selected event ids. An empty list grants access to all events."""
    return checked_keys(fields, _EVENT_FIELD_PREFIX)


def _faults(visitor: Visitor, problem: Problem | None) -> dict[str, str]:
    """Return the API's error messages by form field: the JSON pointer `/events/2` becomes `events`."""
    faults = visitor.faults(problem)
    return {pointer.removeprefix("/").partition("/")[0]: text for pointer, text in faults.items()}
