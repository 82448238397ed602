"""Detects rows of an import that are already registered, so that importing a file again adds nobody twice.

Each registration matches at most one row. If a file lists Ann twice with a regular ticket and she already has
one such registration, the first row is a duplicate and the second is imported.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from functools import partial
from operator import attrgetter
from typing import Final

from veltrix.domain import limits
from veltrix.domain.commands import Actor
from veltrix.domain.identifiers import REGISTRATION
from veltrix.domain.orders.registration import ACTIVE, Registration, RegistrationStatus, Source
from veltrix.domain.outcomes import Outcome
from veltrix.features.registrations.imported_metadata import ORDER_KEY
from veltrix.formats.formatting.name_matching import fold_name, name_key
from veltrix.foundation.commands.event_cache import CachedEvent
from veltrix.foundation.commands.gateway import CommandGateway
from veltrix.foundation.schemas.personal_data import decrypt_payloads
from veltrix.foundation.web.problems import Problem
from veltrix.ports.paging import history_of, registration_pages
from veltrix.ports.queries import Filter
from veltrix.ports.registration import Ports

_Group = tuple[str, str]
"""What the rows that compete for the same registrations share: a person, or else a name."""

_POLL_S: Final = 0.05
_REGISTER: Final = "register"
NO_ADDRESS: Final = ""


def comparable_name(name: str, *, has_address: bool) -> str:
    """Normalize a name. Names that only sound alike are one person's only if they share an address."""
    return name_key(name) if has_address else fold_name(name)


@dataclass(frozen=True, slots=True)
class RowIdentity:
    """The values by which an import row is compared with existing registrations."""

    person: str
    """The keyed hash of the e-mail address, or `NO_ADDRESS`."""
    name: str
    """The normalized name."""
    guest_name: str
    """The name as it is normalized for a guest without an address."""
    ticket_types: tuple[str, ...]
    """The sorted ticket type keys."""
    command: str
    """The id of the command that registers this row. It stays the same when the import is retried."""
    order: str = ""
    """The order number in the ticketing product that exported the file, if any."""

    @property
    def group(self) -> _Group:
        return self.person, "" if self.person else self.name


@dataclass(slots=True)
class _ExistingRegistration:
    command: str
    """The id of the command that created the registration; empty if this entry describes it as it is now."""
    name: str | None
    """The normalized name, or None if the person was erased."""
    ticket_types: tuple[str, ...]
    registration: Registration
    """The current state. With a `command`, the other fields describe the registration as created."""
    order: str
    """The order number in another ticketing product, if the registration was imported from there."""


def _ticket_types(order: Registration) -> tuple[str, ...]:
    return tuple(sorted(ticket.ticket_type for ticket in order.tickets_and_donations()))


def _has_same_tickets(row: RowIdentity, existing: _ExistingRegistration) -> bool:
    return existing.ticket_types == row.ticket_types and existing.name in (row.name, None)


def _is_same_order(row: RowIdentity, existing: _ExistingRegistration) -> bool:
    return bool(row.order) and row.order == existing.order


