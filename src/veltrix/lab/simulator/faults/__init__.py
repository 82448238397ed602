"""The simulator's faults: a class for each kind, and the nemesis that schedules and injects them."""

from veltrix.lab.simulator.faults.nemesis import FAULTS, Fault, FaultContext, Nemesis, Strike
from veltrix.lab.simulator.faults.scene import UnreliableMailbox
from veltrix.ports.simulated import MARKS, SITES

__all__ = ["FAULTS", "REACHABLE", "Fault", "FaultContext", "Nemesis", "Strike", "UnreliableMailbox"]

REACHABLE = (*FAULTS, *(f"site {site}" for site in SITES), *(f"mark {mark}" for mark in MARKS))
"""The names of all faults, `buggify` sites and marks that a sweep over many seeds must reach."""
