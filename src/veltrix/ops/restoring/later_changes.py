"""The steps of `veltrix restore` that keep it from giving access back.

A backup from 10:00 still has a key that was revoked at 11:00. The restore compares the restored data with the
later state (`later_state.py`), lists what was taken away since, and takes it away again. What it cannot
compare, it names as possibly returned. The operator can also suspend all access until an owner confirms it.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from typing import TYPE_CHECKING, Final

import msgspec

from veltrix.domain import limits
from veltrix.formats.encoding.encryption import DecryptionError
from veltrix.foundation.records.restores import Restore
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.ops.activity import summarize_activity
from veltrix.ops.open_items import OpenItem, printable
from veltrix.ops.restoring import later_access, later_privacy
from veltrix.ops.restoring.comparison import Comparison, LaterChange
from veltrix.ops.restoring.later_access import revoked_records
from veltrix.ops.restoring.later_followers import removed_followers
from veltrix.ops.restoring.later_memberships import ended_memberships
from veltrix.ops.restoring.later_state import LaterState, surviving
from veltrix.ops.restoring.orders import lost_orders, uncompared_orders
from veltrix.ops.restoring.repair import ListedChange, RestoreReport
from veltrix.ports.errors import PortError
from veltrix.ports.members import Members
from veltrix.ports.paging import all_documents

if TYPE_CHECKING:
    from veltrix.ops.restoring.session import RestoreSession

SUPPRESSIONS: Final = "suppressed addresses"
CONSENTS: Final = "withdrawn consents"
ERASURES: Final = "erased people"
SEARCHES: Final[Mapping[str, Callable[[Comparison], AsyncIterator[LaterChange]]]] = {
    "revoked API keys": later_access.revoked_keys,
    "removed or demoted members": later_access.removed_members,
    "removed passkeys": partial(revoked_records, "passkey", "a passkey"),
    "unlinked accounts": partial(revoked_records, "identity", "a linked account"),
    "revoked helpers' links": partial(revoked_records, "door_link", "a helpers' link"),
    "locked-out devices": later_access.revoked_devices,
    "revoked preview links": partial(revoked_records, "preview", "the preview link"),
    "revoked invitations": later_access.revoked_invitations,
    "ended memberships": ended_memberships,
    "removed followers": removed_followers,
    "removed webhook endpoints": later_access.removed_endpoints,
    SUPPRESSIONS: later_privacy.later_suppressions,
    "records of erased people": later_privacy.erased_records,
    CONSENTS: later_privacy.withdrawn_consents,
    ERASURES: later_privacy.erased_people,  # last, because a withdrawal stores its person's data again
}
"""The search for each kind of later change, by what returns without it."""


@dataclass(frozen=True, slots=True)
class AccessOptions:
    skip_after_ms: int | None = None
    suspend: bool = False
    review: Callable[[RestoreReport], None] = lambda _: None
    """Gets the report before anything is repeated, with only the operator's open items. An exception leaves
    the restore unfinished."""


@dataclass(slots=True)
class LaterChanges:
    """`find` must precede the steps that change orders, and `repeat` must follow the precautions."""

    members: Members
    later: LaterState
    options: AccessOptions
    report: RestoreReport
    replayed: Sequence[str] = ()
    """The `SEARCHES` that are not needed, because the log has survived."""
    _organizers: list[str] = field(default_factory=list)
    _changes: dict[str, list[LaterChange]] = field(default_factory=dict)

    async def find(self, session: RestoreSession) -> None:
        session.progress("Comparing with the later state", 0, 1)
        self._organizers = await self._all_organizers(session)
        comparison = Comparison(
            session, self.members, self.later, self._organizers, self.options.skip_after_ms
        )
        await comparison.read_audit_log()
        for kind in SEARCHES:
            if kind in self.replayed:
                continue
            found = self._changes[kind] = []
            try:
                async for change in SEARCHES[kind](comparison):
                    found.append(change)  # noqa: PERF401 - keeps what precedes an error
            except (PortError, DecryptionError):
                self.report.may_have_returned.append(kind)
        changes = [change for found in self._changes.values() for change in found]
        self.report.later_changes = list(map(_listed, sorted(changes, key=lambda change: change.origin)))
        self.report.later_state_until = format_timestamp(self.later.until_ms) if self.later.until_ms else None
        queries = session.foundation.ports.queries
        self.report.later_activity = await summarize_activity(comparison.audit_entries, queries)
        # Only the operator's item is final: the restore may yet recover the payments of listed orders.
        warnings = [item for item in await self._compare_orders(session, None) if not item.organizer]
        self.options.review(replace(self.report, open_items=warnings))

    async def repeat(self, session: RestoreSession) -> None:
        await self._end_sign_ins()
        for kind, changes in self._changes.items():
            for done, change in enumerate(change for change in changes if not change.skipped):
                session.progress("Repeating later changes", done, len(changes))
                await change.repeat()
                if kind == ERASURES:
                    self.report.erasures += 1
        if self.options.suspend:
            await self._suspend(session)
        restores = session.foundation.stores.restores
        restore = await restores.last()
        assert restore is not None, "take_precautions has saved the restore"
        self.report.open_items += await self._compare_orders(session, restore)
        for organizer in self._organizers:  # also those without events have access to check
            await restores.announce(organizer, restore)
        is_privacy_repeated = all(self._is_repeated(kind) for kind in (SUPPRESSIONS, CONSENTS, ERASURES))
        is_lost = restore.privacy_requests_lost or not is_privacy_repeated
        await restores.save(msgspec.structs.replace(restore, privacy_requests_lost=is_lost, is_complete=True))

    async def _compare_orders(self, session: RestoreSession, restore: Restore | None) -> list[OpenItem]:
        """List the lost orders, and add an item for the operator if the later state cannot show them all."""
        try:
            later_stores = surviving(self.later.queries), surviving(self.later.vault)
            queries = session.foundation.ports.queries
            lost = await lost_orders(queries, *later_stores, restore.backup_ms if restore else 0)
        except (PortError, DecryptionError):
            return [uncompared_orders(restore)] if self.later.exists else []
        return [*lost, uncompared_orders(restore)] if self.later.is_ledger_behind else lost

    def _is_repeated(self, kind: str) -> bool:
        """Whether all later changes of this kind were found, and none was skipped."""
        is_skipped = any(change.skipped for change in self._changes.get(kind, ()))
        return not is_skipped and kind not in self.report.may_have_returned

    async def _end_sign_ins(self) -> None:
        """End the sessions and sign-in links that are not known to have lasted."""
        lasting = set[str]()
        if not self.options.suspend:
            with suppress(PortError):
                lasting = await surviving(self.later.members).tokens()
        for token in await self.members.tokens() - lasting:
            self.report.ended_sign_ins += await self.members.end_session(token)
            await self.members.use_sign_in(token)

    async def _suspend(self, session: RestoreSession) -> None:
        foundation, documents = session.foundation, session.foundation.ports.documents
        suspend = partial(foundation.stores.suspensions.add, now_ms=foundation.ports.clock.now_ms())
        for key in await foundation.ports.access.keys():
            await suspend(key.organizer, key.id)
        for organizer in self._organizers:
            for member in await self.members.members(organizer):
                await suspend(organizer, member.id)
            async for link in all_documents(documents, organizer, "door_link"):
                await suspend(organizer, link.id)
            # A thief could read the preview links, and the organizer gets new ones with a click.
            for link in [link async for link in all_documents(documents, organizer, "preview")]:
                await documents.remove(organizer, link.kind, link.id)
        settings = foundation.notification.notification_settings
        for endpoint in await settings.endpoints():
            if endpoint.enabled:
                await suspend(endpoint.organizer, endpoint.id)
                await settings.put_endpoint(replace(endpoint, enabled=False))

    async def _all_organizers(self, session: RestoreSession) -> list[str]:
        ports, settings = session.foundation.ports, session.foundation.notification.notification_settings
        return sorted(
            {
                *await ports.queries.organizers(limits.ORGANIZERS_CHECKED_MAX),
                *await self.members.organizers(),
                *(key.organizer for key in await ports.access.keys()),
                *(endpoint.organizer for endpoint in await settings.endpoints()),
            }
        )


def _listed(change: LaterChange) -> ListedChange:
    at_ms, by = change.origin
    at = format_timestamp(at_ms) if at_ms else None
    return ListedChange(change.organizer, printable(change.text).strip(), at, printable(by), change.skipped)
