"""Finds the keys, links, webhooks and accounts that a removed or demoted member could still use.

An owner could use a sign-in link that they made for a colleague. So the passkeys, linked accounts and API
keys that were added through such a link count too. If the list grows during the review, the reviewer is asked
once more, and anything that appears after that is revoked.
"""

from __future__ import annotations

import hashlib
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Literal, NamedTuple

from msgspec import UNSET, UnsetType

from veltrix.features.door.access import DoorLinkList
from veltrix.features.messaging.webhook_endpoints import EndpointPage
from veltrix.features.organizers.api_keys import ApiKeyOut, ApiKeyPage
from veltrix.foundation.records.store import Record
from veltrix.foundation.schemas.events import EventPage
from veltrix.pages.console.access.identities import Identities, LinkedAccount
from veltrix.pages.console.access.member_operations import MemberOut, MemberPage
from veltrix.pages.console.access.passkeys import Passkey, Passkeys
from veltrix.pages.console.common.api import MemberApi
from veltrix.pages.console.common.sessions import SignIns
from veltrix.pages.site.event.event_previews import PreviewOut
from veltrix.ports.members import Member, Role


class RemainingAccess(NamedTuple):
    """One way into the organization that a reviewing owner can revoke.

    A credential is a passkey, a single sign-on account ("identity") or a session.
    """

    kind: Literal["key", "link", "preview", "webhook", "passkey", "identity", "session"] | Role
    """A role stands for another member's account."""
    path: str
    """The resource's path in the API. A credential has its kind and id instead."""
    label: str
    created_by: str | UnsetType
    event: str = ""
    key: ApiKeyOut | None = None
    sponsors: Sequence[str] = ()
    """The ids of the owners whose sign-in links led to the session in which this access was created."""
    remove: Callable[[], Awaitable[object]] | None = None
    """Removes a credential. It is set only for credentials, because the API cannot remove them."""
    is_unused: bool = False
    """Whether an account has no session, passkey or linked account, like an unaccepted invitation."""

    @property
    def id(self) -> str:
        return self.path.rpartition("/")[2]

    @property
    def fingerprint(self) -> str:
        """A short hash of the path, with which the review's form remembers what it listed."""
        return hashlib.blake2b(self.path.encode(), digest_size=6).hexdigest()

    def is_preselected(self, member_id: str, reviewer_id: str) -> bool:
        """Whether the review suggests revoking this access.

        It does for sessions, and for whatever the member created or sponsored, except for accounts in use and
        the reviewer's own credentials.
        """
        if self.kind == "session":
            return True
        is_used_account = isinstance(self.kind, Role) and not self.is_unused
        if is_used_account or (self.remove and self.created_by == reviewer_id):
            return False
        return member_id in (self.created_by, *self.sponsors)

    async def revoke(self, api: MemberApi) -> None:
        if self.remove:
            await self.remove()
        elif self.kind == "webhook":  # unlike a deletion, this can be undone
            await api.patch(self.path, {"enabled": False})
        else:
            await api.delete(self.path)


async def remaining_access(
    api: MemberApi,
    reviewer_id: str,
    member: MemberOut,
    role: str,
    events: Sequence[str],
    credentials: list[RemainingAccess],
) -> list[RemainingAccess]:
    """Return what to review if the member gets this role and these events, or is removed (no role)."""
    roles = [*Role, ""]  # from the highest to the lowest
    lower_roles = roles[roles.index(member.role) + 1 :]
    loses_role = role in lower_roles
    had_all_events = not member.events  # an empty list stands for all events, also in `events`
    loses_events = bool(events) and (had_all_events or bool(set(member.events) - set(events)))
    if not loses_role and not loses_events:
        return []
    candidates = await _keys(api)
    # Check-in links and webhooks need no review for a manager, nor preview links for a manager or a viewer,
    # unless the member loses events.
    if role != Role.MANAGER or loses_events:
        candidates += await _links(api) + await _webhooks(api)
    if role in (Role.DOOR, "") or loses_events:
        candidates += await _previews(api)
    team = (await api.read(MemberPage, "/v1/members")).items
    suspected_creators: set[str | UnsetType] = {member.id}
    if member.role is Role.OWNER:  # An unknown or former creator could be this owner or an invitee.
        suspected_creators |= {access.created_by for access in candidates}
        suspected_creators |= {other.created_by for other in team}
        suspected_creators -= {other.id for other in team if other.id != member.id}
    # Each invitee could be the member's second account.
    invitees = _invitees(
        suspected_creators, [other for other in team if other.id not in (member.id, reviewer_id)]
    )
    # `UNSET` stands for access whose creator was not recorded, and could therefore be the member.
    creators = {UNSET, *suspected_creators, *(invitee.id for invitee in invitees)}
    # Only its creator has seen a key, but a manager can copy anybody's link and redirect anybody's webhook.
    was_manager_or_owner = member.role in (Role.OWNER, Role.MANAGER)
    return [
        *(
            access
            for access in candidates
            if creators & {access.created_by, *access.sponsors}
            or (was_manager_or_owner and access.kind != "key")
        ),
        *(access for access in credentials if creators.intersection(access.sponsors)),
        *(_account(invitee, credentials) for invitee in invitees),
    ]


