"""Assigns the prefix of an event's invoice numbers, such as `HC27-` in HC27-0001.

Each event counts its invoices from 1, so only the prefix keeps an organizer's invoice numbers unique. It is
derived from the event's slug on first use, and the organizer can change it until the first invoice.
"""

from __future__ import annotations

import re
from typing import Annotated, Final

import msgspec
from msgspec import Meta

from veltrix.domain import limits
from veltrix.domain.commands import MarkRestored
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event
from veltrix.features.events.operations import load_own_event
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.jobs.system_commands import SystemCommands
from veltrix.foundation.records.restores import RestoreStore
from veltrix.foundation.records.store import RecordStore
from veltrix.foundation.web.operations import ORGANIZER, Operation
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.requests import HttpRequest
from veltrix.foundation.web.signatures import UnreadBody
from veltrix.ports.access import Scope
from veltrix.ports.registration import Ports

_PREFIX_PATTERN: Final = r"^[A-Za-z0-9][A-Za-z0-9._-]*$"
_SUFFIX_LIMIT: Final = 50
"""If `GALA-` is taken, `GALA2-` to `GALA49-` are tried."""
_STEM_MAX_CHARS: Final = limits.INVOICE_PREFIX_MAX_CHARS - len("-49-")
_ABBREVIATION_CHARS: Final = 4


class Prefix(msgspec.Struct, forbid_unknown_fields=True):
    """The prefix of invoice numbers: `HC27-` for HC27-0001."""

    prefix: Annotated[
        str, Meta(pattern=_PREFIX_PATTERN, max_length=limits.INVOICE_PREFIX_MAX_CHARS, examples=["HC27-"])
    ]


