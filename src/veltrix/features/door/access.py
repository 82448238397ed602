"""Lets helpers check people in with their own phones, without an account.

The organizer creates a link for an event, or for all occurrences of a series (a repeating event). A helper
opens the link and enters a name, and the phone becomes a device with a secret of its own. The organizer can
revoke each device, or a link with all its devices. A team member needs no link: their device works as long as
their login session and their check-in permission.

By default, a link "follows" its event: it expires six hours after the end, even if the event is rescheduled.
So the expiry (`value.until_ms`) is recomputed when the link is read. It differs from the time at which the
stored record is deleted (`document.expires_ms`). Records are encrypted, and found by a hash of the secret.
"""

from __future__ import annotations

import base64
import hashlib
from collections.abc import Iterable
from contextlib import suppress
from typing import Annotated, Final

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event, EventSpec
from veltrix.domain.events.local_times import instant_ms
from veltrix.domain.identifiers import EVENT, KEY, is_id
from veltrix.domain.slots.spanning import extended_to_last_slot
from veltrix.features.door.rights import DoorRights
from veltrix.features.door.ticket_list import DoorTicketReader
from veltrix.features.series.records import Occurrence, Series, SeriesStore
from veltrix.foundation.commands.event_cache import CachedEvent, EventCache
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.records.actors import ActorDirectory
from veltrix.foundation.records.creators import Creators
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.foundation.records.suspensions import Suspensions
from veltrix.foundation.schemas.registration_requests import Key, check_line, parse_instant
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.web.authentication import has_scope
from veltrix.foundation.web.operations import ORGANIZER, Operation
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.requests import Created, HttpRequest, json_response
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.documents import Documents
from veltrix.ports.errors import PortError
from veltrix.ports.registration import Ports
from veltrix.ports.system import Entropy

_DOOR_CONFLICTS_SHOWN: Final = 100

DOOR_LINK_PREFIX: Final = "dlk_"
DOOR_DEVICE_PREFIX: Final = "dev_"
_SECRET_BYTES: Final = 24
# How long a link stays valid after its event ends, by default.
_VALID_AFTER_EVENT_MS: Final = 6 * 3_600_000
# How long a conflict is stored, and how long the record of a device or link may outlast its expiry.
_RETENTION_MS: Final = limits.RESCHEDULE_UNATTENDED_MS
# The minimum interval between updates of a device's last-seen time.
_LAST_SEEN_INTERVAL_MS: Final = 60_000


class DoorLink(msgspec.Struct, omit_defaults=True):
    """A stored invitation link with which helpers register their check-in devices."""

    label: str
    lists: list[str]
    """Keys of the check-in lists that the link's devices may use. Empty means all lists."""
    until_ms: int
    secret: str
    made_by: str = ""
    """Name of the API key or team member that created the link. Empty in older links."""
    series: str = ""
    """Id of a series if the link is valid for all its occurrences (dates), otherwise empty."""
    may_sell: bool = True
    may_refund: bool = True
    follows_event: bool | None = None
    """Whether the expiry moves when the event is rescheduled. None in older links."""
    created_by: str | UnsetType = UNSET
    """Id of the member who created the link, directly or through a key."""


class DoorDevice(msgspec.Struct, omit_defaults=True):
    """A phone or computer that checks tickets in.

    A stored device that has neither `link` nor `session` expires within 18 hours.
    """

    name: str
    lists: list[str]
    until_ms: int
    link: str
    """Id of the link through which the device joined. Empty for a team member's own device."""
    browser: str = ""
    seen_ms: int = 0
    revoked: bool = False
    session: str = ""
    """The login session with which a team member's own device expires."""
    of_series: bool = False
    """Whether the device's link is valid for a whole series."""


