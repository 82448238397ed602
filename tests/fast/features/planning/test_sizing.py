"""The default number of HTTP processes."""

import pytest

from veltrix.features.planning.sizing import default_http_processes

GB = 10**9


@pytest.mark.parametrize(
    ("cores", "memory_gb", "processes"),
    [(1, 1, 0), (1, 64, 0), (2, 0.5, 1), (2, 1, 1), (8, 1, 1), (2, 2, 2), (4, 8, 2), (8, 16, 6), (64, 64, 8)],
)
def test_default_follows_cores_and_memory(cores, memory_gb, processes):
    assert default_http_processes(cores, int(memory_gb * GB)) == processes
