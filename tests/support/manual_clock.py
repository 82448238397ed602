"""A clock for a single component, whose time may differ from that of the other components in a test."""

from dataclasses import dataclass


@dataclass(slots=True)
class ManualClock:
    """Advances only when a test changes `ms`. `wrong_ms` shifts the time of day, not the monotonic time."""

    ms: int = 1_800_000_000_000
    wrong_ms: int = 0

    def now_ms(self) -> int:
        return self.ms + self.wrong_ms

    def monotonic_s(self) -> float:
        return self.ms / 1000
