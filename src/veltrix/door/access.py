"""Lets helpers check people in with their own phones: links that make a phone a door of one event.

A helper opens the link and enters a name. The organizer sees every device, and can lock out each alone. Links
and devices are encrypted records; their ids are hashes of secrets that only the helpers have.

A link goes on when the member who made it leaves. The page that a member opens for themselves, without a
link, ends with their session, and with their right to check people in.
"""

from __future__ import annotations

import base64
import hashlib
from collections.abc import Iterable
from typing import Annotated, Final

import msgspec
from msgspec import Meta

from veltrix.commands.event_cache import CachedEvent, EventCache
from veltrix.commands.settings import LiveSettings
from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.door.ticket_list import DoorTicketReader
from veltrix.events.operations import owned
from veltrix.ports.access import Scope
from veltrix.ports.registration import Ports
from veltrix.records.actors import Actors
from veltrix.records.store import Record, Records
from veltrix.schemas.registration_requests import Key, check_line, instant
from veltrix.schemas.registration_responses import time_of
from veltrix.web.authentication import has_scope
from veltrix.web.operations import ORGANIZER, Operation, Shape
from veltrix.web.problems import FaultAt, Problem, invalid_body
from veltrix.web.requests import Answer, Call, json_answer

LINK: Final = "dlk_"
DEVICE: Final = "dev_"
_SECRET_BYTES: Final = 24
_AFTER_EVENT_MS: Final = 6 * 3_600_000
_KEPT_MS: Final = 30 * limits.DAY_MS
_SEEN_EVERY_MS: Final = 60_000
_TRIES: Final = 5


class DoorLink(msgspec.Struct, omit_defaults=True):
    """A link that makes phones doors. `lists` are the check-in lists that they may use; all, if empty.
    `made_by` is what the key or member was called who made it; older links do not have it."""

    label: str
    lists: list[str]
    until_ms: int
    secret: str
    made_by: str = ""


class DoorDevice(msgspec.Struct, omit_defaults=True):
    """A phone or computer that checks people in. `link` is the id of the link that it came by; a page that a
    member opened has the `session` instead. Those of older releases have neither, and last up to 18 hours."""

    name: str
    lists: list[str]
    until_ms: int
    link: str
    browser: str = ""
    seen_ms: int = 0
    revoked: bool = False
    session: str = ""


class OfflineConflict(msgspec.Struct, omit_defaults=True):
    """Somebody whom an offline door admitted, although the ticket was used before or is not valid.

    `reason` is the refusal. `first_device` and `first_ms` say where and when the ticket was used before. The
    name is read from the registration, so that an erased person has none.
    """

    registration: str
    seat: int
    list: str
    reason: str
    device: str
    scanned_ms: int
    first_device: str = ""
    first_ms: int = 0


class DoorLinkIn(msgspec.Struct, forbid_unknown_fields=True):
    """A new link for helpers. Without `lists`, for all check-in lists; without `expires_at`, until six hours
    after the event."""

    label: Annotated[str, Meta(max_length=limits.NAME_MAX_CHARS)] = ""
    lists: Annotated[list[Key], Meta(max_length=limits.CHECK_IN_LISTS_MAX)] = []
    expires_at: Annotated[str, Meta(max_length=40)] | None = None


class DoorLinkOut(msgspec.Struct):
    """A link for helpers. Whoever has its `url` can check people in, also after the key or member is gone who
    made it (`made_by`; null for links of older releases)."""

    id: str
    event: str
    label: str
    lists: list[str]
    expires_at: str
    url: str
    made_by: str | None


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
    seat: int
    name: str
    list: str | None
    reason: str
    by: str
    at: str
    first_by: str | None
    first_at: str | None


class DoorsOut(msgspec.Struct):
    """Who can check people in at an event, and what went wrong while doors were offline."""

    links: list[DoorLinkOut]
    devices: list[DoorDeviceOut]
    conflicts: list[ConflictOut]


class DoorLinkList(msgspec.Struct):
    """Links for helpers, the newest first."""

    items: list[DoorLinkOut]


_link = msgspec.json.Decoder(DoorLinkIn)


class DoorDevices:
    """The stored devices."""

    def __init__(self, ports: Ports, signer: Signer) -> None:
        self.records = Records(ports.documents, signer, ports.entropy, "door_device", DoorDevice)

    async def device_name(self, organizer: str, actor: str) -> str:
        """The name of a device, such as of the member who opened the page."""
        device = await self.records.get(organizer, actor) if actor.startswith(DEVICE) else None
        return "" if device is None else device.value.name


