"""Tests of `LoopHealth`, which detects a starved or hung event loop from the delay of a periodic tick.

A slow process hands its partitions over to other processes, and counts as healthy again only after a
probation period. A pattern is a list of (wall seconds, CPU seconds) between consecutive ticks.
"""

import pytest

from veltrix.adapters.etcd.loop_health import HEALTH_TICK_S, LoopHealth

IDLE = [(HEALTH_TICK_S, 0.0)]
THROTTLED = [(0.28, 0.01), (0.02, 0.02)]


class SimulatedProcess:
    """A `LoopHealth` with simulated wall and CPU clocks."""

    def __init__(self):
        self.wall_s = self.cpu_s = 0.0
        self.health = LoopHealth(lambda: self.wall_s, lambda: self.cpu_s)
        self.health.tick()

    def seconds_until(self, pattern, *, is_slow, at_most_s=100.0):
        """Repeat the pattern until `health.is_slow()` equals `is_slow`.

        Return the seconds taken, or None on timeout.
        """
        start_s = self.wall_s
        while self.wall_s - start_s < at_most_s:
            for wall_s, cpu_s in pattern:
                self.wall_s += wall_s
                self.cpu_s += cpu_s
                self.health.tick()
                if self.health.is_slow() == is_slow:
                    return self.wall_s - start_s
        return None


@pytest.mark.parametrize(
    "pattern",
    [IDLE, [(1.5, 1.45)], [(0.5, 0.2)], [(1.0, 0.0), *IDLE * 250]],
    ids=["waiting for the database", "rush", "rush on shared cores", "occasional pause"],
)
def test_waiting_or_working_process_is_healthy(pattern):
    """Neither load nor one short pause starts a hand-over."""
    assert SimulatedProcess().seconds_until(pattern, is_slow=True) is None


@pytest.mark.parametrize("pattern", [THROTTLED, [(0.1, 0.01)], [(0.92, 0.0), *IDLE * 4]])
def test_process_that_runs_a_tenth_of_the_time_is_slow_within_three_seconds(pattern):
    """The length of the pauses does not matter."""
    assert SimulatedProcess().seconds_until(pattern, is_slow=True) < 3


def test_endless_loop_is_hung_although_it_uses_the_cpu():
    """No tick is needed to notice a hang."""
    process = SimulatedProcess()
    process.wall_s = process.cpu_s = 3.0
    assert process.health.is_slow()


def test_relapse_doubles_the_probation_and_lasting_health_resets_it():
    """A process that is slow only under load gets its partitions back less and less often."""
    process = SimulatedProcess()
    probations_s = []
    for healthy_s in (0, 0, 0, 60):
        process.seconds_until(IDLE, is_slow=True, at_most_s=healthy_s)
        process.seconds_until(THROTTLED, is_slow=True)
        probations_s.append(round(process.seconds_until(IDLE, is_slow=False)))
    assert probations_s == [10, 20, 40, 10]
