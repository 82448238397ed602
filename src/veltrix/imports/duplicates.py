"""Finds rows of an import that are registered already, from whichever file or request."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from msgspec import UNSET

from veltrix.commands.event_cache import CachedEvent
from veltrix.commands.gateway import CommandGateway
from veltrix.domain import limits
from veltrix.domain.identifiers import REGISTRATION
from veltrix.domain.outcomes import Outcome
from veltrix.domain.registration import ACTIVE, Registration, RegistrationStatus
from veltrix.formatting.name_matching import same
from veltrix.ports.queries import Filter
from veltrix.ports.registration import Ports
from veltrix.schemas.personal_data import decrypt_payloads
from veltrix.web.problems import Problem

_LOOK_AGAIN_S: Final = 0.05
_REGISTER: Final = "register"


@dataclass(frozen=True, slots=True)
class Wanted:
    """The content of a row. `person`: the keyed hash of the address. `command`: the id of the command for
    it."""

    person: str
    name: str
    categories: tuple[str, ...]
    command: str


@dataclass(slots=True)
class _Earlier:
    command: str
    name: str | None
    """None if it was erased."""
    categories: tuple[str, ...]
    registration: Registration


class EarlierRegistrations:
    """Compares rows with the event's registrations as they were when created.

    A row matches a registration with the same address, name and tickets. So two people may share an address,
    a person may get another ticket later, and two equal rows are two registrations.
    """

    def __init__(
        self, ports: Ports, gateway: CommandGateway, entry: CachedEvent, wanted: Iterable[Wanted]
    ) -> None:
        self._ports = ports
        self._gateway = gateway
        self._entry = entry
        self._groups: dict[str, list[Wanted]] = defaultdict(list)
        for each in wanted:
            self._groups[each.person].append(each)
        self._found: dict[str, asyncio.Task[dict[str, Registration]]] = {}

    async def caught_up(self) -> None:
        """Wait until everything appended so far is decided. Raises `Problem` when that takes too long."""
        partition = self._entry.partition
        _, end_offset = await self._ports.log.bounds(partition)
        until_s = self._ports.clock.monotonic_s() + self._gateway.wait_default_s
        while True:
            head = await self._ports.queries.head(partition)
            if head is not None and head.next_offset >= end_offset:
                return
            if self._ports.clock.monotonic_s() >= until_s:
                raise Problem("event_busy")
            await asyncio.sleep(_LOOK_AGAIN_S)

    def look_up(self, rows: Iterable[Wanted]) -> None:
        """Start the searches for these rows in advance."""
        for row in rows:
            if row.person not in self._found:
                self._found[row.person] = asyncio.create_task(self._match(row.person))

    async def of(self, row: Wanted) -> Registration | None:
        """The present state of the registration that matches a row. None without one, or if this command made
        it."""
        self.look_up([row])
        return (await asyncio.shield(self._found[row.person])).get(row.command)

    async def named(self, registration: str) -> Registration | None:
        """The registration of this event with the id in a list that we exported."""
        if not registration.startswith(REGISTRATION):
            return None
        found = await self._ports.queries.registration(registration)
        return found if found is not None and found.event == self._entry.event.id else None

    def close(self) -> None:
        """Cancel all searches."""
        for task in self._found.values():
            task.cancel()

    async def _match(self, person: str) -> dict[str, Registration]:
        """The matching registrations of a person's rows, by the rows' commands. Each matches one row at
        most."""
        left = await self._earlier(person)
        made = {each.command for each in left}
        left = [each for each in left if each.command not in {row.command for row in self._groups[person]}]
        found: dict[str, Registration] = {}
        for row in self._groups[person]:
            if row.command in made:
                continue
            same = [
                each for each in left if each.categories == row.categories and each.name in (row.name, None)
            ]
            if same:
                left.remove(same[0])
                found[row.command] = same[0].registration
        return found

    async def _earlier(self, person: str) -> list[_Earlier]:
        """The person's registrations, active ones first. Expired holds do not count."""
        queries, event = self._ports.queries, self._entry.event.id
        facts, after = [], -1
        while True:
            page = await queries.history(event, person, after, limits.PAGE_MAX_ROWS)
            facts += [
                (decision.command, fact.fact.registration)
                for decision, fact in page
                if decision.kind == _REGISTER
                and decision.outcome is Outcome.ACCEPTED
                and fact is not None
                and fact.fact.registration is not None
            ]
            if len(page) < limits.PAGE_MAX_ROWS:
                break
            after = page[-1][0].offset
        if not facts:
            return []
        boxes = [first.box for _, first in facts]
        people = await decrypt_payloads(self._ports.vault, event, boxes)
        has = await queries.registrations(Filter(event, None, person), -1, limits.PAGE_MAX_ROWS)
        now = {registration.id: registration for registration in has}
        found = [
            _Earlier(
                command,
                None if known is None else same(known.name),
                tuple(sorted(seat.category for seat in first.seats if seat.addon is UNSET)),
                now.get(first.id) or await queries.registration(first.id) or first,
            )
            for (command, first), known in zip(facts, people, strict=True)
        ]
        counted = [each for each in found if each.registration.status is not RegistrationStatus.EXPIRED]
        return sorted(counted, key=lambda each: each.registration.status not in ACTIVE)
