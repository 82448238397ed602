"""Derives all random numbers of a simulation from one seed.

Each purpose has its own stream, so that adding a fault does not change the other random choices.
"""

from __future__ import annotations

from collections.abc import Sequence
from hashlib import blake2b
from math import log
from random import Random
from typing import Final, TypeVar

T = TypeVar("T")

_MULTIPLIER: Final = 6_364_136_223_846_793_005
_INCREMENT: Final = 1_442_695_040_888_963_407
"""Knuth's 64-bit linear congruential generator (MMIX)."""


class LightRandom:
    """A random generator that is cheap to create: `Random` computes 624 numbers before it returns the
    first."""

    __slots__ = ("_state",)

    def __init__(self, name: str) -> None:
        self._state = int.from_bytes(blake2b(name.encode(), digest_size=8).digest(), "big")

    def random(self) -> float:
        """Return a number of at least 0 and below 1."""
        self._state = state = (self._state * _MULTIPLIER + _INCREMENT) & 0xFFFF_FFFF_FFFF_FFFF
        return (state >> 11) * 2**-53  # the top 53 bits, which is a float's precision

    def randrange(self, stop: int) -> int:
        """Return an integer of at least 0 and below `stop`."""
        return int(self.random() * stop)

    def choice(self, items: Sequence[T]) -> T:
        """Return one of the items."""
        return items[int(self.random() * len(items))]

    def uniform(self, low: float, high: float) -> float:
        """Return a number between the two limits."""
        return low + (high - low) * self.random()

    def expovariate(self, rate: float) -> float:
        """Return the time until the next event, with `rate` events per unit of time on average."""
        return -log(1.0 - self.random()) / rate


class RandomStreams:
    """Named streams of random numbers, all from one seed. The services use it as their port `Entropy`."""

    def __init__(self, seed: int, name: str = "") -> None:
        self.seed = seed
        self._name = name
        self._bytes = self.stream("bytes")

    def stream(self, name: str) -> Random:
        """Return the stream of that name, from its start."""
        return Random(f"{self.seed}/{self._name}/{name}")  # noqa: S311 - must be reproducible

    def dice(self, name: str) -> LightRandom:
        """Return a named stream as a `LightRandom`, for callers that draw only a few numbers."""
        return LightRandom(f"{self.seed}/{self._name}/{name}")

    def of(self, name: str) -> RandomStreams:
        """Return the streams of a component, independent of all others."""
        return RandomStreams(self.seed, f"{self._name}/{name}")

    def token(self, size: int) -> bytes:
        """Return `size` random bytes, as the port `Entropy` asks for."""
        return self._bytes.randbytes(size)
