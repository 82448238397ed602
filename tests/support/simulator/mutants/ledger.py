"""Deliberate bugs (mutants) in the ledger, the database of decided commands.

The simulator must detect each one.

Each owner of a log partition has a higher "term" than the last, and the ledger rejects (fences) writes under
older terms. A mutant has a name, the invariant it breaks, source patches, and a pattern for the expected
error (`complaint`). See `Mutant` for the other options.
"""

from tests.support.simulator.mutants.planting import Mutant, Patch

_TABLES = "veltrix.adapters.memory.tables"
_LEDGER = "veltrix.adapters.memory.ledger"
_CLIENT = "veltrix.lab.simulator.engines"
_COMMIT = "        await self._write(lambda: self._ledger.commit(changes))\n"
# The start of an existing method of the ledger. Patches insert `_SPLIT_COMMIT_METHODS` before it.
_RELAYED = """    async def relayed(
        self, partition: int, term: Term, seq: int, times: Sequence[tuple[int, int]] = ()
    ) -> None:
        self._check_open()
"""
# The lines after the term check of a take-over, which the patch of that check leaves unchanged.
_RAISE_FENCED = """            raise Fenced(
                f"partition {partition} is owned by"""
# Extra ledger methods, with which mutants split an atomic commit into separate writes.
_SPLIT_COMMIT_METHODS = '''    async def put_rows(self, changes, staged=None):
        """One half of a commit: decisions, facts and rows."""
        staged = staged or self._tables.check(changes)
        self._tables.apply(changes, staged, self._clock.now_ms())

    async def put_head(self, changes, checked=True):
        """The other half: the offset and what goes with it."""
        if not checked:
            self._tables.check(changes)
        partition = self._tables.partitions[changes.partition]
        partition.head = replace(
            partition.head,
            next_offset=changes.new_offset,
            log_time_ms=changes.log_time_ms,
            rules_version=changes.rules_version,
            next_seq=changes.next_seq,
            last_hash=changes.last_hash,
        )

    async def put(self, changes, staged):
        """Both halves, whatever has become of the fence."""
        await self.put_rows(changes, staged)
        await self.put_head(changes)
        self._wrote("commit", changes)

'''

MUTANTS = (
    Mutant(
        "no fencing",
        "no write under an old term",
        (
            Patch(
                _TABLES,
                "if partition is None or partition.head.term != changes.term:",
                "if partition is None:",
            ),
        ),
        complaint="a batch was written under",
        faults=("late_writes",),
    ),
    Mutant(
        "no fence at take-over",
        "terms only grow",
        (
            Patch(
                _LEDGER,
                "        if stored.head.term > term or "
                "(stored.head.term == term and stored.head.owner != owner):\n"
                "            raise Fenced(\n"
                '                f"partition {partition} is owned by',
                "        if False:\n" + _RAISE_FENCED,
            ),
        ),
        rare=True,
        complaint="the term went back",
        faults=("late_take_over",),
    ),
    Mutant(
        "fence read without lock",
        "the fence and what it guards are one step",
        (
            Patch(
                _CLIENT,
                _COMMIT,
                """        checked = []

        async def look():
            checked.append(self._ledger._tables.check(changes))

        await self._write(look)
        await self._write(lambda: self._ledger.put(changes, checked[-1]))
""",
            ),
            Patch(_LEDGER, _RELAYED, _SPLIT_COMMIT_METHODS + _RELAYED),
        ),
        complaint="a batch was written under|went back from|not one transaction",
        faults=("late_writes", "slow_commits"),
    ),
    Mutant(
        "offset before effects",
        "the offset moves if and only if its decisions are in the same transaction",
        (
            Patch(
                _CLIENT,
                _COMMIT,
                """        checked = []

        async def move():
            checked.append(self._ledger._tables.check(changes))
            await self._ledger.put_head(changes)

        await self._write(move)
        await self._write(lambda: self._ledger.put_rows(changes, checked[-1]))
""",
            ),
            Patch(_LEDGER, _RELAYED, _SPLIT_COMMIT_METHODS + _RELAYED),
        ),
        complaint="not one transaction",
    ),
    Mutant(
        "effects before offset",
        "the offset moves if and only if its decisions are in the same transaction",
        (
            Patch(
                _CLIENT,
                _COMMIT,
                """        await self._write(lambda: self._ledger.put_rows(changes))
        await self._write(lambda: self._ledger.put_head(changes))
""",
            ),
            Patch(_LEDGER, _RELAYED, _SPLIT_COMMIT_METHODS + _RELAYED),
        ),
        complaint="not one transaction",
    ),
    Mutant(
        "acknowledgements are weak",
        "an acknowledged command is durable",
        (Patch("veltrix.lab.simulator.log", "    weak: bool = False\n", "    weak: bool = True\n"),),
        faults=("log_leader_change", "power_loss"),
        complaint="was acknowledged at|but the log ends at|is not the one that the ledger decided",
    ),
    Mutant(
        "key not kept with the seat",
        "same request twice, same answer, no second effect",
        (
            Patch(
                _TABLES,
                "            if decision.original is None and decision.command:\n"
                "                self.commands[decision.command] = decision\n",
                "            if decision.original is None and len(changes.decisions) > 1:\n"
                "                self.commands[decision.command] = decision\n",
            ),
        ),
        complaint="was decided at .* already|has a first decision already",
    ),
    Mutant(
        "take-over not repeatable",
        "who owns a partition may take it again after a lost answer",
        (
            Patch(
                _LEDGER,
                "        if stored.head.term > term or "
                "(stored.head.term == term and stored.head.owner != owner):\n"
                "            raise Fenced(\n"
                '                f"partition {partition} is owned by',
                "        if stored.head.term >= term:\n"
                "            raise Fenced(\n"
                '                f"partition {partition} is owned by',
            ),
        ),
        complaint="fenced by its own term",
        faults=("ledger_resets", "hand_over"),
    ),
    Mutant(
        "seat numbers given twice",
        "a seat belongs to one registration",
        (
            Patch(
                _LEDGER,
                "EventState(row.event, pools, row.next_ticket_number,",
                "EventState(row.event, pools, max(1, row.next_ticket_number - 1),",
            ),
        ),
        complaint="seat .* belongs to",
    ),
    Mutant(
        "stale read for a decision",
        "decisions read what the log made, all of it",
        (
            Patch(
                _CLIENT,
                "        return await self._read(lambda ledger: ledger.load(partition, needs))\n",
                "        self._seen_version = 0\n"
                "        return await self._read(lambda ledger: ledger.load(partition, needs))\n",
            ),
        ),
        rare=True,
        complaint="^audit:",
        faults=("stale_replica",),
    ),
)