class DoorAccess:
    """Links, devices, and the operations to manage them."""

    def __init__(
        self,
        ports: Ports,
        settings: LiveSettings,
        signer: Signer,
        event_cache: EventCache,
        actors: Actors,
        tickets: DoorTicketReader,
    ) -> None:
        self._ports = ports
        self._settings = settings
        self._event_cache = event_cache
        self._actors = actors
        self._tickets = tickets
        self.links = Records(ports.documents, signer, ports.entropy, "door_link", DoorLink)
        self.devices = DoorDevices(ports, signer).records
        self.conflicts = Records(ports.documents, signer, ports.entropy, "door_conflict", OfflineConflict)

    @Operation(
        "GET",
        "/v1/events/{event}/doors",
        "getDoors",
        "List helpers' links and devices",
        ORGANIZER,
        "Also says whom offline doors admitted although their ticket had been used or was not valid.",
        scope=Scope.WRITE,
        answers={200: Shape(DoorsOut, meaning="Links, devices and conflicts, the newest first")},
        problems=("unknown_event",),
    )
    async def listed(self, call: Call) -> Answer:
        """Links, devices and conflicts of an event."""
        entry = await owned(self._event_cache, call)
        organizer, event = entry.event.organizer, entry.event.id
        now_ms = self._ports.clock.now_ms()
        links = await self.links.page(organizer, limits.DOOR_LINKS_MAX, event=event)
        devices = await self.devices.page(organizer, limits.DOOR_DEVICES_MAX, event=event)
        conflicts = await self.conflicts.page(organizer, limits.DOOR_CONFLICTS_SHOWN, event=event)
        names = {each.id: each.value.name for each in devices}
        people = await self._people({each.value.registration for each in conflicts})
        return json_answer(
            DoorsOut(
                [self._shown(each) for each in links if each.value.until_ms > now_ms],
                [_device_out(each, ended=await self._has_ended(each)) for each in devices],
                [_conflict_out(each.value, names, people) for each in conflicts],
            )
        )

    @Operation(
        "GET",
        "/v1/doors",
        "listDoorLinks",
        "List helpers' links of all events",
        ORGANIZER,
        "A link goes on after the member who made it has left, until it expires or somebody ends it.",
        scope=Scope.WRITE,
        by_event=True,
        answers={200: Shape(DoorLinkList, meaning="The links that are valid")},
    )
    async def links_of_all(self, call: Call) -> Answer:
        """The valid links of all events."""
        call.query()
        key, now_ms = call.organizer_key, self._ports.clock.now_ms()
        found = await self.links.page(key.organizer, limits.PAGE_MAX_ROWS)
        valid = [each for each in found if each.value.until_ms > now_ms and key.sees(each.document.event)]
        return json_answer(DoorLinkList([self._shown(each) for each in valid]))

    @Operation(
        "POST",
        "/v1/events/{event}/doors",
        "createDoorLink",
        "Make a link for helpers",
        ORGANIZER,
        "Whoever opens it on a phone can check people in at this event, until the link expires.",
        scope=Scope.WRITE,
        body=(Shape(DoorLinkIn, example={"label": "Main entrance"}),),
        body_required=False,
        answers={201: Shape(DoorLinkOut, meaning="The link")},
        problems=("unknown_event", "too_many_doors"),
    )
    async def create(self, call: Call) -> Answer:
        """Make a link."""
        body = await call.json(_link, self._settings.current.body_max_bytes, b"{}")
        entry = await owned(self._event_cache, call)
        event, now_ms = entry.event, self._ports.clock.now_ms()
        until_ms = _until_ms(body, entry, now_ms)
        existing = await self.links.page(event.organizer, limits.DOOR_LINKS_MAX, event=event.id)
        if len(existing) == limits.DOOR_LINKS_MAX:
            raise Problem("too_many_doors", params={"most": limits.DOOR_LINKS_MAX})
        secret = self._secret()
        made_by = await self._actors.name(call.organizer_key.id)
        value = DoorLink(body.label, body.lists, until_ms, secret, made_by)
        made = self.links.new(
            event.organizer, _id(LINK, secret), value, now_ms, event=event.id, expires_ms=until_ms
        )
        await self.links.add(made)
        headers = [(b"location", f"/v1/events/{event.id}/doors/{made.id}".encode())]
        return json_answer(self._shown(made), 201, headers)

    @Operation(
        "DELETE",
        "/v1/events/{event}/doors/{door}",
        "removeDoor",
        "Lock out a device, or end a link",
        ORGANIZER,
        "A device is locked out at once and deletes its list. Ending a link also locks out the devices that"
        " came by it.",
        scope=Scope.WRITE,
        answers={204: None},
        problems=("unknown_event", "unknown_door"),
    )
    async def remove(self, call: Call) -> Answer:
        """Lock out one device, or all of a link."""
        entry = await owned(self._event_cache, call)
        organizer, event, door = entry.event.organizer, entry.event.id, call.params["door"]
        devices = await self.devices.page(organizer, limits.DOOR_DEVICES_MAX, event=event)
        link = await self.links.get(organizer, door) if door.startswith(LINK) else None
        found = [each for each in devices if door in (each.id, each.value.link)]
        if not found and (link is None or link.document.event != event):
            raise Problem("unknown_door")
        if link is not None:
            await self.links.remove(organizer, door)
        for each in found:
            await self._lock_out(organizer, each)
        return Answer(204)

    async def _lock_out(self, organizer: str, device: Record[DoorDevice] | None) -> None:
        for _ in range(_TRIES):
            if device is None or device.value.revoked:
                return
            revoked = msgspec.structs.replace(device.value, revoked=True)
            if await self.devices.change(device, revoked) is not None:
                return
            device = await self.devices.get(organizer, device.id)
        raise Problem("unavailable").retry_after(1)

    async def link(self, entry: CachedEvent, secret: str) -> Record[DoorLink] | None:
        """The link with this secret, while it is valid."""
        found = await self.links.get(entry.event.organizer, _id(LINK, secret))
        if found is None or found.document.event != entry.event.id:
            return None
        return found if found.value.until_ms > self._ports.clock.now_ms() else None

    async def join(self, entry: CachedEvent, link: Record[DoorLink], name: str, browser: str) -> str:
        """Make a device a door; returns its secret. Raises `Problem`."""
        faults = list(check_line("name", name))
        if len(name) > limits.NAME_MAX_CHARS:
            faults.append(FaultAt("name", "too_long", {"most": limits.NAME_MAX_CHARS}))
        if faults:
            raise invalid_body(*faults)
        return await self.admit(entry, name, browser, link.value.until_ms, link.value.lists, link.id)

    async def admit(
        self,
        entry: CachedEvent,
        name: str,
        browser: str,
        until_ms: int,
        lists: list[str],
        link: str = "",
        session: str = "",
    ) -> str:
        """Store a new device of a link or session; returns its secret. Raises `Problem`."""
        organizer, event = entry.event.organizer, entry.event.id
        known = await self.devices.page(organizer, limits.DOOR_DEVICES_MAX, event=event)
        if len(known) == limits.DOOR_DEVICES_MAX:
            raise Problem("too_many_doors", params={"most": limits.DOOR_DEVICES_MAX})
        secret, now_ms = self._secret(), self._ports.clock.now_ms()
        value = DoorDevice(
            name, lists, until_ms, link, browser[: limits.TEXT_MAX_CHARS], now_ms, session=session
        )
        # Kept for a while, because the names say who checked somebody in.
        made = self.devices.new(
            organizer, _id(DEVICE, secret), value, now_ms, event=event, expires_ms=until_ms + _KEPT_MS
        )
        await self.devices.add(made)
        return secret

    async def tie(self, device: Record[DoorDevice], session: str) -> None:
        """Have a page that a member opened end with this session. Devices of links stay as they are."""
        if not device.value.link and device.value.session != session:
            await self.devices.change(device, msgspec.structs.replace(device.value, session=session))

    async def _has_ended(self, device: Record[DoorDevice]) -> bool:
        """Whether a device was locked out, or belongs to a member who may not check people in any more."""
        if device.value.revoked or not device.value.session:
            return device.value.revoked
        key = await self._actors.session_key(device.value.session)
        return (
            key is None
            or not has_scope(key, Scope.DOOR)
            or key.organizer != device.document.organizer
            or not key.sees(device.document.event)
        )

    async def device(self, entry: CachedEvent, secret: str) -> Record[DoorDevice] | None:
        """The device with this secret, unless it has ended or its link has expired."""
        found = await self.devices.get(entry.event.organizer, _id(DEVICE, secret)) if secret else None
        now_ms = self._ports.clock.now_ms()
        if found is None or found.document.event != entry.event.id:
            return None
        if found.value.until_ms <= now_ms or await self._has_ended(found):
            return None
        if found.value.seen_ms + _SEEN_EVERY_MS <= now_ms:  # if another request was faster, it says so too
            await self.devices.change(found, msgspec.structs.replace(found.value, seen_ms=now_ms))
        return found

    async def name_of(self, organizer: str, device: str) -> str:
        """The name of a device; empty if it is not known any more."""
        found = await self.devices.get(organizer, device) if device.startswith(DEVICE) else None
        return "" if found is None else found.value.name

    async def report(self, entry: CachedEvent, scan: str, conflict: OfflineConflict) -> None:
        """Keep a conflict for the organizer; that of a repeated scan once."""
        now_ms = self._ports.clock.now_ms()
        made = self.conflicts.new(
            entry.event.organizer, _id("dcf_", f"{entry.event.id}/{scan}"), conflict, now_ms,
            event=entry.event.id, about=conflict.registration, expires_ms=now_ms + _KEPT_MS,
        )  # fmt: skip
        await self.conflicts.add(made)

    async def _people(self, registrations: Iterable[str]) -> dict[int, str]:
        """The names of the people of these registrations, by seat."""
        queries = self._ports.queries
        found = [each for each in [await queries.registration(key) for key in registrations] if each]
        tickets = await self._tickets.tickets_of(found)
        return {ticket.seat: ticket.name for each in tickets for ticket in each}

    def _shown(self, link: Record[DoorLink]) -> DoorLinkOut:
        value, event = link.value, link.document.event
        url = f"{self._settings.current.base_url}/door/{event}/join/{value.secret}"
        until = time_of(value.until_ms)
        return DoorLinkOut(link.id, event, value.label, value.lists, until, url, value.made_by or None)

    def _secret(self) -> str:
        return base64.urlsafe_b64encode(self._ports.entropy.token(_SECRET_BYTES)).decode()