class OfflineConflict(msgspec.Struct, omit_defaults=True):
    """An attendee whom an offline device admitted, although the ticket was already used or is not valid.

    `reason` is the refusal. `first_device` and `first_ms` say where and when the ticket was first used. The
    name is not stored but read from the registration, so that an erasure covers it.
    """

    registration: str
    ticket_number: int = msgspec.field(name="seat")
    list: str
    reason: str
    device: str
    scanned_ms: int
    first_device: str = ""
    first_ms: int = 0


class DoorLinkIn(msgspec.Struct, forbid_unknown_fields=True):
    """A new link for helpers. Without `lists`, for all check-in lists; without `expires_at`, until six hours
    after the event, or with `all_dates` after the last date that its series has now. With `expires_at`, which
    may then be a year away, such a link also opens the dates that are created later."""

    label: Annotated[str, Meta(max_length=limits.NAME_MAX_CHARS)] = ""
    lists: Annotated[list[Key], Meta(max_length=limits.CHECK_IN_LISTS_MAX)] = []
    expires_at: Annotated[str, Meta(max_length=40)] | None = None
    all_dates: bool | UnsetType = UNSET
    may_sell: bool | UnsetType = UNSET
    may_refund: bool | UnsetType = UNSET


class DoorLinkOut(msgspec.Struct):
    """A link for helpers. Anyone with its `url` can check people in, even after the key or member that
    created it (`made_by`; null if that was not recorded) is gone."""

    id: str
    event: str
    label: str
    lists: list[str]
    expires_at: str
    url: str
    made_by: str | None
    all_dates: bool
    may_sell: bool
    may_refund: bool
    created_by: str | UnsetType = UNSET

    @property
    def creator_name(self) -> str | None:
        """The name of the link's creator, or None if it is unknown or an unnamed API key."""
        return None if self.made_by is None or self.made_by.startswith(KEY) else self.made_by


class DoorDeviceOut(msgspec.Struct):
    """A helper's phone, and when it was last used. `revoked`: it was locked out, or the member who opened the
    page has signed out or may not check people in any more."""

    id: str
    name: str
    lists: list[str]
    expires_at: str
    browser: str
    seen_at: str | None
    revoked: bool


class ConflictOut(msgspec.Struct):
    """Somebody whom an offline door admitted, although the ticket had been used or was not valid: `reason` is
    the refusal. `first_by` and `first_at` say where and when the ticket was used before."""

    registration: str
    ticket_number: int = msgspec.field(name="seat")
    name: str
    list: str | None
    reason: str
    by: str
    at: str
    first_by: str | None
    first_at: str | None


class DoorsOut(msgspec.Struct):
    """The check-in links and devices of an event, and conflicts from offline check-ins."""

    links: list[DoorLinkOut]
    devices: list[DoorDeviceOut]
    conflicts: list[ConflictOut]


class DoorLinkList(msgspec.Struct):
    """Links for helpers, the newest first."""

    items: list[DoorLinkOut]
    next_cursor: str | None = None


class DoorDevices:
    """The store of the devices that scan tickets at the door."""

    def __init__(self, documents: Documents, entropy: Entropy, signer: Signer) -> None:
        self.records = RecordStore(documents, signer, entropy, "door_device", DoorDevice)

    async def device_name(self, organizer: str, actor: str) -> str:
        """Return the name of the device with the id `actor`, or "" if there is no such device."""
        device = await self.records.get(organizer, actor) if actor.startswith(DOOR_DEVICE_PREFIX) else None
        return "" if device is None else device.value.name


