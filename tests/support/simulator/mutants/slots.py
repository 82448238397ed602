"""Deliberate bugs in booking and swapping time slots.

Each has a name, the invariant it breaks, the simulator's expected error, and source patches.
"""

from tests.support.simulator.mutants.planting import Mutant, Patch

_CHANGING = "veltrix.domain.rules.changing"


def _mutant(name: str, breaks: str, complaint: str, *patches: Patch) -> Mutant:
    return Mutant(name, breaks, patches, features=("slots",), complaint=complaint)


MUTANTS = (
    _mutant(
        "a slot with one place too many",
        "no slot is oversold",
        "; taken",
        Patch("veltrix.domain.slots.timetable", "else self.row.capacity", "else self.row.capacity + 1"),
    ),
    _mutant(
        "only equal slots overlap",
        "the slots of a ticket never overlap",
        "of one ticket overlap",
        Patch(
            "veltrix.domain.slots.timetable",
            "self.starts_ms < other.ends_ms and",
            "self.starts_ms == other.starts_ms and",
        ),
    ),
    _mutant(
        "a second slot replaces the first",
        "adding a slot keeps the others",
        "a slot was lost",
        Patch("veltrix.domain.rules.addons", "(item.active or item.fee_minor)", "item.fee_minor"),
    ),
    _mutant(
        "half a family swaps",
        "a refused swap changes nothing",
        "a refused swap moved a seat",
        Patch(
            _CHANGING,
            "            return moved\n        after.seats =",
            "            facts = [context.fact(FactKind.REGISTRATION_MOVED, after)] * (number != body.s"
            "eat)\n"
            "            return StepResult(facts, moved.refusal, moved.detail)\n"
            "        after.seats =",
        ),
    ),
)
