"""Chooses the number of HTTP processes for a machine."""

from typing import Final

from veltrix.domain import limits

_RESERVED_CORES: Final = 2  # for the deciding process and the process for notices
# Memory at the peak of a rush of 10,000 browsers, and the share of a machine's memory that it may take.
_BASE_BYTES: Final = 430 * 2**20
_HTTP_PROCESS_BYTES: Final = 165 * 2**20
_MEMORY_SHARE: Final = 2 / 3


def default_http_processes(cores: int, memory_bytes: int) -> int:
    """Return as many HTTP processes as a rush keeps busy and the memory holds. One core gets none.

    HTTP is three quarters of a rush's work, so a single HTTP process would leave a second core mostly idle.
    """
    if cores == 1:
        return 0
    for_cores = min(max(2, cores - _RESERVED_CORES), limits.HTTP_PROCESSES_USEFUL)
    for_memory = int(memory_bytes * _MEMORY_SHARE - _BASE_BYTES) // _HTTP_PROCESS_BYTES
    return max(1, min(for_cores, for_memory))