class DuplicateFinder:
    """Compares rows with the event's registrations, as they were when created and as they are now.

    A row matches a registration with the same address, name and tickets. So two people may share an address,
    a person may get another ticket later, and two equal rows are two registrations. Failing that, a row
    matches the same order of another product, whose tickets may have changed between two exports.

    A row without an address is compared with the guests of that name whom the organizer added or imported.
    A row with an unknown address matches an imported guest without one, unless another row lists that guest.
    """

    def __init__(
        self, ports: Ports, gateway: CommandGateway, cached_event: CachedEvent, rows: Iterable[RowIdentity]
    ) -> None:
        self._ports = ports
        self._gateway = gateway
        self._cached_event = cached_event
        self._rows_by_group: dict[_Group, list[RowIdentity]] = defaultdict(list)
        for row in rows:
            self._rows_by_group[row.group].append(row)
        self._guests_by_name: dict[str | None, list[_ExistingRegistration]] = defaultdict(list)
        # By name: the imported guests who still lack an address, and whom no row has matched yet.
        self._unmatched_guests: dict[str, list[Registration]] = defaultdict(list)
        self._unlisted_names: set[str] = set()  # of the imported guests whose address is in no row
        self._registered_commands: set[str] = set()  # of the registrations that the searches have found
        self._searches: dict[_Group, asyncio.Task[dict[str, Registration]]] = {}

    async def wait_until_decided(self) -> None:
        """Wait until the registrations that are already queued have been stored, so that searches find them.

        Raises `Problem` on timeout.
        """
        partition = self._cached_event.partition
        # Commands queue in a partition of the log. Wait until it is processed up to its current end.
        _, end_offset = await self._ports.log.bounds(partition)
        until_s = self._ports.clock.monotonic_s() + self._gateway.wait_default_s
        while True:
            progress = await self._ports.queries.head(partition)
            if progress is not None and progress.next_offset >= end_offset:
                return
            if self._ports.clock.monotonic_s() >= until_s:
                raise Problem("event_busy")
            await asyncio.sleep(_POLL_S)

    async def load_guests(self) -> None:
        """Load the guests who are compared by name. No index has names, so this reads every order.

        A guest may have been renamed, or given an address, since the last import.
        """
        names = {name for person, name in self._rows_by_group if person == NO_ADDRESS}
        event = self._cached_event.event.id
        listed_people = {person for person, _ in self._rows_by_group}
        seen_people = set(listed_people)  # these have rows of their own
        async for page in registration_pages(self._ports.queries, Filter(event)):
            orders = [order for order in page if order.source is not Source.PUBLIC]
            contacts = await decrypt_payloads(self._ports.vault, event, [order.payload for order in orders])
            for order, contact in zip(orders, contacts, strict=True):
                if contact is None:
                    continue
                if order.source is Source.IMPORT and order.status in ACTIVE:
                    if not contact.email:
                        self._unmatched_guests[fold_name(contact.name)].append(order)
                    elif order.person not in listed_people:
                        self._unlisted_names.add(fold_name(contact.name))
                is_candidate = names and (not contact.email or fold_name(contact.name) in names)
                if is_candidate and order.person not in seen_people:
                    seen_people.add(order.person)
                    for existing in await self._load_existing(order.person, has_address=False):
                        self._guests_by_name[existing.name].append(existing)

    def prefetch(self, rows: Iterable[RowIdentity]) -> None:
        """Start the searches for these rows in advance."""
        for row in rows:
            if row.group not in self._searches:
                self._searches[row.group] = asyncio.create_task(self._match_rows(row.group))

    async def find_match(self, row: RowIdentity) -> Registration | None:
        """Return the registration that the row duplicates, in its current state, or None."""
        self.prefetch([row])
        # A person's rows share one search, which a cancelled caller must not cancel for the others.
        return (await asyncio.shield(self._searches[row.group])).get(row.command)

    async def claim_guest(self, row: RowIdentity) -> Registration | None:
        """Return the guest without an address to whom an unmatched row adds one. A guest is returned once."""
        if not row.person or row.command in self._registered_commands:
            return None
        # The rows that still list a guest of this name without an address come first.
        namesakes = self._rows_by_group.get((NO_ADDRESS, row.guest_name))
        if namesakes:
            await self.find_match(namesakes[0])
        guests = self._unmatched_guests.get(row.guest_name, [])
        for guest in guests:
            if _ticket_types(guest) == row.ticket_types:
                guests.remove(guest)
                return guest
        return None

    def may_have_changed_address(self, row: RowIdentity) -> bool:
        """Whether a guest of the row's name was imported with an address that the file no longer lists."""
        return bool(row.person) and row.guest_name in self._unlisted_names

    async def find_by_id(self, registration_id: str) -> Registration | None:
        """This event's registration with the id that a row of a re-imported export carries."""
        if not registration_id.startswith(REGISTRATION):
            return None
        registration = await self._ports.queries.registration(registration_id)
        if registration is None or registration.event != self._cached_event.event.id:
            return None
        return registration

    def close(self) -> None:
        """Cancel all searches."""
        for task in self._searches.values():
            task.cancel()

    async def _match_rows(self, group: _Group) -> dict[str, Registration]:
        """Return the registrations that a group's rows duplicate, by the row's command id."""
        person, name = group
        found = await self._load_existing(person, has_address=True) if person else self._guests_by_name[name]
        candidates = sorted(found, key=lambda candidate: candidate.registration.status not in ACTIVE)
        # An earlier attempt of this same import may have registered some rows. Those are not duplicates,
        # since their commands will return the stored results. Leave out such rows and their registrations.
        existing_commands = {existing.command for existing in candidates}
        self._registered_commands |= existing_commands
        commands = {row.command for row in self._rows_by_group[group]}
        matched_ids = {existing.registration.id for existing in candidates if existing.command in commands}
        matches: dict[str, Registration] = {}
        for is_match, compared in (
            (_has_same_tickets, attrgetter("name", "ticket_types")),
            (_is_same_order, attrgetter("order")),
        ):
            # Equal rows continue one pass over the candidates, as thousands may share a name like "Guest".
            passes: dict[object, Iterator[_ExistingRegistration]] = {}
            for row in self._rows_by_group[group]:
                if row.command in existing_commands or row.command in matches:
                    continue
                matching = passes.setdefault(compared(row), filter(partial(is_match, row), candidates))
                match = next((each for each in matching if each.registration.id not in matched_ids), None)
                if match is not None:
                    matched_ids.add(match.registration.id)
                    matches[row.command] = match.registration
        if not person:
            guests = self._unmatched_guests[name]
            guests[:] = [guest for guest in guests if guest.id not in matched_ids]
        return matches

    async def _load_existing(self, person: str, *, has_address: bool) -> list[_ExistingRegistration]:
        """The person's registrations, for rows with or without an address. Expired holds do not count."""
        queries = self._ports.queries
        event = self._cached_event.event.id
        versions = [
            (decision.command, change.fact.registration)
            async for decision, change in history_of(queries, event, person)
            if decision.kind == _REGISTER
            and decision.outcome is Outcome.ACCEPTED
            and change is not None
            and change.fact.registration is not None
        ]
        registrations = await queries.registrations(
            Filter(event, None, person), after=-1, limit=limits.PAGE_MAX_ROWS
        )
        # An export shows an order as it is now, after returns, corrections and transfers.
        versions += [("", order) for order in registrations if order.status in ACTIVE]
        if not versions:
            return []
        contacts = await decrypt_payloads(self._ports.vault, event, [order.payload for _, order in versions])
        current_by_id = {registration.id: registration for registration in registrations}
        unexpired = []
        for (command, version), contact in zip(versions, contacts, strict=True):
            current = current_by_id.get(version.id) or await queries.registration(version.id) or version
            if current.status is RegistrationStatus.EXPIRED:
                continue
            name = None if contact is None else comparable_name(contact.name, has_address=has_address)
            ticket_types = _ticket_types(version)
            order_number = ""
            # Ignore an order number that the registrant entered, because it did not come from an import.
            if contact and contact.metadata_authors.get(ORDER_KEY) is not Actor.REGISTRANT:
                order_number = contact.metadata.get(ORDER_KEY, "")
            unexpired.append(_ExistingRegistration(command, name, ticket_types, current, order_number))
        return unexpired
