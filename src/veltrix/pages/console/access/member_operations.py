"""The API operations on an organizer's team: who may use the admin console, in which role, for which events.

Inviting Grace creates a member and returns a single-use sign-in link. If the client retries with the same
Idempotency-Key, `request.derive_bytes` yields the same member id and link token, so nothing is created twice.
The retry of a completed request is answered by the method that the operation names in `replay`.
"""

from __future__ import annotations

import base64
from collections.abc import Iterator
from dataclasses import replace
from typing import Annotated

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.domain import limits
from veltrix.domain.identifiers import EVENT, SERIES, is_id
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.commands.feature_interfaces import SeriesReader
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.records.creators import Creators
from veltrix.foundation.schemas.registration_requests import Email, Name, check_email, check_line
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.web.operations import TEAM, Operation
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.requests import Created, HttpRequest, created_response
from veltrix.foundation.web.signatures import NoBody
from veltrix.pages.console.access.sign_in_mails import SignInMails
from veltrix.pages.console.common.sessions import Notifications, Profile, SignIns
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.documents import Documents
from veltrix.ports.members import Member, Role
from veltrix.ports.system import Clock

_Ids = Annotated[
    list[Annotated[str, Meta(max_length=64)]], Meta(description="Only these events and series; empty for all")
]
EventIds = Annotated[_Ids, Meta(max_length=limits.EVENTS_PER_MEMBER_MAX)]
UpdatedEventIds = Annotated[_Ids, Meta(max_length=limits.EVENTS_PER_MEMBER_MAX * limits.SERIES_DATES_MAX)]
"""Event ids in an update, which may exceed the usual limit.

If a series of 50 events is split into independent events (dissolved), a member who had the id of the series
has 50 ids instead, and must remain editable.
"""


class MemberIn(msgspec.Struct, forbid_unknown_fields=True):
    """Somebody to invite. With an `email` they get a mail with a link, and can sign in without your help."""

    name: Name
    role: Role
    email: Email = ""
    events: EventIds = []


class MemberChange(msgspec.Struct, forbid_unknown_fields=True):
    """Changes to a member; omitted fields stay. A member who exceeds the event limit because a series was
    dissolved may keep that number of events."""

    role: Role | UnsetType = UNSET
    events: UpdatedEventIds | UnsetType = UNSET
    notifications: Notifications | UnsetType = UNSET


class MemberOut(msgspec.Struct):
    """A member. `seen_at` is when they last used the console."""

    id: str
    name: str
    email: str
    role: Role
    events: list[str]
    created_at: str
    seen_at: str | None
    notifications: Notifications
    created_by: str | UnsetType = UNSET
    sponsors: tuple[str, ...] | UnsetType = UNSET


class MemberPage(msgspec.Struct):
    """All members, the oldest first."""

    items: list[MemberOut]
    next_cursor: str | None = None


class SignInLink(msgspec.Struct):
    """A single-use sign-in link. Share it only with the member."""

    member: MemberOut
    url: str
    expires_at: str


