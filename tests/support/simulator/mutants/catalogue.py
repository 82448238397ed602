"""Indexes by name all mutants: deliberate bugs that the simulator must detect."""

from tests.support.simulator.mutants import (
    courses,
    disasters,
    draws,
    ledger,
    notification,
    payments,
    processing,
    registration,
    rules,
    seats,
    slots,
)
from tests.support.simulator.mutants.planting import Mutant

MUTANTS: dict[str, Mutant] = {
    mutant.name: mutant
    for module in (
        disasters,
        ledger,
        processing,
        rules,
        registration,
        notification,
        payments,
        courses,
        draws,
        slots,
        seats,
    )
    for mutant in module.MUTANTS
}