class InvoicePrefixOperations:
    """Assigns invoice prefixes, and provides them to the API and to the code that issues invoices.

    Each prefix has a record that names its event. The record's id is the prefix in upper case.
    """

    def __init__(
        self,
        ports: Ports,
        signer: Signer,
        event_cache: EventCache,
        system_commands: SystemCommands,
    ) -> None:
        self._system_commands = system_commands
        self._restores = RestoreStore(ports.documents)
        self._ports = ports
        self._event_cache = event_cache
        self.records = RecordStore(ports.documents, signer, ports.entropy, "invoice_prefix", Prefix)

    @Operation(
        "GET",
        "/v1/events/{event}/invoice-prefix",
        "getInvoicePrefix",
        "Read an event's invoice prefix",
        ORGANIZER,
        scope=Scope.WRITE,
        returns="The prefix of the invoice numbers",
        problems=("unknown_event",),
    )
    async def read(self, event: Event) -> Prefix:
        """Return the event's prefix, assigning a free one if it has none."""
        return Prefix(await self.get_or_assign(event))

    @Operation(
        "PUT",
        "/v1/events/{event}/invoice-prefix",
        "saveInvoicePrefix",
        "Set an event's invoice prefix",
        ORGANIZER,
        "Possible until the event's first invoice is issued. The prefix must be unique among your events.",
        scope=Scope.WRITE,
        example={"prefix": "HC27-"},
        returns="The prefix of the invoice numbers",
        problems=("unknown_event",),
    )
    async def save(self, request: HttpRequest, body: UnreadBody[Prefix]) -> Prefix:
        """Claim a new prefix and release the old one."""
        try:
            prefix = (await body.read()).prefix
        except Problem as problem:
            # Replace the generic error for a pattern mismatch with one that is specific to prefixes.
            if [fault.code for fault in problem.errors] != ["wrong_form"]:
                raise
            raise invalid_body(FieldFault("/prefix", "invoice_prefix_form")) from None
        event = (await load_own_event(self._event_cache, request)).event
        old_prefix = await self.get_or_assign(event)
        if prefix == old_prefix:
            return Prefix(prefix)
        stored_event = await self._ports.queries.event(event.id)
        if stored_event is not None and stored_event.counters.last_invoice:
            raise invalid_body(FieldFault("/prefix", "invoice_prefix_used"))
        if prefix.upper() != old_prefix.upper() and not await self._claim(event, prefix):
            raise invalid_body(FieldFault("/prefix", "invoice_prefix_taken"))
        await self.records.remove(event.organizer, old_prefix.upper())
        # A change of case alone keeps the record id, which can be claimed only after the removal.
        if prefix.upper() == old_prefix.upper():
            await self._claim(event, prefix)
        return Prefix(prefix)

    async def for_new_invoice(self, event: Event) -> str:
        """Return the prefix for a new invoice, making sure that no number is reused. Raises `Problem`.

        Restoring a backup can lose invoices that buyers already have, and resets the event's counter. Later
        invoice numbers therefore include a code for the restore (`invoice_range`), which the business rules
        add once the event is marked as restored. Even an event created after the restore is marked, because a
        lost event may have had the same prefix.
        """
        prefix = await self.get_or_assign(event)
        restore = await self._restores.last()
        stored_event = None if restore is None else await self._ports.queries.event(event.id)
        if (
            restore is None
            or stored_event is None
            or stored_event.counters.restored_ms == restore.restored_ms
        ):
            return prefix
        cached_event = await self._event_cache.find(event.id)
        await self._system_commands.submit_one(cached_event, MarkRestored(restore.restored_ms))
        return prefix

    async def get_or_assign(self, event: Event) -> str:
        """Return the event's prefix. If it has none, claim one derived from its slug."""
        records = await self.records.page(event.organizer, 1, event=event.id)
        if records:
            return records[0].value.prefix
        stem = default_stem(event.spec.slug, event.spec.planned_start)
        separator = "-" if stem[-1].isdigit() else ""
        for number in range(1, _SUFFIX_LIMIT):
            prefix = f"{stem}{separator}{number}-" if number > 1 else f"{stem}-"
            if await self._claim(event, prefix):
                return prefix
        prefix = f"{event.id[-limits.INVOICE_PREFIX_MAX_CHARS + 1 :].upper()}-"  # too many similar slugs
        if await self._claim(event, prefix):
            return prefix
        raise Problem("unavailable").retry_after(1)

    async def has_any(self, organizer: str) -> bool:
        """Whether any event has a prefix. If not, no invoice was ever issued or requested."""
        return bool(await self.records.page(organizer, 1))

    async def _claim(self, event: Event, prefix: str) -> bool:
        """Try to claim a prefix, and return whether the event now owns it."""
        now_ms = self._ports.clock.now_ms()
        record_id = prefix.upper()
        (added,) = await self.records.add(
            self.records.new(event.organizer, record_id, Prefix(prefix), now_ms, event=event.id)
        )
        if added:
            return True
        existing = await self.records.get(event.organizer, record_id)
        return existing is not None and existing.document.event == event.id


def default_stem(slug: str, starts_local: str) -> str:
    """Derive the stem of a prefix from an event's slug.

    - A short slug is kept: `gala` gives `GALA`.
    - A long slug is abbreviated and gets the year: `harbour-conference` in 2027 gives `HC27`.
    - A date in the slug is shortened: `pottery-2031-03-18` gives `POTTERY-310318`.
    """
    name = re.sub("[^A-Z0-9]+", "-", slug.upper()).strip("-") or "R"
    if dated := re.fullmatch(r"(.+)-\d\d(\d\d)-(\d\d)-(\d\d)(?:-.*)?", name):
        title, year, month, day = dated.groups()
        date_suffix = f"-{year}{month}{day}"
        if len(title + date_suffix) > _STEM_MAX_CHARS:
            title = _abbreviation(title)
        return title + date_suffix
    return name if len(name) <= _STEM_MAX_CHARS else _abbreviation(name) + starts_local[2:4]


def _abbreviation(name: str) -> str:
    """The initials of several words, or the first letters of one."""
    words = [word for word in name.split("-") if not word[0].isdigit()] or [name.replace("-", "")]
    letters = "".join(word[0] for word in words) if len(words) > 1 else words[0]
    return letters[:_ABBREVIATION_CHARS]
