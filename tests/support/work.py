"""Limits on the work that code does. Unlike limits on time, they give the same verdict on any machine."""

import gc
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from time import thread_time

import pytest

_GROWTH = 50
_TOLERANCE = 8
_ATTEMPTS = 5
_MEASURABLE_S = 0.03
"""Three ticks of the coarsest CPU clocks."""


@contextmanager
def lines_at_most(limit: int) -> Iterator[None]:
    """Fail as soon as the block has executed more than `limit` lines of Python, libraries included."""
    left = limit

    def count(frame, event, argument):
        nonlocal left
        left -= event == "line"
        if left < 0:
            pytest.fail(f"more than {limit:,} lines were executed")
        return count

    previous = sys.gettrace()
    sys.settrace(count)
    try:
        yield
    finally:
        sys.settrace(previous)


def assert_linear(work: Callable[[int], object], size: int) -> None:
    """Fail if `work(size)` costs far more than the same amount of input in small pieces.

    This is for work inside C, such as a regular expression's, which no count of lines shows. It compares the
    thread's CPU times, so the machine's speed cancels out: the ratio is 1 for linear work and `_GROWTH` for
    quadratic work. One attempt within the tolerance is enough, because a disturbance only adds time.
    """
    for _ in range(_ATTEMPTS):
        whole_s = _cpu_s(work, [size])
        if whole_s < _MEASURABLE_S:
            return
        pieces_s = _cpu_s(work, [size // _GROWTH] * _GROWTH)
        if whole_s < _TOLERANCE * pieces_s:
            return
    pytest.fail(f"size {size:,} took {whole_s:.3f} s at once, but {pieces_s:.3f} s in {_GROWTH} pieces")


def _cpu_s(work: Callable[[int], object], sizes: list[int]) -> float:
    gc.disable()  # a collection costs as much as all objects of the process
    try:
        began_s = thread_time()
        for size in sizes:
            work(size)
        return thread_time() - began_s
    finally:
        gc.enable()
