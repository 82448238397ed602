"""The API operations on the memberships of a list. None of them sends a mail."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Mapping
from typing import Final, NamedTuple

from msgspec import UNSET
from msgspec.structs import replace

from veltrix.domain import limits
from veltrix.features.memberships.editing import LIST_PATH, LISTS_PATH, ListEditor
from veltrix.features.memberships.import_plan import name_words
from veltrix.features.memberships.schemas import MembershipChange, MembershipIn, MembershipOut, MembershipPage
from veltrix.features.memberships.store import MEMBERSHIP_PREFIX, Household, Membership
from veltrix.formats.formatting.email_addresses import canonical_email
from veltrix.formats.formatting.name_matching import fold_name
from veltrix.formats.formatting.sanitizing import has_encoding_error
from veltrix.foundation.records.batches import small_batches
from veltrix.foundation.schemas.registration_requests import check_email
from veltrix.foundation.spreadsheets.csv_writer import csv_line
from veltrix.foundation.web.cursors import paginate
from veltrix.foundation.web.operations import CURSOR, LIMIT, MEMBERSHIPS, BodySchema, Operation, QueryParam
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body, invalid_query
from veltrix.foundation.web.requests import (
    Created,
    HttpRequest,
    StreamingResponse,
    attachment,
    created_response,
)
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import Scope
from veltrix.ports.system import Clock

_MEMBERSHIPS_PATH: Final = LIST_PATH + "/memberships"
_MEMBERSHIP_PATH: Final = _MEMBERSHIPS_PATH + "/{membership}"


class _Entry(NamedTuple):
    sort_key: str
    address: str
    membership: Membership


class MembershipOperations:
    def __init__(self, editor: ListEditor, clock: Clock) -> None:
        self._editor = editor
        self._households = editor.store.households
        self._clock = clock

    @Operation(
        "GET",
        _MEMBERSHIPS_PATH,
        "listMemberships",
        "List the memberships of a list",
        MEMBERSHIPS,
        scope=Scope.READ,
        query=(
            QueryParam(
                "q",
                "Words that the name or the e-mail address contains.",
                {"type": "string", "maxLength": limits.SEARCH_TEXT_MAX_CHARS},
            ),
            CURSOR,
            LIMIT,
        ),
        returns="A page, sorted by name",
        problems=("not_found", "bad_cursor"),
    )
    async def list_all(
        self, request: HttpRequest, organizer: str, membership_list_id: str, query: Query
    ) -> MembershipPage:
        search = query.get("q", "")
        if len(search) > limits.SEARCH_TEXT_MAX_CHARS:
            raise invalid_query("q", "too_long", most=limits.SEARCH_TEXT_MAX_CHARS)
        entries = await self._sorted_entries(organizer, membership_list_id, search)
        page, next_cursor = paginate(
            entries, lambda entry: entry.membership.id, request, query, limits.PAGE_DEFAULT_ROWS
        )
        today = await self._editor.days.today(organizer)
        items = [MembershipOut.of(entry.address, entry.membership, today) for entry in page]
        return MembershipPage(items, len(entries), next_cursor)

    @Operation(
        "GET",
        LIST_PATH + "/export",
        "exportMemberships",
        "Download the memberships of a list",
        MEMBERSHIPS,
        scope=Scope.READ,
        answers={200: BodySchema(None, "text/csv", "A file that can be imported again")},
        problems=("not_found",),
    )
    async def export(self, organizer: str, membership_list_id: str) -> StreamingResponse:
        entries = await self._sorted_entries(organizer, membership_list_id)

        def line(entry: _Entry) -> str:
            membership = entry.membership
            status = "inactive" if membership.ended_ms else "active"
            return csv_line([membership.name, entry.address, membership.last_day, status])

        async def content() -> AsyncGenerator[bytes, None]:
            yield csv_line(["name", "email", "last_day", "status"]).encode("utf-8-sig")
            for batch in small_batches(entries):
                yield "".join(map(line, batch)).encode()

        return StreamingResponse(content, b"text/csv; charset=utf-8", [attachment("memberships.csv")])

    @Operation(
        "POST",
        _MEMBERSHIPS_PATH,
        "addMembership",
        "Add a membership",
        MEMBERSHIPS,
        "People who share an address each count. A membership with the same address and name is renewed.",
        scope=Scope.WRITE,
        example={"email": "ada@example.org", "name": "Ada Lovelace", "last_day": "2031-12-31"},
        returns="The membership",
        problems=("not_found",),
    )
    async def add(
        self, request: HttpRequest, organizer: str, membership_list_id: str, body: MembershipIn
    ) -> Created[MembershipOut]:
        address, name = _parse_address(body.email), _parse_name(body.name)
        new_id = MEMBERSHIP_PREFIX + request.derive_bytes("membership", 16).hex()
        async with self._editor.locked(organizer, membership_list_id):
            stored = await self._households.read(organizer, membership_list_id)
            household = stored.get(address, ())
            membership = Membership(new_id, name, body.last_day, created_ms=self._clock.now_ms())
            for existing in household:
                if name_words(existing.name) == name_words(name):
                    membership = replace(membership, id=existing.id, created_ms=existing.created_ms)
            changed = {address: (*_without(household, membership.id), membership)}
            await self._editor.write(organizer, membership_list_id, stored, changed)
        location = f"{LISTS_PATH}/{membership_list_id}/memberships/{membership.id}"
        return created_response(await self._described(organizer, address, membership), location)

    @Operation(
        "GET",
        _MEMBERSHIP_PATH,
        "getMembership",
        "Read a membership",
        MEMBERSHIPS,
        scope=Scope.READ,
        returns="The membership",
        problems=("not_found",),
    )
    async def read(self, organizer: str, membership_list_id: str, membership_id: str) -> MembershipOut:
        stored = await self._households.read(organizer, membership_list_id)
        address, membership = _find(stored, membership_id)
        return await self._described(organizer, address, membership)

    @Operation(
        "PATCH",
        _MEMBERSHIP_PATH,
        "changeMembership",
        "Change or end a membership",
        MEMBERSHIPS,
        scope=Scope.WRITE,
        accepts=MembershipOut,
        example={"last_day": "2032-12-31"},
        returns="The membership",
        problems=("not_found",),
    )
    async def change(
        self, organizer: str, membership_list_id: str, membership_id: str, body: MembershipChange
    ) -> MembershipOut:
        async with self._editor.locked(organizer, membership_list_id):
            stored = await self._households.read(organizer, membership_list_id)
            old_address, before = _find(stored, membership_id)
            address = old_address if body.email is UNSET else _parse_address(body.email)
            membership = _changed(before, body, self._clock.now_ms())
            # A new address is written first, so that a crash in between loses nobody.
            changed = {address: (*_without(stored.get(address, ()), membership_id), membership)}
            changed.setdefault(old_address, _without(stored[old_address], membership_id))
            await self._editor.write(organizer, membership_list_id, stored, changed)
        return await self._described(organizer, address, membership)

    @Operation(
        "DELETE",
        _MEMBERSHIP_PATH,
        "removeMembership",
        "Delete a membership",
        MEMBERSHIPS,
        "Tickets stay valid.",
        scope=Scope.WRITE,
        problems=("not_found",),
    )
    async def remove(self, organizer: str, membership_list_id: str, membership_id: str) -> None:
        async with self._editor.locked(organizer, membership_list_id):
            stored = await self._households.read(organizer, membership_list_id)
            address, _ = _find(stored, membership_id)
            changed = {address: _without(stored[address], membership_id)}
            await self._editor.write(organizer, membership_list_id, stored, changed)

    async def _described(self, organizer: str, address: str, membership: Membership) -> MembershipOut:
        return MembershipOut.of(address, membership, await self._editor.days.today(organizer))

    async def _sorted_entries(self, organizer: str, list_id: str, search: str = "") -> list[_Entry]:
        await self._editor.load(organizer, list_id)
        words = fold_name(search).split()
        entries = []
        async for block in self._households.blocks(organizer, list_id):
            for address, household in block.items():
                for membership in household:
                    text = fold_name(f"{membership.name} {address}")
                    if all(word in text for word in words):
                        entries.append(_Entry(text, address, membership))
        return sorted(entries, key=lambda entry: entry.sort_key)


def _find(households: Mapping[str, Household], membership_id: str) -> tuple[str, Membership]:
    """Return a membership with its address. Raises `Problem` not_found."""
    for address, household in households.items():
        for membership in household:
            if membership.id == membership_id:
                return address, membership
    raise Problem("not_found")


def _without(household: Household, membership_id: str) -> Household:
    return tuple(membership for membership in household if membership.id != membership_id)


def _changed(membership: Membership, change: MembershipChange, now_ms: int) -> Membership:
    if change.name is not UNSET:
        membership = replace(membership, name=_parse_name(change.name))
    if change.last_day is not UNSET:
        membership = replace(membership, last_day=change.last_day)
    if change.ended is not UNSET and change.ended != bool(membership.ended_ms):
        membership = replace(membership, ended_ms=now_ms if change.ended else 0)
    return membership


def _parse_address(email: str) -> str:
    address = canonical_email(email)
    if address is None:
        raise invalid_body(*check_email("/email", email))
    return address


def _parse_name(name: str) -> str:
    if has_encoding_error(name):
        raise invalid_body(FieldFault("/name", "broken_text"))
    return name.strip()
