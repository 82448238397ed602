"""Makes sure that the work which follows from a fact happens, such as the refund after a cancellation.

Each `Reaction` reads the facts from its own stored cursors, so a slow one delays no other. Facts that a
reaction cannot handle at once are stored as a `Backlog`, and the cursor moves on. `Backlogs` retries them.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection, Hashable, Mapping, Sequence
from enum import StrEnum
from typing import Any, Final, TypeVar

import msgspec

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.facts import FactKind, NumberedFact
from veltrix.foundation.jobs.due_work import DueWork, Retries
from veltrix.foundation.jobs.stalls import WorkKind
from veltrix.foundation.records.fact_reader import FactReader, Throttle, cursor_at, is_in_ledger
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import Unavailable
from veltrix.ports.journal import Cursor
from veltrix.ports.queries import Queries
from veltrix.ports.registration import Ports

_log = get_logger("registration")

_REACTION_DELAY_S: Final = 0.1  # facts that arrive within this time are handled together
_Subject = TypeVar("_Subject", bound=Hashable)
_NO_ORGANIZER: Final = ""


class ReactionName(StrEnum):
    """The values are stored, and are metric labels."""

    REFUNDS = "refunds"
    LOST_CHECKOUTS = "lost_checkouts"
    SERIES = "series"
    VISITS = "visits"
    WALLET_PASSES = "wallet_passes"
    INVITATIONS = "invitations"
    INVOICES = "invoices"
    CANCELLED_EVENTS = "cancelled_events"
    VAT_CORRECTIONS = "vat_corrections"
    NEW_RULES = "new_rules"
    CODE_REPAIRS = "code_repairs"
    CONSENTS = "consents"
    ORDER_MAILS = "order_mails"


class Backlog(msgspec.Struct):
    """Facts that cursors have passed, and that still need their reactions.

    If `reaction` is set, the backlog is the one fact after `after_seq`, on which that reaction has failed.
    Otherwise it is a history: all of the partition's facts after `after_seq`, for all reactions.
    """

    partition: int
    after_seq: int = 0
    reaction: str = ""


class ReactionStore:
    """The cursors and backlogs of all reactions."""

    def __init__(self, ports: Ports, signer: Signer) -> None:
        self.ports = ports
        documents, entropy = ports.documents, ports.entropy
        self.cursor_records = RecordStore(documents, signer, entropy, "reaction_cursor", Cursor)
        self.backlogs = RecordStore(documents, signer, entropy, "reaction_backlog", Backlog)

    async def cursors(self, reaction: str = "") -> dict[tuple[str, int], Cursor]:
        """Return the cursors of one reaction or of all, by reaction and partition."""
        return {
            (record.document.about, int(record.id.rpartition("/")[2])): record.value
            async for record in self.cursor_records.scan(_NO_ORGANIZER, about=reaction)
        }

    async def move_cursor(self, reaction: str, partition: int, old: Cursor, new: Cursor) -> bool:
        """Move a cursor. False if it is no longer at `old`."""
        previous = await self.cursor_records.update(
            _NO_ORGANIZER,
            f"{reaction}/{partition}",
            lambda stored: new if (stored or Cursor()) == old else None,
            self.ports.clock.now_ms(),
            about=reaction,
        )
        return (previous or Cursor()) == old

    async def add_backlog(self, backlog: Backlog, organizer: str = _NO_ORGANIZER, event: str = "") -> None:
        """Store a backlog that is due now. If the same history is already being read, it starts over."""
        now_ms = self.ports.clock.now_ms()
        record_id = f"{backlog.reaction or 'history'}/{backlog.partition}/{backlog.after_seq + 1}"
        await self.backlogs.update(
            organizer, record_id, lambda _: backlog, now_ms, event=event, due_ms=now_ms
        )


class Reaction(FactReader[_Subject]):
    """Calls `react` with the organizer and subject of each relevant fact, at least once after the fact.

    `subject_of` names what a fact concerns, such as an order's id, and returns None for an irrelevant fact.
    `react` must be idempotent, and judge by the subject's current state: the fact may be years old, or stand
    for several. It usually makes a record due, and leaves calls to outside services to that record's step.
    """

    def __init__(
        self,
        name: ReactionName,
        store: ReactionStore,
        subject_of: Callable[[NumberedFact], _Subject | None],
        react: Callable[[str, _Subject], Awaitable[None]],
        delay_s: float = _REACTION_DELAY_S,
    ) -> None:
        ports = store.ports
        super().__init__(
            ports.queries,
            ports.clock,
            ports.log.identity.partitions,
            subject_of,
            delay_s,
            _log.backoff("reaction_interrupted", limits.BACKOFF_MIN_S, limits.READER_RETRY_MAX_S),
        )
        self.name = name
        self._records = store
        self._react = react
        self._slots = asyncio.Semaphore(limits.WORK_AT_ONCE)

    async def react_to(self, numbered: NumberedFact) -> None:
        if subject := self._subject_of(numbered):
            await self._react(numbered.fact.organizer, subject)

    async def react_or_postpone(self, facts: Sequence[NumberedFact]) -> None:
        """React once for each subject of these facts, and store the facts on which that fails."""
        latest = {subject: numbered for numbered in facts if (subject := self._subject_of(numbered))}
        for result in await asyncio.gather(*map(self._attempt, latest.values()), return_exceptions=True):
            if result is not None:
                raise result  # the fact could not be stored either

    async def _attempt(self, numbered: NumberedFact) -> None:
        fact = numbered.fact
        async with self._slots:
            try:
                await self.react_to(numbered)
            except Exception as error:
                backlog = Backlog(numbered.partition, numbered.seq - 1, self.name)
                await self._records.add_backlog(backlog, fact.organizer, fact.event)
                _log.warning("reaction_postponed", kind=self.name, event=fact.event, error=repr(error))

    async def _cursors(self) -> Mapping[int, Cursor]:
        return {
            partition: cursor for (_, partition), cursor in (await self._records.cursors(self.name)).items()
        }

    async def _page_after(self, partition: int, seq: int) -> tuple[list[NumberedFact], NumberedFact]:
        """Return the next facts, and the fact to which the cursor moves.

        If a reaction starts from the beginning, as after an upgrade, a long history is skipped and stored as
        a backlog, so that new facts do not wait for it.
        """
        if not seq and (last_seq := await self._last_seq(partition)) > limits.READER_PAGE_FACTS:
            _, last = await super()._page_after(partition, last_seq - 1)
            await self._records.add_backlog(Backlog(partition))
            return [], last
        return await super()._page_after(partition, seq)

    async def _store(self, cursor: Cursor, facts: Sequence[NumberedFact], last: NumberedFact) -> bool:
        if facts:
            await _require_durable(self._queries, last)
            await self.react_or_postpone(facts)
        return await self._records.move_cursor(self.name, last.partition, cursor, cursor_at(last))

    async def _reset(self, partition: int, cursor: Cursor) -> None:
        await self._records.move_cursor(self.name, partition, cursor, Cursor())


class OptionalReaction(Reaction[str]):
    """Calls `react` once per organizer with a page's facts of these `kinds`, in their order.

    The subject is the organizer, so the facts of an organizer for whom the reaction is not wanted are neither
    kept nor read again. A failure repeats the page, so `react` may fail only because storage does.
    """

    def __init__(
        self,
        name: ReactionName,
        store: ReactionStore,
        kinds: Collection[FactKind],
        is_wanted: Callable[[str], Awaitable[bool]],
        react: Callable[[str, Sequence[NumberedFact]], Awaitable[None]],
        delay_s: float,
    ) -> None:
        def organizer_of(numbered: NumberedFact) -> str | None:
            return numbered.fact.organizer if numbered.fact.kind in kinds else None

        # No single fact is ever postponed and retried, so the call for one subject has no facts.
        super().__init__(name, store, organizer_of, lambda organizer, _: react(organizer, []), delay_s)
        self._is_wanted = is_wanted
        self._react_to_all = react

    async def _page_after(self, partition: int, seq: int) -> tuple[list[NumberedFact], NumberedFact]:
        latest, last = await super()._page_after(partition, seq)
        organizers = {numbered.fact.organizer for numbered in latest}
        # A full page of organizers can pass over an earlier fact of a further organizer.
        is_full = len(organizers) == limits.READER_PAGE_FACTS
        if is_full or any([await self._is_wanted(organizer) for organizer in organizers]):
            return await self._ledger_page_after(partition, seq)
        return [], last

    async def react_or_postpone(self, facts: Sequence[NumberedFact]) -> None:
        by_organizer: dict[str, list[NumberedFact]] = {}
        for numbered in facts:
            if organizer := self._subject_of(numbered):
                by_organizer.setdefault(organizer, []).append(numbered)
        for organizer, own_facts in by_organizer.items():
            await self._react_to_all(organizer, own_facts)


class Backlogs:
    """Retries the facts on which a reaction has failed, and passes histories to all reactions."""

    def __init__(
        self,
        store: ReactionStore,
        reactions: Sequence[Reaction[Any]],
        retries: Retries,
        create_throttle: Callable[[], Throttle],
    ) -> None:
        self._queries = store.ports.queries
        self._clock = store.ports.clock
        self._records = store.backlogs
        self._reactions = {reaction.name.value: reaction for reaction in reactions}
        self._create_throttle = create_throttle
        self.work = DueWork(WorkKind.REACTION, self._records, self._step, retries)

    async def _step(self, record: Record[Backlog]) -> None:
        await self._queries.sync_reads()  # a former primary may lack the facts
        if record.value.reaction:
            await self._retry_fact(record)
        else:
            await self._read_history(record)

    async def _retry_fact(self, record: Record[Backlog]) -> None:
        backlog = record.value
        for numbered in await self._queries.facts(backlog.partition, backlog.after_seq, 1):
            await self._reactions[backlog.reaction].react_to(numbered)
        await self._records.remove(record.document.organizer, record.id)

    async def _read_history(self, record: Record[Backlog]) -> None:
        partition, throttle = record.value.partition, self._create_throttle()
        facts = await self._queries.facts(partition, record.value.after_seq, limits.READER_PAGE_FACTS)
        for reaction in self._reactions.values():
            await reaction.react_or_postpone(facts)
        await throttle()
        # A finished history is kept, because removing it could drop a new request for it.
        due_ms = self._clock.now_ms() if len(facts) == limits.READER_PAGE_FACTS else 0
        await self._records.change(
            record, Backlog(partition, record.value.after_seq + len(facts)), due_ms=due_ms
        )


async def _require_durable(queries: Queries, fact: NumberedFact) -> None:
    """Make sure that later reads show the effects of a fact.

    A failover can take back a commit that was readable. Its command is decided again, but perhaps only after
    the reaction has read the state.
    """
    await queries.sync_reads()
    if not await is_in_ledger(queries, fact.partition, cursor_at(fact)):
        raise Unavailable(f"the ledger does not show fact {fact.seq} of partition {fact.partition} yet")
