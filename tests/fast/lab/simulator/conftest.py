"""What the simulator's tests share: a process that is small to the garbage collector."""

import gc
from collections.abc import Iterator

import pytest


@pytest.fixture(scope="package", autouse=True)
def _little_to_look_through() -> Iterator[None]:
    """Each run collects garbage before it begins, which takes longer than the run where thousands of other
    tests have left their things: those are looked through once."""
    gc.collect()
    gc.freeze()
    yield
    gc.unfreeze()