def _id(prefix: str, secret: str) -> str:
    return prefix + hashlib.sha256(secret.encode()).hexdigest()[:32]


def _until_ms(body: DoorLinkIn, entry: CachedEvent, now_ms: int) -> int:
    """When a new link expires. Raises `Problem` for an invalid body."""
    faults: list[FaultAt] = []
    lists = [each.key for each in entry.event.spec.check_in_lists]
    for index, key in enumerate(body.lists):
        if key not in lists:
            known = ", ".join(lists) or "none, because this event has no lists"
            faults.append(FaultAt(f"/lists/{index}", "wrong_value", {"expected": known}))
    ends_ms = max(entry.event.spec.ends_ms(), now_ms) + _AFTER_EVENT_MS
    until_ms = ends_ms if body.expires_at is None else instant(body.expires_at)
    if until_ms is None:
        faults.append(FaultAt("/expires_at", "no_time"))
    elif not now_ms < until_ms <= ends_ms + limits.DOOR_LINK_DAYS_MAX * limits.DAY_MS:
        most = time_of(ends_ms + limits.DOOR_LINK_DAYS_MAX * limits.DAY_MS)
        faults.append(FaultAt("/expires_at", "out_of_range", {"expected": f"{time_of(now_ms)} to {most}"}))
    if faults or until_ms is None:
        raise invalid_body(*faults)
    return until_ms


def _device_out(device: Record[DoorDevice], *, ended: bool) -> DoorDeviceOut:
    value = device.value
    seen = time_of(value.seen_ms) if value.seen_ms else None
    return DoorDeviceOut(
        device.id, value.name, value.lists, time_of(value.until_ms), value.browser, seen, ended
    )


def _conflict_out(value: OfflineConflict, names: dict[str, str], people: dict[int, str]) -> ConflictOut:
    return ConflictOut(
        value.registration,
        value.seat,
        people.get(value.seat, ""),
        value.list or None,
        value.reason,
        names.get(value.device, ""),
        time_of(value.scanned_ms),
        names.get(value.first_device) if value.first_device else None,
        time_of(value.first_ms) if value.first_ms else None,
    )
