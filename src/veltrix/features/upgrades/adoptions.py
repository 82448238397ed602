"""The reaction that starts the repairs when a partition adopts a version of the rules."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from typing import NamedTuple

from veltrix.domain.facts import NumberedFact
from veltrix.features.upgrades.runner import UpdateRepair
from veltrix.foundation.jobs.reactions import Reaction, ReactionName, ReactionStore


class _Adoption(NamedTuple):
    partition: int
    seq: int
    rules_version: int


class Adoptions:
    """`postponed_work` schedules the records that waited for newer rules, such as unreserved refund files."""

    def __init__(
        self,
        reactions: ReactionStore,
        repairs: Sequence[UpdateRepair],
        postponed_work: Sequence[Callable[[], Awaitable[None]]],
    ) -> None:
        self._queries = reactions.ports.queries
        self._repairs = repairs
        self._postponed_work = postponed_work
        self.reaction = Reaction(ReactionName.NEW_RULES, reactions, _adoption_in, self._start_work)

    async def _start_work(self, _organizer: str, adoption: _Adoption) -> None:
        former_version = await self._former_version(adoption)
        for repair in self._repairs:
            await repair.schedule(former_version, adoption.rules_version)
        for schedule in self._postponed_work:
            await schedule()

    async def _former_version(self, adoption: _Adoption) -> int:
        """Return the version that was in force after the preceding fact, or 0 if the version is unknown.

        A partition can skip versions, and the decision that ends sealed history already has the new version.
        """
        for preceding in await self._queries.facts_at(adoption.partition, [adoption.seq - 1]):
            if preceding.fact.rules_version:
                return preceding.fact.rules_version
            if (decided := await self._queries.decision(preceding.command)) is not None:
                return decided[0].rules_version
        return 0


def _adoption_in(numbered: NumberedFact) -> _Adoption | None:
    """Return the fact's adoption, unless it is a partition's first fact, which leaves nothing to repair."""
    version = numbered.fact.rules_version
    return _Adoption(numbered.partition, numbered.seq, version) if version and numbered.seq > 1 else None
