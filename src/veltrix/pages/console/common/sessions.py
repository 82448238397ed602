"""Signs an organizer's team members in to the admin console, with single-use links and cookie sessions.

Using a link starts a session. The tokens of both are stored only as hashes. The `member` field of a stored
link (`SignIn`) says whom the link signs in:

- "<member id>": that member.
- "mailbox <member id>": any member with the same e-mail address, since one person can be in several teams.
- "<member id> by <owner id>": that member, as long as each sponsor after a " by " remains an owner.
- "": nobody yet. The link creates the first owner of a new installation.

An owner who makes a link for a colleague can also use it, and is therefore the link's *sponsor*. Sponsors
pass from a link to its session, and on to the links, passkeys and keys that are made there. Links and
sessions end when a sponsor is no longer an owner. Passkeys and keys are offered for review.
"""

from __future__ import annotations

import base64
import hashlib
import hmac
import re
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Annotated, Final

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.identifiers import SERIES
from veltrix.formats.encoding.encryption import (
    NONCE_BYTES,
    AddressHashes,
    DecryptionError,
    decrypt_secret,
    encrypt_secret,
    members_key,
)
from veltrix.formats.formatting.email_addresses import canonical_email, mailable_email
from veltrix.foundation.commands.feature_interfaces import SeriesReader
from veltrix.foundation.web.cookies import cookies_of
from veltrix.foundation.web.requests import HttpRequest
from veltrix.ports.access import MEMBER_PREFIX
from veltrix.ports.errors import PortError
from veltrix.ports.members import Member, Members, Role, Session, SignIn
from veltrix.ports.system import Clock, Entropy

SESSION_COOKIE: Final = "veltrix_console"
SESSION_LIFETIME_S: Final = 14 * 24 * 3600
_SESSION_LIFETIME_MS: Final = SESSION_LIFETIME_S * 1000
_LAST_SEEN_INTERVAL_MS: Final = 5 * 60 * 1000
"""A session's time of last use is written at most this often."""
_TOKEN_BYTES: Final = 32
_USER_AGENT_MAX_CHARS: Final = 200
_TOKEN: Final = re.compile(r"[A-Za-z0-9_-]{43}", re.ASCII)
_MAILBOX_PREFIX: Final = "mailbox "
"""Prefix of `SignIn.member` for links that were sent by mail."""
_SPONSOR_SEPARATOR: Final = " by "
"""Separates the member and the sponsors in `SignIn.member`."""


class Notifications(msgspec.Struct, forbid_unknown_fields=True):
    """The mails that a member gets."""

    tasks: bool
    summary: bool
    language: Annotated[str, msgspec.Meta(max_length=35)] = ""
    orders: bool | msgspec.UnsetType = msgspec.UNSET


class Profile(msgspec.Struct, omit_defaults=True):
    """A member's name and e-mail address."""

    name: str = ""
    email: str = ""
    notifications: Notifications | None = None
    """The member's mail preferences; None if never set. New owners start with tasks and the summary."""
    wants_orders: bool = False
    """The stored value of `Notifications.orders`. During an update, a process refuses new fields there."""


@dataclass(frozen=True, slots=True)
class Visit:
    """A request of a signed-in member. `token` is the session's secret."""

    member: Member
    token: str
    sponsors: tuple[str, ...]

    @property
    def session(self) -> str:
        """The session's token as it is stored: a hash."""
        return _hash(self.token)

    @property
    def csrf(self) -> str:
        """The token that this session's forms carry."""
        return hashlib.blake2b(self.token.encode(), digest_size=16, person=b"veltrix-csrf").hexdigest()

    def is_valid_csrf(self, value: str) -> bool:
        return hmac.compare_digest(value.encode(), self.csrf.encode())


