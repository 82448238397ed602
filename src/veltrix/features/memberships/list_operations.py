"""The API operations on membership lists themselves."""

from __future__ import annotations

from typing import Final

from veltrix.domain import limits
from veltrix.features.memberships.editing import LIST_PATH, LISTS_PATH, ListEditor
from veltrix.features.memberships.schemas import MembershipListIn, MembershipListOut, MembershipListPage
from veltrix.features.memberships.store import LIST_PREFIX, MembershipList
from veltrix.features.memberships.usage import ListUsage
from veltrix.formats.formatting.email_addresses import canonical_email
from veltrix.formats.formatting.formats import local_day
from veltrix.formats.formatting.sanitizing import has_encoding_error, has_visible_text
from veltrix.foundation.web.operations import MEMBERSHIPS, Operation
from veltrix.foundation.web.problems import FieldFault, invalid_body
from veltrix.foundation.web.requests import Created, HttpRequest, created_response
from veltrix.ports.access import Scope
from veltrix.ports.system import Clock

_EXAMPLE: Final = {"name": "Club members", "domains": ["uni.example.org"]}


class MembershipListOperations:
    def __init__(self, editor: ListEditor, usage: ListUsage, clock: Clock) -> None:
        self._usage = usage
        self._editor = editor
        self._store = editor.store
        self._clock = clock

    @Operation(
        "GET",
        LISTS_PATH,
        "listMembershipLists",
        "List membership lists",
        MEMBERSHIPS,
        scope=Scope.READ,
        returns="The lists, the oldest first",
    )
    async def list_all(self, organizer: str) -> MembershipListPage:
        lists = await self._store.lists(organizer)
        return MembershipListPage([await self._described(organizer, each) for each in lists])

    @Operation(
        "POST",
        LISTS_PATH,
        "createMembershipList",
        "Create a membership list",
        MEMBERSHIPS,
        scope=Scope.WRITE,
        accepts=MembershipListOut,
        example=_EXAMPLE,
        returns="The list",
    )
    async def create(
        self, request: HttpRequest, organizer: str, body: MembershipListIn
    ) -> Created[MembershipListOut]:
        created = _parse(LIST_PREFIX + request.derive_bytes("membership list", 16).hex(), body)
        others = [each for each in await self._store.lists(organizer) if each.id != created.id]
        if len(others) >= limits.MEMBERSHIP_LISTS_MAX:
            raise invalid_body(FieldFault("", "many_membership_lists", {"most": limits.MEMBERSHIP_LISTS_MAX}))
        await self._store.save(organizer, created)
        return created_response(await self._described(organizer, created), f"{LISTS_PATH}/{created.id}")

    @Operation(
        "GET",
        LIST_PATH,
        "getMembershipList",
        "Read a membership list",
        MEMBERSHIPS,
        scope=Scope.READ,
        returns="The list",
        problems=("not_found",),
    )
    async def read(self, organizer: str, membership_list_id: str) -> MembershipListOut:
        return await self._described(organizer, await self._editor.load(organizer, membership_list_id))

    @Operation(
        "PUT",
        LIST_PATH,
        "saveMembershipList",
        "Change a membership list's name and domains",
        MEMBERSHIPS,
        scope=Scope.WRITE,
        accepts=MembershipListOut,
        example=_EXAMPLE,
        returns="The list",
        problems=("not_found",),
    )
    async def save(
        self, organizer: str, membership_list_id: str, body: MembershipListIn
    ) -> MembershipListOut:
        async with self._editor.locked(organizer, membership_list_id):
            changed = _parse(membership_list_id, body)
            await self._store.save(organizer, changed)
        return await self._described(organizer, changed)

    @Operation(
        "DELETE",
        LIST_PATH,
        "removeMembershipList",
        "Delete a membership list",
        MEMBERSHIPS,
        "Its memberships are deleted too. Tickets stay valid. Refused while a category of an unfinished "
        "event or of a series requires the list.",
        scope=Scope.WRITE,
        problems=("not_found", "invalid_body"),
    )
    async def remove(self, request: HttpRequest, organizer: str, membership_list_id: str) -> None:
        async with self._editor.locked(organizer, membership_list_id):
            await self._usage.require_unused(organizer, membership_list_id, request.language)
            await self._store.delete(organizer, membership_list_id)

    async def _described(self, organizer: str, membership_list: MembershipList) -> MembershipListOut:
        time_zone = await self._editor.days.time_zone(organizer)
        today = local_day(self._clock.now_ms(), time_zone)
        current = 0
        async for block in self._store.households.blocks(organizer, membership_list.id):
            current += sum(each.covers(today) for household in block.values() for each in household)
        return MembershipListOut(
            membership_list.id, membership_list.name, list(membership_list.domains), current, time_zone
        )


def _parse(list_id: str, body: MembershipListIn) -> MembershipList:
    """Raises `Problem`. A domain may be given as `@example.org`."""
    faults = []
    if has_encoding_error(body.name):
        faults.append(FieldFault("/name", "broken_text"))
    elif not has_visible_text(body.name):
        faults.append(FieldFault("/name", "blank"))
    domains = []
    for index, text in enumerate(body.domains):
        address = canonical_email("member@" + text.strip().removeprefix("@"))
        if address is None:
            given = text[: limits.EMAIL_MAX_CHARS]
            faults.append(FieldFault(f"/domains/{index}", "no_mail_domain", {"given": given}))
        else:
            domains.append(address.rpartition("@")[2])
    if faults:
        raise invalid_body(*faults)
    return MembershipList(list_id, body.name.strip(), tuple(dict.fromkeys(domains)))