class DoorAccess:
    """Manages links, devices and offline conflicts for the organizer, and authenticates devices."""

    def __init__(
        self,
        ports: Ports,
        settings: LiveSettings,
        signer: Signer,
        actors: ActorDirectory,
        tickets: DoorTicketReader,
        series: SeriesStore,
        event_cache: EventCache,
        suspensions: Suspensions,
    ) -> None:
        self._suspensions = suspensions
        self._event_cache = event_cache
        self._ports = ports
        self._settings = settings
        self._actors = actors
        self._creators = Creators(ports, signer)
        self._tickets = tickets
        self._series = series
        self.links = RecordStore(ports.documents, signer, ports.entropy, "door_link", DoorLink)
        self.devices = DoorDevices(ports.documents, ports.entropy, signer).records
        self.conflicts = RecordStore(ports.documents, signer, ports.entropy, "door_conflict", OfflineConflict)

    @Operation(
        "GET",
        "/v1/events/{event}/doors",
        "getDoors",
        "List helpers' links and devices",
        ORGANIZER,
        "Also lists used or invalid tickets that offline devices admitted.",
        scope=Scope.WRITE,
        returns="Links, devices and conflicts, the newest first",
        problems=("unknown_event",),
    )
    async def list_doors(self, key: ApiKey, cached_event: CachedEvent) -> DoorsOut:
        organizer, event_id = cached_event.event.organizer, cached_event.event.id
        links = await self._unexpired_links(await self._managed_links(key, cached_event.event))
        devices = await self.devices.page(organizer, limits.DOOR_DEVICES_MAX, event=event_id)
        for device in devices:
            await self._refresh_device_expiry(device)
        conflicts = await self.conflicts.page(organizer, _DOOR_CONFLICTS_SHOWN, event=event_id)
        device_names = {device.id: device.value.name for device in devices}
        attendee_names = await self._attendee_names({conflict.value.registration for conflict in conflicts})
        return DoorsOut(
            [self._link_out(link) for link in links],
            [_device_out(device, ended=await self._has_ended(device)) for device in devices],
            [_conflict_out(conflict.value, device_names, attendee_names) for conflict in conflicts],
        )

    async def _managed_links(self, key: ApiKey, event: Event) -> list[Record[DoorLink]]:
        """Return the event's links, and those for all dates of its series if the key covers the series."""
        links = await self.links.page(event.organizer, limits.PAGE_MAX_ROWS, event=event.id)
        if (series := event.spec.series) and key.can_access_event(series.id):
            links += [
                link
                for link in await self.links.page(event.organizer, limits.PAGE_MAX_ROWS)
                if link.value.series == series.id and link.document.event != event.id
            ]
        return sorted(links, key=lambda link: link.position, reverse=True)

    async def ending_series_links(self, organizer: str) -> list[tuple[DoorLink, Series]]:
        """Return each series' longest link for all dates, if it ends soon and the series goes on."""
        links = await self.links.page(organizer, limits.PAGE_MAX_ROWS)
        valid = await self._unexpired_links(link for link in links if link.value.series)
        longest = {
            link.value.series: link.value for link in sorted(valid, key=lambda link: link.value.until_ms)
        }
        soon_ms = self._ports.clock.now_ms() + limits.DOOR_LINK_WARNING_DAYS * limits.DAY_MS
        return [
            (link, series)
            for link in longest.values()
            if link.until_ms <= soon_ms
            and (series := await self._series.get_cached(organizer, link.series))
            and series.next_start_ms(link.until_ms)
        ]

    @Operation(
        "GET",
        "/v1/doors",
        "listDoorLinks",
        "List helpers' links of all events",
        ORGANIZER,
        "A link stays valid until it expires or is revoked, even if its creator leaves the team.",
        scope=Scope.WRITE,
        filters_by_event=True,
        returns="The links that are valid",
    )
    async def list_all_links(self, key: ApiKey) -> DoorLinkList:
        links = await self.links.page(key.organizer, limits.PAGE_MAX_ROWS)
        valid = await self._unexpired_links(
            link for link in links if key.can_access_event(link.document.event)
        )
        return DoorLinkList([self._link_out(link) for link in valid])

    @Operation(
        "POST",
        "/v1/events/{event}/doors",
        "createDoorLink",
        "Create a link for helpers",
        ORGANIZER,
        "Whoever opens it on a phone can check people in at this event, until the link expires.",
        scope=Scope.WRITE,
        replay="_replay_creation",
        example={"label": "Main entrance"},
        body_required=False,
        returns="The link",
        problems=("unknown_event", "too_many_doors"),
    )
    async def create(
        self, request: HttpRequest, key: ApiKey, body: DoorLinkIn, cached_event: CachedEvent
    ) -> Created[DoorLinkOut]:
        event = cached_event.event
        now_ms = self._ports.clock.now_ms()
        series_id = event.spec.series.id if body.all_dates and event.spec.series else ""
        occurrences = await self.dates_of(event.organizer, series_id)
        if not all(key.can_access_event(occurrence.event) for occurrence in occurrences):
            raise Problem("unknown_event")
        # A link for a series lasts until the last occurrence ends, assuming that it is as long as this one.
        to_last_occurrence_ms = (
            instant_ms(occurrences[-1].starts, event.spec.time_zone) - event.spec.planned_start_ms()
            if occurrences
            else 0
        )
        until_ms = _validated_expiry_ms(
            body,
            cached_event,
            now_ms,
            _needed_until_ms(event.spec) + max(to_last_occurrence_ms, 0),
            covers_new_dates=bool(series_id) and key.can_access_event(series_id),
        )
        existing = await self._unexpired_links(
            await self.links.page(event.organizer, limits.PAGE_MAX_ROWS, event=event.id)
        )
        # The secret is derived from the request, so that a retry creates the same link.
        secret = base64.urlsafe_b64encode(request.derive_bytes("door link", _SECRET_BYTES)).decode()
        request.result = link_id = _hashed_id(DOOR_LINK_PREFIX, secret)
        if sum(other.id != link_id for other in existing) >= limits.DOOR_LINKS_MAX:
            raise Problem("too_many_doors", params={"most": limits.DOOR_LINKS_MAX})
        link = DoorLink(
            body.label,
            body.lists,
            until_ms,
            secret,
            made_by=await self._actors.name(key.id),
            series=series_id,
            follows_event=body.expires_at is None,
            created_by=await self._creators.member_behind(key),
        )
        # Both rights are granted if the request leaves them out.
        link.may_sell, link.may_refund = body.may_sell is not False, body.may_refund is not False
        record = self.links.new(
            event.organizer,
            link_id,
            link,
            now_ms,
            event=event.id,
            expires_ms=until_ms + _RETENTION_MS if link.follows_event else until_ms,
        )
        await self.links.add(record)
        headers = [(b"location", f"/v1/events/{event.id}/doors/{record.id}".encode())]
        return json_response(self._link_out(record), 201, headers)

    async def _replay_creation(self, request: HttpRequest, organizer: str) -> DoorLinkOut:
        record = await self.links.get(organizer, request.result)
        if record is None:
            raise Problem("unknown_door")
        return self._link_out(record)

    @Operation(
        "DELETE",
        "/v1/events/{event}/doors/{door}",
        "removeDoor",
        "Lock out a device, or revoke a link",
        ORGANIZER,
        "A device is locked out at once and deletes its list. Revoking a link also locks out the devices "
        "that used it.",
        scope=Scope.WRITE,
        problems=("unknown_event", "unknown_door"),
    )
    async def remove(self, key: ApiKey, door_id: str, cached_event: CachedEvent) -> None:
        """Revoke one device, or delete a link and revoke all its devices."""
        organizer, event_id = cached_event.event.organizer, cached_event.event.id
        devices = await self.devices.page(organizer, limits.DOOR_DEVICES_MAX, event=event_id)
        link = next(
            (link for link in await self._managed_links(key, cached_event.event) if link.id == door_id), None
        )
        affected = [device for device in devices if door_id in (device.id, device.value.link)]
        if not affected and link is None:
            raise Problem("unknown_door")
        if link is not None:
            await self.links.remove(organizer, door_id)
        for device in affected:
            await self.revoke_device(organizer, device.id)

    async def replace_link(self, organizer: str, link_id: str) -> None:
        """Give a link, if it exists, a new secret and id, and lock out the devices that used the old one."""
        if (link := await self.links.get(organizer, link_id)) is None:
            return
        secret, old_document = self._new_secret(), link.document
        new_link = self.links.new(
            organizer,
            _hashed_id(DOOR_LINK_PREFIX, secret),
            msgspec.structs.replace(link.value, secret=secret),
            old_document.created_ms,
            event=old_document.event,
            expires_ms=old_document.expires_ms,
        )
        await self.links.add(new_link)
        for device in await self.devices.page(organizer, limits.DOOR_DEVICES_MAX, event=old_document.event):
            if device.value.link == link_id:
                await self.revoke_device(organizer, device.id)
        await self.links.remove(organizer, link_id)

    async def revoke_device(self, organizer: str, device_id: str) -> None:
        await self.devices.update(organizer, device_id, _revoked, self._ports.clock.now_ms())

    async def dates_of(self, organizer: str, series_id: str) -> list[Occurrence]:
        """Return a series' occurrences, earliest first. Cancelled ones are included, to allow refunds."""
        series = await self._series.get_cached(organizer, series_id) if series_id else None
        occurrences = [occurrence for occurrence in series.dates if occurrence.event] if series else []
        return sorted(occurrences, key=lambda occurrence: occurrence.starts)

    async def event_for_link(self, event_id: str) -> CachedEvent:
        """Return the event that a link's URL names. Raises `Problem` unknown_event.

        A link for all dates outlives the date on which it was created, so another replaces a deleted date.
        """
        with suppress(Problem):
            return await self._event_cache.find(event_id)
        deleted = await self._ports.queries.deleted_event(event_id) if is_id(EVENT, event_id) else None
        if deleted and deleted.spec.series:
            for occurrence in reversed(await self.dates_of(deleted.organizer, deleted.spec.series.id)):
                with suppress(Problem):
                    return await self._event_cache.find(occurrence.event)
        raise Problem("unknown_event")

    async def find_link(self, cached_event: CachedEvent, secret: str) -> Record[DoorLink] | None:
        """The link with this secret, while it is valid."""
        link = await self.links.get(cached_event.event.organizer, _hashed_id(DOOR_LINK_PREFIX, secret))
        if link is None:
            return None
        occurrences = await self.dates_of(link.document.organizer, link.value.series)
        if cached_event.event.id not in (
            link.document.event,
            *(occurrence.event for occurrence in occurrences),
        ):
            return None
        await self._suspensions.refuse(link.document.organizer, link.id)
        return link if await self._unexpired_links([link]) else None

    async def _unexpired_links(self, links: Iterable[Record[DoorLink]]) -> list[Record[DoorLink]]:
        """Return the unexpired links, after updating the expiry of those that follow their event's time."""
        valid = []
        for link in links:
            with suppress(Problem):  # the event was deleted
                event = (await self._event_cache.find(link.document.event)).event
                if _follows_event(link.value, event):
                    link.value.until_ms = await self._current_expiry_ms(link, event)
                    # The event was postponed so far that the record would be deleted while still valid.
                    if link.document.expires_ms < link.value.until_ms:
                        await self.extend_link_retention(event, link.value.until_ms)
            if link.value.until_ms > self._ports.clock.now_ms():
                valid.append(link)
        return valid

    async def _current_expiry_ms(self, link: Record[DoorLink], event: Event) -> int:
        """Return the link's expiry according to the current times of its event or series.

        An occurrence counts with its actual start (`starts`), but only if its planned start (`at`) precedes
        the stored expiry. So postponing an occurrence extends the link, but prolonging the series does not.
        """
        spec = extended_to_last_slot(event.spec)
        ends_ms = [
            instant_ms(occurrence.starts, spec.time_zone) + spec.planned_end_ms() - spec.planned_start_ms()
            for occurrence in await self.dates_of(event.organizer, link.value.series)
            if instant_ms(occurrence.at, spec.time_zone) < link.value.until_ms
        ]
        return max(link.document.created_ms, _needed_until_ms(spec), *ends_ms) + _VALID_AFTER_EVENT_MS

    async def _refresh_device_expiry(self, device: Record[DoorDevice]) -> None:
        """Update the device's expiry, in memory only, to the current expiry of its link."""
        if device.value.link and (link := await self.links.get(device.document.organizer, device.value.link)):
            await self._unexpired_links([link])  # called only to update `link.value.until_ms`
            device.value.until_ms = link.value.until_ms

    async def links_following_event(self, event: Event) -> list[Record[DoorLink]]:
        """The links whose expiry follows this event, including those for its series."""
        series_id = event.spec.series.id if event.spec.series else None
        # A series' link is stored under the occurrence for which it was created, so search all events ("").
        links = await self.links.page(
            event.organizer, limits.PAGE_MAX_ROWS, event="" if series_id else event.id
        )
        return [
            link
            for link in links
            if (link.document.event == event.id or link.value.series == series_id)
            and _follows_event(link.value, event)
        ]

    async def extend_link_retention(self, event: Event, ends_ms: int) -> None:
        """Keep the records of the event's links stored long enough for the event's new end, `ends_ms`.

        Retention is never shortened, so the call is harmless if the event is then not rescheduled.
        """
        for link in await self.links_following_event(event):
            # For an older link, `follows_event` was inferred from the event's end. That inference fails once
            # the event moves, so the flag is stored now.
            link.value.follows_event = True
            await self.links.change(
                link, link.value, expires_ms=max(link.document.expires_ms, ends_ms + _RETENTION_MS)
            )

    async def join(self, cached_event: CachedEvent, link: Record[DoorLink], name: str, browser: str) -> str:
        """Register a helper's device through a link; returns the device's secret. Raises `Problem`."""
        faults = list(check_line("name", name))
        if len(name) > limits.NAME_MAX_CHARS:
            faults.append(FieldFault("name", "too_long", {"most": limits.NAME_MAX_CHARS}))
        if faults:
            raise invalid_body(*faults)
        return await self.create_device(
            cached_event,
            name,
            browser,
            link.value.until_ms,
            link.value.lists,
            link.id,
            of_series=bool(link.value.series),
        )

    async def create_device(
        self,
        cached_event: CachedEvent,
        name: str,
        browser: str,
        until_ms: int,
        lists: list[str],
        link: str = "",
        session: str = "",
        *,
        of_series: bool = False,
    ) -> str:
        """Store a new device of a link or session; returns its secret. Raises `Problem`."""
        organizer, event_id = cached_event.event.organizer, cached_event.event.id
        existing = await self.devices.page(organizer, limits.DOOR_DEVICES_MAX, event=event_id)
        if len(existing) == limits.DOOR_DEVICES_MAX:
            raise Problem("too_many_doors", params={"most": limits.DOOR_DEVICES_MAX})
        secret = self._new_secret()
        now_ms = self._ports.clock.now_ms()
        device = DoorDevice(
            name,
            lists,
            until_ms,
            link,
            browser[: limits.TEXT_MAX_CHARS],
            seen_ms=now_ms,
            session=session,
            of_series=of_series,
        )
        # Retained after expiry, because the device's name shows who checked an attendee in.
        record = self.devices.new(
            organizer,
            _hashed_id(DOOR_DEVICE_PREFIX, secret),
            device,
            now_ms,
            event=event_id,
            expires_ms=until_ms + _RETENTION_MS,
        )
        await self.devices.add(record)
        return secret

    async def bind_to_session(self, device: Record[DoorDevice], session: str) -> None:
        """Make a member's own device end with this session. A device that used a link is unchanged."""
        if not device.value.link and device.value.session != session:
            await self.devices.change(device, msgspec.structs.replace(device.value, session=session))

    async def _has_ended(self, device: Record[DoorDevice]) -> bool:
        """Whether the device was revoked, or its member has signed out or may no longer check tickets in."""
        if device.value.of_series and not await self.links.get(device.document.organizer, device.value.link):
            return True  # deleting a link sets `revoked` only on the devices of one occurrence
        if device.value.revoked or not device.value.session:
            return device.value.revoked
        key = await self._actors.session_key(device.value.session)
        return (
            key is None
            or not has_scope(key, Scope.DOOR)
            or key.organizer != device.document.organizer
            or not key.can_access_event(device.document.event)
        )

    async def authenticate_device(self, cached_event: CachedEvent, secret: str) -> Record[DoorDevice] | None:
        """Return the valid device with this secret, or None, and update its last-seen time."""
        device = (
            await self.devices.get(cached_event.event.organizer, _hashed_id(DOOR_DEVICE_PREFIX, secret))
            if secret
            else None
        )
        now_ms = self._ports.clock.now_ms()
        if device is None or device.document.event != cached_event.event.id:
            return None
        await self._refresh_device_expiry(device)
        if device.value.until_ms <= now_ms or await self._has_ended(device):
            return None
        if device.value.link:
            await self._suspensions.refuse(device.document.organizer, device.value.link)
        if device.value.seen_ms + _LAST_SEEN_INTERVAL_MS <= now_ms:
            with suppress(PortError):  # a full disk or a concurrent update loses only the last-seen time
                await self.devices.change(device, msgspec.structs.replace(device.value, seen_ms=now_ms))
        return device

    async def rights(self, key: ApiKey) -> DoorRights:
        """Return the caller's box office rights: those of its link for a helper's device, otherwise all."""
        device = (
            await self.devices.get(key.organizer, key.id) if key.id.startswith(DOOR_DEVICE_PREFIX) else None
        )
        return DoorRights() if device is None else await self.device_rights(device)

    async def device_rights(self, device: Record[DoorDevice]) -> DoorRights:
        if not device.value.link:
            return DoorRights()
        link = await self.links.get(device.document.organizer, device.value.link)
        if link is None:
            raise Problem("unauthorized")
        return DoorRights(link.value.lists, link.value.may_sell, link.value.may_refund)

    async def device_name(self, organizer: str, device_id: str) -> str:
        """The name of a device; empty if it is not known any more."""
        device = (
            await self.devices.get(organizer, device_id) if device_id.startswith(DOOR_DEVICE_PREFIX) else None
        )
        return "" if device is None else device.value.name

    async def record_conflict(
        self, cached_event: CachedEvent, scan_id: str, conflict: OfflineConflict
    ) -> None:
        """Store an offline conflict for the organizer. Idempotent for each scan id."""
        now_ms = self._ports.clock.now_ms()
        record = self.conflicts.new(
            cached_event.event.organizer, _hashed_id("dcf_", f"{cached_event.event.id}/{scan_id}"),
            conflict, now_ms, event=cached_event.event.id, about=conflict.registration,
            expires_ms=now_ms + _RETENTION_MS,
        )  # fmt: skip
        await self.conflicts.add(record)

    async def _attendee_names(self, registration_ids: Iterable[str]) -> dict[int, str]:
        """The attendee names of these registrations, by ticket number."""
        queries = self._ports.queries
        loaded = [await queries.registration(registration_id) for registration_id in registration_ids]
        registrations = [registration for registration in loaded if registration]
        tickets = await self._tickets.tickets_of(registrations)
        return {ticket.ticket_number: ticket.name for door_tickets in tickets for ticket in door_tickets}

    def _link_out(self, link: Record[DoorLink]) -> DoorLinkOut:
        value = link.value
        event_id = link.document.event
        url = f"{self._settings.current.base_url}/door/{event_id}/join/{value.secret}"
        until = format_timestamp(value.until_ms)
        return DoorLinkOut(
            link.id,
            event_id,
            value.label,
            value.lists,
            until,
            url,
            value.made_by or None,
            bool(value.series),
            value.may_sell,
            value.may_refund,
            value.created_by,
        )

    def _new_secret(self) -> str:
        return base64.urlsafe_b64encode(self._ports.entropy.token(_SECRET_BYTES)).decode()