class SignIns:
    """Creates and validates sign-in links and sessions."""

    def __init__(
        self,
        members: Members,
        signer: Signer,
        clock: Clock,
        entropy: Entropy,
        series_reader: SeriesReader | None,
    ) -> None:
        """Create the service.

        `series_reader` expands access to a series into access to its events; tools that only create links can
        omit it.
        """
        self.members = members
        self._clock = clock
        self._entropy = entropy
        self._key = members_key(signer.secret)
        self._addresses = AddressHashes.from_secret(signer.secret)
        self._series_reader = series_reader

    def new_member(self, organizer: str, role: Role, profile: Profile, random_id: bytes = b"") -> Member:
        """Build a new member without storing it."""
        member_id = MEMBER_PREFIX + (random_id or self._entropy.token(16)).hex()
        if role is Role.OWNER:
            profile = msgspec.structs.replace(profile, notifications=Notifications(tasks=True, summary=True))
        return self.with_profile(Member(member_id, organizer, role, self._clock.now_ms()), profile)

    def with_profile(self, member: Member, profile: Profile) -> Member:
        """Return a copy of the member with the encrypted profile (`sealed`) and the hash of its address."""
        nonce = self._entropy.token(NONCE_BYTES)
        content = msgspec.json.encode(profile)
        encrypted = encrypt_secret(content, self._key, nonce, member.organizer, member.id)
        return replace(member, address=self.address_hash(profile.email), sealed=encrypted)

    def profile(self, member: Member) -> Profile:
        """A member's name and address; empty if they cannot be read."""
        if not member.sealed:
            return Profile()
        try:
            decrypted = decrypt_secret(member.sealed, self._key, member.organizer, member.id)
        except DecryptionError:
            return Profile()
        return msgspec.json.decode(decrypted, type=Profile)

    def notifications(self, member: Member) -> Notifications:
        profile = self.profile(member)
        preferences = profile.notifications or Notifications(tasks=member.role is Role.OWNER, summary=False)
        return msgspec.structs.replace(preferences, orders=profile.wants_orders)

    def with_notifications(self, member: Member, preferences: Notifications) -> Member:
        """Return a copy of the member with these preferences. If `orders` is unset, it stays as it is."""
        profile = self.profile(member)
        profile.notifications = msgspec.structs.replace(preferences, orders=msgspec.UNSET)
        if preferences.orders is not msgspec.UNSET:
            profile.wants_orders = preferences.orders
        return self.with_profile(member, profile)

    def address_hash(self, email: str) -> str:
        """Return the keyed hash under which an e-mail address is looked up; empty for a missing or invalid
        address.
        """
        canonical = canonical_email(email) if email else None
        return "" if canonical is None else self._addresses.of("", canonical)

    async def create_link(self, member: str, lifetime_s: int = limits.SIGN_IN_LINK_S, token: str = "") -> str:
        """Create a sign-in link for the member with this id, and return its token.

        If `member` is empty, the person who uses the link becomes the first owner.
        """
        token = token or self._token()
        await self.members.add_sign_in(SignIn(_hash(token), member, self._clock.now_ms() + lifetime_s * 1000))
        return token

    async def members_with_mailbox(self, email: str) -> list[Member]:
        """Return the members with this mailbox, across all organizers.

        The address hash normalizes more than letter case, so different mailboxes can share a hash.
        """
        candidates = await self.members.by_address(self.address_hash(email)) if email else []
        return [
            member
            for member in candidates
            if _normalize_mailbox(self.profile(member).email) == _normalize_mailbox(email)
        ]

    async def create_mailbox_link(self, member: Member) -> str:
        """Create a link for all members who share this member's mailbox, and return its token.

        The link proves control of the mailbox, so it must be sent only there.
        """
        return await self.create_link(_MAILBOX_PREFIX + member.id)

    async def create_sponsored_link(self, member: Member, sponsors: Sequence[str], token: str = "") -> str:
        """Create a link that works only while the sponsors are owners, and return its token."""
        return await self.create_link(_SPONSOR_SEPARATOR.join((member.id, *sponsors)), token=token)

    async def owners_among(self, member_ids: Sequence[str]) -> tuple[str, ...]:
        members = [await self.members.member(member_id) for member_id in member_ids]
        return tuple(member.id for member in members if member and member.role is Role.OWNER)

    async def members_for_link(self, link: SignIn) -> list[Member]:
        """The members that a link may sign in: several if it was mailed to somebody in several teams."""
        member_id = link.member.removeprefix(_MAILBOX_PREFIX).partition(_SPONSOR_SEPARATOR)[0]
        member, sponsors = await self.members.member(member_id), sponsors_of(link)
        if member is None or await self.owners_among(sponsors) != sponsors:
            return []
        if link.member.startswith(_MAILBOX_PREFIX):
            return await self.members_with_mailbox(self.profile(member).email)
        return [member]

    async def find_valid_link(self, token: str) -> SignIn | None:
        """Return the sign-in link for a token, or None if it is unknown or no longer valid."""
        link = await self.members.sign_in(_hash(token)) if _TOKEN.fullmatch(token) else None
        if link is None or link.expires_ms <= self._clock.now_ms():
            return None
        # A member's link is obsolete once it matches no member. A link for the first owner is obsolete once
        # any member exists.
        if link.member:
            is_obsolete = not await self.members_for_link(link)
        else:
            is_obsolete = await self.members.has_any()
        return None if is_obsolete else link

    async def consume_link(self, token: str) -> bool:
        """Consume a link. Only one of several concurrent callers gets True."""
        return await self.members.use_sign_in(_hash(token))

    async def start_session(self, member: Member, agent: str, sponsors: Sequence[str] = ()) -> str:
        """Start a session and return its cookie secret. Expired and excess sessions are ended."""
        token = self._token()
        now_ms = self._clock.now_ms()
        sessions = await self.members.sessions(member.id)
        # The most recently used sessions come first, so the oldest make room for the new one.
        for number, session in enumerate(sessions, 1):
            if session.seen_ms + _SESSION_LIFETIME_MS <= now_ms or number >= limits.SESSIONS_PER_MEMBER_MAX:
                await self.members.end_session(session.token)
        others = tuple(sorted(set(sponsors) - {member.id}))
        await self.members.add_session(
            Session(_hash(token), member.id, now_ms, now_ms, agent[:_USER_AGENT_MAX_CHARS], others)
        )
        return token

    async def authenticate(self, request: HttpRequest) -> Visit | None:
        """Return the request's member and session token, or None if nobody is signed in."""
        token = cookies_of(request.headers).get(SESSION_COOKIE, "")
        session = await self.members.session(_hash(token)) if _TOKEN.fullmatch(token) else None
        if session is None or (member := await self._member_of(session)) is None:
            return None
        now_ms = self._clock.now_ms()
        if session.seen_ms + _LAST_SEEN_INTERVAL_MS <= now_ms:
            with suppress(PortError):  # the console is also read while the disk is full
                await self.members.seen(session.token, now_ms)
        return Visit(member, token, session.sponsors or ())

    async def session_member(self, session: str) -> Member | None:
        """Return the member of the session with this token hash, or None if the session has ended."""
        stored = await self.members.session(session)
        return None if stored is None else await self._member_of(stored)

    async def _member_of(self, session: Session) -> Member | None:
        member = await self.members.member(session.member) if await self._is_valid(session) else None
        return None if member is None else await self.with_occurrence_access(member)

    async def _is_valid(self, session: Session) -> bool:
        is_recent = session.seen_ms + _SESSION_LIFETIME_MS > self._clock.now_ms()
        sponsors = session.sponsors or ()
        return is_recent and await self.owners_among(sponsors) == sponsors

    async def with_occurrence_access(self, member: Member) -> Member:
        """Return the member with the events of each permitted series added to `events`.

        A member can be restricted to a list of event ids and series ids. Expanding the series on each request
        lets access checks compare only event ids, and covers events that join a series later.
        """
        series_ids = {event_id for event_id in member.events if event_id.startswith(SERIES)}
        if not series_ids or self._series_reader is None:
            return member
        occurrences = [
            event
            for series in sorted(series_ids)
            for event in await self._series_reader.events_of(member.organizer, series)
        ]
        return replace(member, events=tuple(dict.fromkeys((*member.events, *occurrences))))

    async def grant_occurrence_access(self, organizer: str, series: str, events: Sequence[str]) -> None:
        """Replace members' access to a series with access to its events.

        Nothing changes if `events` is empty, because an empty list would grant access to all events.
        """
        for member in await self.members.members(organizer):
            if series in member.events and events:
                others = (event_id for event_id in member.events if event_id != series)
                await self.members.save(replace(member, events=tuple(dict.fromkeys((*others, *events)))))

    async def end_session(self, visit: Visit) -> None:
        """End the session of this browser."""
        await self.members.end_session(visit.session)

    async def sessions(self, member: str) -> list[Session]:
        """A member's sessions that still work, the last used first."""
        return [session for session in await self.members.sessions(member) if await self._is_valid(session)]

    async def end_other_sessions(self, visit: Visit, only: str = "") -> None:
        """End the member's other sessions, or only the one with this token (a hash)."""
        for session in await self.members.sessions(visit.member.id):
            if session.token != visit.session and only in ("", session.token):
                await self.members.end_session(session.token)

    def _token(self) -> str:
        return base64.urlsafe_b64encode(self._entropy.token(_TOKEN_BYTES)).decode().rstrip("=")


def sponsors_of(link: SignIn) -> tuple[str, ...]:
    return tuple(link.member.split(_SPONSOR_SEPARATOR)[1:])


def _normalize_mailbox(email: str) -> str:
    """Normalize an address as most mail servers do: only ASCII addresses are case-insensitive."""
    address = mailable_email(email) or ""
    return address.lower() if address.isascii() else address


def _hash(token: str) -> str:
    return hashlib.sha256(token.encode()).hexdigest()
