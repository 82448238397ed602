"""Deliberate bugs in assigning reserved seats ("spots" in messages).

Each has a name, the invariant it breaks, the simulator's expected error, and source patches.
"""

from tests.support.simulator.mutants.planting import Mutant, Patch

_OCCUPANCY = "veltrix.domain.seats.occupancy"
_NO_CONSTRAINT = Patch(
    "veltrix.adapters.memory.tables",
    'raise Rejected(f"spot {seat_key!r} of {event} has two tickets")',
    "pass",
)


def _mutant(name: str, breaks: str, complaint: str, *patches: Patch) -> Mutant:
    return Mutant(name, breaks, patches, features=("spots",), complaint=complaint)


MUTANTS = (
    _mutant(
        "a taken wish is granted",
        "no spot has two tickets",
        "has two tickets",
        Patch(_OCCUPANCY, "} - self.taken", "}"),
        _NO_CONSTRAINT,
    ),
    _mutant(
        "a new owner forgets the taken spots",
        "no spot has two tickets",
        "has two tickets",
        Patch("veltrix.adapters.memory.ledger", "self._tables.seats.get(event_id, ())", "()"),
        _NO_CONSTRAINT,
    ),
    _mutant(
        "a sold spot is blocked",
        "seated tickets occupy spots of their pool",
        "has no spot of its pool",
        Patch("veltrix.domain.seats.validation", "if key in seats and", "if False and"),
    ),
    _mutant(
        "every change reseats the party",
        "spots change only on request",
        "unasked",
        Patch(
            "veltrix.domain.rules.seats.assigning",
            "elif previous and previous.seat",
            "elif False and previous.seat",
        ),
    ),
    _mutant(
        "wishes are ignored",
        "free wishes are granted",
        "did not get its free wishes",
        Patch(_OCCUPANCY, "if len(available.difference(chosen.values())) == len(requested):", "if False:"),
    ),
    _mutant(
        "a party is seated one by one",
        "a party sits together if it can",
        "sits apart without need",
        Patch(_OCCUPANCY, "max_size = len(unseated)", "max_size = 1"),
    ),
)