async def all_access(api: MemberApi) -> list[RemainingAccess]:
    """Return the members, API keys, helpers' links and webhook endpoints, including disabled ones."""
    team = [_account(member, []) for member in (await api.read(MemberPage, "/v1/members")).items]
    return team + await _keys(api) + await _links(api) + await _webhooks(api, with_disabled=True)


async def untraced_sessions(
    members: Sequence[Member], sign_ins: SignIns, own_session: str
) -> list[RemainingAccess]:
    """Return the sessions that may have begun with any owner's link, except the reviewer's current one."""
    sessions = []
    for member in members:
        profile = sign_ins.profile(member)
        name = profile.name or profile.email
        for session in await sign_ins.sessions(member.id):
            if session.sponsors is None and session.token != own_session:
                end = partial(sign_ins.members.end_session, session.token)
                sessions.append(
                    RemainingAccess("session", f"session/{session.token}", name, UNSET, remove=end)
                )
    return sessions


async def credentials_of(
    members: Sequence[Member], passkeys: Passkeys, identities: Identities
) -> list[RemainingAccess]:
    """Return the members' passkeys, and their accounts for single sign-on."""
    credentials = []
    for member in members:
        credentials += [
            _credential("passkey", passkey, partial(passkeys.remove, member, passkey.id))
            for passkey in await passkeys.for_member(member)
        ]
        credentials += [
            _credential("identity", account, partial(identities.unlink, member, account.id))
            for account in await identities.for_member(member)
        ]
    return credentials


def _credential(
    kind: Literal["passkey", "identity"],
    record: Record[Passkey] | Record[LinkedAccount],
    remove: Callable[[], Awaitable[None]],
) -> RemainingAccess:
    value, member_id = record.value, record.document.about
    return RemainingAccess(
        kind, f"{kind}/{record.id}", value.name, member_id, sponsors=value.sponsors, remove=remove
    )


def _invitees(inviters: set[str | UnsetType], team: list[MemberOut]) -> list[MemberOut]:
    """Return the members whom the inviters invited, directly or through other members."""
    invitees = []
    while invited := [member for member in team if inviters & {member.created_by, *(member.sponsors or ())}]:
        invitees += invited
        inviters = {member.id for member in invited}
        team = [member for member in team if member.id not in inviters]
    return invitees


def _account(member: MemberOut, credentials: list[RemainingAccess]) -> RemainingAccess:
    label = " · ".join(filter(None, (member.name, member.email)))
    return RemainingAccess(
        member.role,
        f"/v1/members/{member.id}",
        label,
        member.created_by,
        sponsors=member.sponsors or (),
        is_unused=not member.seen_at and all(access.created_by != member.id for access in credentials),
    )


async def _keys(api: MemberApi) -> list[RemainingAccess]:
    keys = await api.read(ApiKeyPage, "/v1/keys")
    return [
        RemainingAccess(
            "key", f"/v1/keys/{key.id}", key.label, key.created_by, key=key, sponsors=key.sponsors or ()
        )
        for key in keys.items
    ]


async def _links(api: MemberApi) -> list[RemainingAccess]:
    return [
        RemainingAccess(
            "link", f"/v1/events/{link.event}/doors/{link.id}", link.label, link.created_by, link.event
        )
        for link in (await api.read(DoorLinkList, "/v1/doors")).items
    ]


async def _previews(api: MemberApi) -> list[RemainingAccess]:
    """Return the drafts' preview links. The whole team shares each link, so it has no creator."""
    previews = []
    cursor: str | None = ""
    while cursor is not None:
        drafts = await api.read(EventPage, "/v1/events", status="draft", cursor=cursor)
        for draft in drafts.items:
            path = f"/v1/events/{draft.id}/preview"
            if (await api.read(PreviewOut, path)).url:
                previews.append(RemainingAccess("preview", path, "", UNSET, draft.id))
        cursor = drafts.next_cursor
    return previews


async def _webhooks(api: MemberApi, *, with_disabled: bool = False) -> list[RemainingAccess]:
    return [
        RemainingAccess("webhook", f"/v1/endpoints/{endpoint.id}", endpoint.url, endpoint.created_by)
        for endpoint in (await api.read(EndpointPage, "/v1/endpoints")).items
        if endpoint.enabled or with_disabled
    ]