class MemberHandlers:
    """Handlers of members."""

    def __init__(
        self,
        documents: Documents,
        clock: Clock,
        settings: LiveSettings,
        event_cache: EventCache,
        series_reader: SeriesReader,
        sign_ins: SignIns,
        mails: SignInMails,
        creators: Creators,
    ) -> None:
        self._documents = documents
        self._clock = clock
        self._settings = settings
        self._event_cache = event_cache
        self._series_reader = series_reader
        self._sign_ins = sign_ins
        self._mails = mails
        self._creators = creators

    @Operation(
        "GET",
        "/v1/members",
        "listMembers",
        "List your team",
        TEAM,
        scope=Scope.READ,
        returns="All members",
    )
    async def list_members(self, organizer: str) -> MemberPage:
        """All members of the organizer."""
        members = await self._sign_ins.members.members(organizer)
        return MemberPage([await self._member_out(member) for member in members])

    @Operation(
        "POST",
        "/v1/members",
        "inviteMember",
        "Invite somebody to your team",
        TEAM,
        "The response includes the sign-in link, in case the mail does not arrive.",
        scope=Scope.ADMIN,
        replay="_replay_link",
        example={"name": "Grace", "email": "grace@example.org", "role": "manager"},
        returns="The member, and a link",
        problems=("already_member", "too_many_members", "unknown_event"),
    )
    async def invite(self, request: HttpRequest, organizer: str, body: MemberIn) -> Created[SignInLink]:
        """Add a member, and invite them by mail."""
        faults = list(check_line("/name", body.name))
        if body.email:
            faults += check_email("/email", body.email, self._settings.current.private_domains)
        faults += _event_faults(body.role, body.events)
        if faults:
            raise invalid_body(*faults)
        await self._check_events(organizer, body.events)
        profile = Profile(body.name, body.email)
        # The id is derived from the request, so that a retry does not create a second member.
        invitee = self._sign_ins.new_member(organizer, body.role, profile, request.derive_bytes("member", 16))
        other_members = [
            member for member in await self._sign_ins.members.members(organizer) if member.id != invitee.id
        ]
        if len(other_members) >= limits.MEMBERS_PER_ORGANIZER_MAX:
            raise Problem("too_many_members", params={"most": limits.MEMBERS_PER_ORGANIZER_MAX})
        if invitee.address and any(member.address == invitee.address for member in other_members):
            raise Problem("already_member")
        invitee = replace(invitee, events=tuple(dict.fromkeys(body.events)))
        await self._creators.add(request.organizer_key, invitee.id)
        await self._sign_ins.members.save(invitee)
        # If this request's link exists already, this is a retry and the mail has been sent.
        if body.email and await self._sign_ins.find_valid_link(_link_token(request)) is None:
            await self._mails.invite(invitee, request.language)
        return created_response(await self._create_link(request, invitee), f"/v1/members/{invitee.id}")

    @Operation(
        "GET",
        "/v1/members/{member}",
        "getMember",
        "Read a member",
        TEAM,
        scope=Scope.READ,
        returns="The member",
        problems=("unknown_member",),
    )
    async def read(self, request: HttpRequest) -> MemberOut:
        """One member."""
        return await self._member_out(await self._member(request))

    @Operation(
        "PATCH",
        "/v1/members/{member}",
        "changeMember",
        "Change a member's role, events or notifications",
        TEAM,
        scope=Scope.ADMIN,
        example={"role": "viewer"},
        returns="The member after the change",
        problems=("unknown_member", "unknown_event", "last_owner"),
    )
    async def change(self, request: HttpRequest, body: MemberChange) -> MemberOut:
        """Change a member, with immediate effect."""
        member = await self._member(request)
        role = member.role if body.role is UNSET else body.role
        events = list(member.events) if body.events is UNSET else body.events
        faults = list(_event_faults(role, events))
        # A member who is already over the limit may stay there; see `UpdatedEventIds`.
        limit = max(limits.EVENTS_PER_MEMBER_MAX, len(member.events))
        if len(events) > limit:
            faults.append(FieldFault("/events", "too_many", {"most": limit}))
        if faults:
            raise invalid_body(*faults)
        # Only added ids are checked, because an event that the member already has may have been deleted.
        await self._check_events(
            member.organizer, [event_id for event_id in events if event_id not in member.events]
        )
        if role is not Role.OWNER:
            await self._require_other_owner(member)
        changed = replace(member, role=role, events=tuple(dict.fromkeys(events)))
        if body.notifications is not UNSET:
            changed = self._sign_ins.with_notifications(changed, body.notifications)
        await self._sign_ins.members.save(changed)
        return await self._member_out(changed)

    @Operation(
        "DELETE",
        "/v1/members/{member}",
        "removeMember",
        "Remove a member",
        TEAM,
        "Signs them out everywhere, deletes their passkeys, and ends the sessions that began with their "
        "sign-in links for others. Only the console lists the passkeys that were added there. API keys, "
        "check-in links and webhook endpoints stay: revoke those whose `created_by` is the member, and "
        "review those without one, or with the member among their `sponsors`.",
        scope=Scope.ADMIN,
        problems=("unknown_member", "last_owner"),
    )
    async def remove(self, request: HttpRequest) -> None:
        """Remove a member with everything that signs them in."""
        member = await self._member(request)
        await self._require_other_owner(member)
        await self._sign_ins.members.remove(member.id)
        await self._mails.forget(member)
        await self._creators.remove(member.organizer, member.id)
        # Delete the records about the member, such as passkeys.
        await self._documents.forget(member.organizer, member.id)

    @Operation(
        "POST",
        "/v1/members/{member}/links",
        "createSignInLink",
        "Create a sign-in link for a member",
        TEAM,
        "It works once, for 15 minutes. The link and its session end when the member who made it is no "
        "longer an owner.",
        scope=Scope.ADMIN,
        replay="_replay_link",
        returns="The member, and a link",
        problems=("unknown_member",),
    )
    async def link(self, request: HttpRequest, _body: NoBody) -> SignInLink:
        """Make a link to hand over."""
        return await self._create_link(request, await self._member(request))

    async def _create_link(self, request: HttpRequest, member: Member) -> SignInLink:
        """Create the member's sign-in link unless it exists, and save the member id for `_replay_link`."""
        request.result = member.id
        token = _link_token(request)
        if await self._sign_ins.find_valid_link(token) is None:
            sponsors = await self._link_sponsors(request.organizer_key)
            await self._sign_ins.create_sponsored_link(member, sponsors, token)
        return await self._link_out(member, token)

    async def _link_sponsors(self, caller: ApiKey) -> tuple[str, ...]:
        """Return the sponsors of a new sign-in link: the member behind the caller, and the caller's sponsors.

        A link ends when a sponsor is no longer an owner. An API key may outlast its creator, so for a key
        only current owners count.
        """
        member_id = await self._creators.member_behind(caller)
        sponsors = (member_id, *await self._creators.sponsors_behind(caller)) if member_id else ()
        return sponsors if caller.is_member else await self._sign_ins.owners_among(sponsors)

    async def _replay_link(self, request: HttpRequest) -> SignInLink:
        """Rebuild the response for a retried request.

        `request.result` is the member id that `_create_link` saved.
        """
        request.params = {"member": request.result}
        return await self._link_out(await self._member(request), _link_token(request))

    async def _link_out(self, member: Member, token: str) -> SignInLink:
        """Build the response for a sign-in link. A used or expired link is reported as expiring now."""
        link = await self._sign_ins.find_valid_link(token)
        expires_ms = self._clock.now_ms() if link is None else link.expires_ms
        url = f"{self._settings.current.base_url}/console/sign-in/{token}"
        return SignInLink(await self._member_out(member), url, format_timestamp(expires_ms))

    async def _member(self, request: HttpRequest) -> Member:
        member = await self._sign_ins.members.member(request.params["member"])
        if member is None or member.organizer != request.organizer_key.organizer:
            raise Problem("unknown_member")
        return member

    async def _require_other_owner(self, member: Member) -> None:
        """Raise `Problem` if this member is the team's only owner."""
        team = await self._sign_ins.members.members(member.organizer)
        if member.role is Role.OWNER and sum(teammate.role is Role.OWNER for teammate in team) < 2:
            raise Problem("last_owner")

    async def _check_events(self, organizer: str, events: list[str]) -> None:
        """Raise `Problem` unless all events and series belong to the organizer."""
        for event_id in events:
            if await self._series_reader.events_of(organizer, event_id):
                continue
            if (await self._event_cache.find(event_id)).event.organizer != organizer:
                raise Problem("unknown_event")

    async def _member_out(self, member: Member) -> MemberOut:
        profile = self._sign_ins.profile(member)
        sessions = await self._sign_ins.members.sessions(member.id)
        return MemberOut(
            id=member.id,
            name=profile.name,
            email=profile.email,
            role=member.role,
            events=list(member.events),
            created_at=format_timestamp(member.created_ms),
            seen_at=format_timestamp(sessions[0].seen_ms) if sessions else None,
            notifications=self._sign_ins.notifications(member),
            created_by=await self._creators.find(member.organizer, member.id),
            sponsors=await self._creators.sponsors(member.organizer, member.id) or UNSET,
        )


def _event_faults(role: Role, events: list[str]) -> Iterator[FieldFault]:
    """Yield the validation errors of a member's event list. An owner cannot be restricted to events."""
    if role is Role.OWNER and events:
        yield FieldFault("/events", "owners_have_all")
    for index, event_id in enumerate(events):
        if not (is_id(EVENT, event_id) or is_id(SERIES, event_id)):
            yield FieldFault(f"/events/{index}", "no_id")


def _link_token(request: HttpRequest) -> str:
    """Derive the sign-in token from the request, so that a retry gets the same token."""
    return base64.urlsafe_b64encode(request.derive_bytes("sign-in link", 32)).decode().rstrip("=")