def _needed_until_ms(spec: EventSpec) -> int:
    """Return until when helpers are needed: the event's end, or a limited time after a postponement."""
    if spec.postponed_ms:
        return spec.postponed_ms + limits.POSTPONED_RETENTION_MS
    return extended_to_last_slot(spec).effective_end_ms()


def _follows_event(link: DoorLink, event: Event) -> bool:
    """Whether the link's expiry moves with its event. Older links do so if they have the default expiry."""
    if link.follows_event is None:
        # `extended_from_ms` is the event's end before it was extended to cover later time slots.
        return link.until_ms - _VALID_AFTER_EVENT_MS in (
            event.spec.planned_end_ms(),
            event.moves.extended_from_ms,
        )
    return link.follows_event


def _hashed_id(prefix: str, secret: str) -> str:
    return prefix + hashlib.sha256(secret.encode()).hexdigest()[:32]


def _validated_expiry_ms(
    body: DoorLinkIn, cached_event: CachedEvent, now_ms: int, event_end_ms: int, *, covers_new_dates: bool
) -> int:
    """Validate a new link's body and return when the link expires. Raises `Problem`."""
    faults: list[FieldFault] = []
    list_keys = [check_in_list.key for check_in_list in cached_event.event.spec.all_check_in_lists()]
    for index, key in enumerate(body.lists):
        if key not in list_keys:
            expected = ", ".join(list_keys) or "none, because this event has no lists"
            faults.append(FieldFault(f"/lists/{index}", "wrong_value", {"expected": expected}))
    default_expiry_ms = max(event_end_ms, now_ms) + _VALID_AFTER_EVENT_MS
    until_ms = default_expiry_ms if body.expires_at is None else parse_instant(body.expires_at)
    latest_ms = default_expiry_ms + limits.DOOR_LINK_DAYS_MAX * limits.DAY_MS
    if covers_new_dates:
        latest_ms = max(latest_ms, now_ms + limits.DOOR_SERIES_LINK_DAYS_MAX * limits.DAY_MS)
    if until_ms is None:
        faults.append(FieldFault("/expires_at", "no_time"))
    elif not now_ms < until_ms <= latest_ms:
        latest = format_timestamp(latest_ms)
        faults.append(
            FieldFault("/expires_at", "out_of_range", {"expected": f"{format_timestamp(now_ms)} to {latest}"})
        )
    if faults or until_ms is None:
        raise invalid_body(*faults)
    return until_ms


def _device_out(device: Record[DoorDevice], *, ended: bool) -> DoorDeviceOut:
    value = device.value
    seen_at = format_timestamp(value.seen_ms) if value.seen_ms else None
    return DoorDeviceOut(
        device.id, value.name, value.lists, format_timestamp(value.until_ms), value.browser, seen_at, ended
    )


def _conflict_out(
    conflict: OfflineConflict, device_names: dict[str, str], attendee_names: dict[int, str]
) -> ConflictOut:
    return ConflictOut(
        conflict.registration,
        conflict.ticket_number,
        attendee_names.get(conflict.ticket_number, ""),
        conflict.list or None,
        conflict.reason,
        device_names.get(conflict.device, ""),
        format_timestamp(conflict.scanned_ms),
        device_names.get(conflict.first_device) if conflict.first_device else None,
        format_timestamp(conflict.first_ms) if conflict.first_ms else None,
    )


def _revoked(device: DoorDevice | None) -> DoorDevice | None:
    return None if device is None or device.revoked else msgspec.structs.replace(device, revoked=True)
