"""Deliberate bugs (mutants) in the processing service. The simulator must detect each one.

The processor commits decisions to the ledger (the database), the relay publishes the resulting facts, and the
ticker appends commands when deadlines pass. If a commit times out, its outcome is unknown: the processor must
then take over its log partition again, which reloads the state from the ledger.

`Patch(module, old, new)` replaces source text. The simulator tries up to `seeds` runs with the injected
`faults`, and must report an error that matches `complaint`. A `rare` bug needs more runs than the test suite
can afford. An `equivalent` mutant is harmless for the stated reason, and must pass.
"""

from tests.support.simulator.mutants.planting import HARMLESS_FAULTS, Mutant, Patch

_PROCESSOR = "veltrix.services.processing.processor"
_RELAY = "veltrix.services.processing.relay"
_BATCH = "veltrix.services.processing.batch"
_TICKER = "veltrix.services.processing.ticker"
_COMMIT_SOURCE = "        await self.ledger.commit(outcome.changes)\n"
_NEW_STATE_SOURCE = """        self.state = PartitionState(
            self.partition,
            identity.generation,
            head.next_offset,
            head.log_time_ms,
            head.rules_version,
            head.next_seq,
        )
"""

MUTANTS = (
    Mutant(
        # The cached events survive the reload, although the ledger may lack their last changes.
        name="state kept after an unknown commit",
        breaks="never assume: what was not acknowledged is read back",
        patches=(
            Patch(
                _PROCESSOR,
                _NEW_STATE_SOURCE,
                "        stale = self.state\n" + _NEW_STATE_SOURCE + "        if stale is not None:\n"
                "            self.state.events = stale.events\n",
            ),
        ),
        faults=("ledger_resets",),
        complaint="^audit:",
    ),
    Mutant(
        name="reply taken for truth: sent before the commit",
        breaks="nothing of an uncommitted batch leaves the process",
        patches=(
            Patch(
                _PROCESSOR,
                _COMMIT_SOURCE,
                "        for reply_to, replies in outcome.replies.items():\n"
                "            self.replies.send(reply_to, replies)\n" + _COMMIT_SOURCE,
            ),
        ),
        complaint="was answered, decided is",
    ),
    Mutant(
        name="facts published before the commit",
        breaks="nothing of an uncommitted batch leaves the process",
        patches=(
            Patch(
                _PROCESSOR,
                _COMMIT_SOURCE,
                "        await self.relay.feed.publish(\n"
                "            self.partition, outcome.changes.facts, outcome.changes.new_offset)\n"
                + _COMMIT_SOURCE,
            ),
        ),
        complaint="was published, .* are committed",
    ),
    Mutant(
        # Harmless: if the first commit succeeded, the ledger rejects the second, and the processor reloads.
        name="retry of an ambiguous transaction",
        breaks="a commit whose outcome is unknown is not simply tried again",
        patches=(
            Patch(
                _PROCESSOR,
                "            self._unknown_commit_offset = offset\n            await self._take_over()\n",
                "            self._unknown_commit_offset = offset\n"
                "            await self._commit(entries, {})\n",
            ),
        ),
        equivalent="where the first one was done, the offset has moved and its decisions stand: another is "
        "refused by the compare-and-swap or by a constraint, and the owner begins anew",
        seeds=5,
        faults=("ledger_resets",),
    ),
    Mutant(
        name="a commit with unknown outcome taken for done",
        breaks="never assume: what was not acknowledged is read back",
        patches=(
            Patch(
                _PROCESSOR,
                "            self._unknown_commit_offset = offset\n            await self._take_over()\n",
                "            self._unknown_commit_offset = offset\n"
                "            forget_touched(self._state(), limits.EVENTS_CACHED)\n",
            ),
        ),
        rare=True,
        faults=("ledger_resets",),
        complaint="not converged.*(undecided|unpublished)",
    ),
    Mutant(
        # The processor trusts a commit that it can read, although a database failover can still lose it.
        name="read-back of an unreplicated commit",
        breaks="never assume, and never just read: a failover may take back what can be read",
        patches=(
            Patch(
                _PROCESSOR,
                _COMMIT_SOURCE,
                "        try:\n"
                "            await self.ledger.commit(outcome.changes)\n"
                "        except OutcomeUnknown:\n"
                "            head = await self.ledger.head(self.partition)\n"
                "            if head is None or head.next_offset != outcome.changes.new_offset:\n"
                "                raise\n",
            ),
        ),
        rare=True,
        complaint="and a failover lost it",
        faults=("ledger_loses_tail",),
    ),
    Mutant(
        name="facts without an acknowledged commit are published",
        breaks="nothing of an uncommitted batch leaves the process",
        patches=(Patch(_RELAY, "min(page, unpublished_count))", "page)"),),
        rare=True,
        complaint="was published, and a failover lost it",
        faults=("ledger_loses_tail",),
    ),
    Mutant(
        name="wake-up lost",
        breaks="what is committed is published",
        patches=(
            Patch(
                _RELAY,
                "        self._appended_ms.extend(appended_ms[: limits.RELAY_BUFFER_MAX - "
                "len(self._appended_ms)])\n        self._wake.set()\n",
                "        self._appended_ms.extend(appended_ms[: limits.RELAY_BUFFER_MAX - "
                "len(self._appended_ms)])\n        if len(facts) > 1:\n            self._wake.set()\n",
            ),
        ),
        complaint="not converged.*unpublished",
    ),
    Mutant(
        name="relay marks what it has not published",
        breaks="the relay's position moves only past what was acknowledged",
        patches=(
            Patch(
                _RELAY,
                "            await self.feed.publish(self.partition, facts, next_offset)\n",
                "            if facts:\n"
                "                self._published_seq = facts[-1].seq\n"
                "            await self.feed.publish(self.partition, facts, next_offset)\n",
            ),
        ),
        rare=True,
        complaint="marked as published",
        faults=("topics_down",),
    ),
    Mutant(
        name="duplicates looked for in the batch alone",
        breaks="same request twice, same answer, no second effect",
        patches=(
            Patch(
                _BATCH,
                "            collect_needs(entry.decoded, needs)\n    first = ",
                "            collect_needs(entry.decoded, needs)\n    needs.commands.clear()\n    first = ",
            ),
        ),
        complaint="was decided at .* already|has a first decision already",
    ),
    Mutant(
        name="new rules without a logged change",
        breaks="another rules version starts at a logged command",
        patches=(
            Patch(
                _PROCESSOR,
                "            head.rules_version,\n            head.next_seq,\n",
                "            limits.BASE_RULES + self.grant.term.revision % 2,\n            head.next_seq,\n",
            ),
        ),
        complaint="decided by rules .* are in force",
        faults=("hand_over",),
    ),
    Mutant(
        name="continuation of promotions forgotten",
        breaks="nobody waits for seats that are free",
        patches=(
            Patch(
                _PROCESSOR,
                "        for continuation in outcome.continuations:\n"
                "            await self._append_continuation(continuation)\n",
                "",
            ),
        ),
        rare=True,
        complaint="no continuation follows",
        faults=HARMLESS_FAULTS,
    ),
    Mutant(
        name="a correction's key is taken for abandoned",
        breaks="what was not erased can be decrypted",
        patches=(
            Patch("veltrix.services.processing.key_ownership", "        if key_id not in in_use\n", ""),
            # The race that refuses a correction is rare, so each one loses it.
            Patch(
                "veltrix.features.invoices.reconciler",
                '{versions}",\n            bill.registration.version',
                '{versions}", bill.registration.version + 1',
            ),
        ),
        features=("invoices", "rebookings"),
        complaint="cannot decrypt",
    ),
    Mutant(
        name="ticker runs on every process",
        breaks="one ticks at a time",
        patches=(
            Patch(
                _TICKER,
                "                grant = await self._acquire()\n",
                "                from veltrix.ports.coordinator import Grant\n"
                "                from veltrix.ports.ledger import Term\n"
                '                grant = Grant("ticker", Term(0, 0), "me")\n',
            ),
        ),
        equivalent="ticking decides nothing: a command that comes twice is a duplicate, or finds no hold; "
        "the grant saves work, it guards nothing",
        seeds=5,
    ),
)
