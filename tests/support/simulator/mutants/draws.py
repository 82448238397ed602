"""Deliberate bugs (mutants) in draws, which the simulator must detect.

A draw is a verifiable ticket lottery, ordered by a fixed round of a public randomness beacon. The arguments
of `_mutant` are the bug's name, the invariant it breaks, a pattern for the expected error, and `Patch(module,
old text, new text)` items.
"""

from tests.support.simulator.mutants.planting import Mutant, Patch

_ENTRIES = "veltrix.domain.draws.entries"
_PROTOCOL = "veltrix.domain.draws.protocol"
_ONCE = "each entry of a draw is decided once"
_WINNERS = "the winners of a draw are those that its published files give"
_ORDER = "the order of a draw follows from its proof"


def _mutant(name: str, breaks: str, complaint: str, *patches: Patch) -> Mutant:
    return Mutant(name, breaks, patches, features=("draws",), complaint=complaint)


MUTANTS = (
    _mutant(
        "an entry drawn twice",
        _ONCE,
        "drawn twice",
        # The entry in second place stays undecided after its first result, so it is drawn again. Its id is
        # put into the set `mailboxes` as a marker, so that this happens only once.
        Patch(
            _ENTRIES,
            "        if not is_undecided:\n",
            "        if not is_undecided and (entry.place != 2 or registration_id in self.mailboxes):\n",
        ),
        Patch(
            _ENTRIES,
            "        elif registration_id not in self.undecided:\n",
            "        elif not is_undecided:\n"
            "            self.mailboxes.add(registration_id)\n"
            "        elif registration_id not in self.undecided:\n",
        ),
    ),
    _mutant(
        "the last entry left out",
        _ONCE,
        "the draw left out",
        Patch(_ENTRIES, "enumerate(arrivals, 1)", "enumerate(arrivals[:-1], 1)"),
    ),
    _mutant(
        "an order that depends on the time of entry",
        _ORDER,
        "the protocol gives it",
        Patch(
            _PROTOCOL,
            "sha256(prefix + bytes.fromhex(entry)).digest()",
            "sha256(prefix + bytes.fromhex(entry)).digest()[0]",  # ties go to the older registration id
        ),
    ),
    _mutant(
        "another round than the fixed one",
        _ORDER,
        "the signature is not that of round",
        Patch(
            "veltrix.features.events.draw_worker",
            "self._beacon.signature(draw.awaited_round)",
            "self._beacon.signature(draw.awaited_round - 1)",
        ),
    ),
    _mutant(
        "an entry that the organizer changes after closing",
        _WINNERS,
        "changed between closing and its result",
        Patch(
            "veltrix.domain.rules.draws.guard",
            '"entries have closed" if is_changed else None',
            '"entries have closed" if is_changed and fact.reason == ADDRESS_CORRECTED else None',
        ),
    ),
    _mutant(
        "a draw that keeps its last seat back",
        _WINNERS,
        "but the files give won",
        Patch(_ENTRIES, "count <= seats[pool]", "count < seats[pool]"),
    ),
    _mutant(
        "removed entries that the list does not count",
        _ONCE,
        "the list does not count",
        Patch("veltrix.domain.events.counters", "self.removals[removal] + 1", "0"),
    ),
    _mutant(
        "two entries of one mailbox",
        "a mailbox has one entry in a draw",
        "entries on the list",
        Patch(
            "veltrix.domain.rules.draws.verification",
            "Entry(body.mailbox, context.arrival,",
            "Entry(body.person, context.arrival,",
        ),
    ),
)
