"""The frozen rule sets of versions 1 to 10, with which the decider replays old logs.

Each version maps a command type to the step that decides it, and takes over the unchanged steps of the
version before.
"""

from __future__ import annotations

from typing import Final

from msgspec import UNSET

from veltrix.domain.facts import Fact
from veltrix.domain.rules.legacy import limits, seating
from veltrix.domain.rules.legacy.steps import (
    door,
    events,
    invoices,
    since_4,
    until_3,
    version_6,
    version_7,
    version_8,
    version_9,
    version_10,
)
from veltrix.domain.rules.rule_set import RuleSet, Steps
from veltrix.domain.state import EventState


def _rule_set(version: int, event_steps: Steps, other_steps: Steps) -> RuleSet:
    def promotions(event: EventState, now_ms: int, most: int, *, offering: bool) -> list[Fact]:
        return seating.promotions(event, now_ms, most, version, offering=offering)

    def complete_fact(event: EventState, fact: Fact, now_ms: int) -> None:
        after = fact.registration
        if after is None:
            return
        if after.invoices is not UNSET or after.invoice_wish is not UNSET:
            invoices.correct_invoice(event, fact, now_ms, version)

    # A promoted order's add-ons join the waitlist, which may need another round of promotions.
    has_addons = version >= seating.TICKETING
    return RuleSet(
        event_steps | other_steps, promotions, complete_fact, limits, promotes_in_rounds=has_addons
    )


LEGACY_RULES: Final = {
    1: _rule_set(1, events.STEPS, until_3.STEPS),
    2: _rule_set(2, events.STEPS_2, until_3.STEPS),
    3: _rule_set(3, events.STEPS_2, until_3.STEPS_3),
    4: _rule_set(4, events.STEPS_2, since_4.STEPS_4),
    5: _rule_set(5, events.STEPS_2, door.STEPS_5),
    6: _rule_set(6, events.STEPS_2, version_6.STEPS_6),
    7: _rule_set(7, events.STEPS_2, version_7.STEPS_7),
    8: _rule_set(8, events.STEPS_2, version_8.STEPS_8),
    9: _rule_set(9, events.STEPS_2, version_9.STEPS_9),
    10: _rule_set(10, events.STEPS_2, version_10.STEPS_10),
}
