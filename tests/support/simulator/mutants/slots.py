"""Deliberate bugs in booking and swapping time slots.

Tests plant each bug (a mutant) to prove that the simulator detects it. `breaks` is the violated invariant,
and `complaint` a pattern for the simulator's error. `Patch(module, old, new)` replaces source text.
"""

from tests.support.simulator.mutants.planting import Mutant, Patch

_CHANGING = "veltrix.domain.rules.changing"


def _mutant(name: str, breaks: str, complaint: str, patch: Patch) -> Mutant:
    return Mutant(name, breaks, (patch,), features=("slots",), complaint=complaint)


MUTANTS = (
    _mutant(
        name="a private group shrinks below its minimum",
        breaks="a private slot has one whole group",
        complaint="no single whole group",
        patch=Patch("veltrix.domain.slots.private", "= 0 < staying <", "= 1 < staying <"),
    ),
    _mutant(
        name="a slot with one place too many",
        breaks="no slot is oversold",
        complaint="; taken",  # from the capacity check's "gets …; taken … of …"
        patch=Patch("veltrix.domain.slots.timetable", "else self.row.capacity", "else self.row.capacity + 1"),
    ),
    _mutant(
        name="only equal slots overlap",
        breaks="the slots of a ticket never overlap",
        complaint="of one ticket overlap",
        patch=Patch(
            "veltrix.domain.slots.timetable",
            "self.planned_start_ms < other.planned_end_ms and",
            "self.planned_start_ms == other.planned_start_ms and",
        ),
    ),
    _mutant(
        name="a second slot replaces the first",
        breaks="adding a slot keeps the others",
        complaint="a slot was lost",
        # A new add-on may reuse the ticket number of a cancelled one. Without the check of `active`, it
        # overwrites an add-on that is still booked, and thus that add-on's slot.
        patch=Patch("veltrix.domain.rules.addons", "(item.active or item.fee_minor)", "item.fee_minor"),
    ),
    _mutant(
        # Several tickets change their slot together. If a later ticket is refused, the patched code still
        # records the moves of the earlier ones.
        name="half a family swaps",
        breaks="a refused swap changes nothing",
        complaint="a refused swap moved a seat",
        patch=Patch(
            _CHANGING,
            "            return moved\n        after.items =",
            "            facts = [context.fact(FactKind.REGISTRATION_MOVED, after)]"
            " * (number != body.ticket_number)\n"
            "            return StepResult(facts, moved.refusal, moved.detail)\n"
            "        after.items =",
        ),
    ),
)
