"""Records a scenario's responses, so that the behaviour of two releases can be compared.

Values that differ between correct runs, such as random ids and exact times, are masked.
"""

from __future__ import annotations

import re
from collections import Counter
from dataclasses import dataclass, field
from typing import Any

STEP_S = 600
"""Write requests are aligned to this interval of virtual time, and timestamps are rounded down to it."""

_NUMBERED = re.compile(r"(?<![a-z])(evt|reg)_[0-9a-f]{8,}")
_MASKS = {
    re.compile(r"(data:image/png;base64,)[\w+/=]+"): r"\1…",  # compression may differ
    re.compile(r"(\d{4}-\d\d-\d\d[T ]\d\d:\d)\d(:\d\d(\.\d+)?)?"): r"\g<1>0",  # 12:34:56 becomes 12:30
    re.compile(r"\b(whsec|vk)_[\w+/=-]+"): r"\1_…",  # webhook secrets and API keys
    re.compile(r"\b[A-Z0-9]{5,6}-[A-Z0-9]{5,7}\b"): "REFERENCE",
    re.compile(r"[A-Za-z0-9]{24,}|(?<![A-Za-z0-9])[0-9a-f]{12,}"): "…",  # tokens and hashes
    re.compile(r"(pay_…-\d+-)[0-9a-f]{11}"): r"\1TIME",  # the id of a refund ends with its time in ms
    re.compile(r"\b[A-Z0-9]{4}(-[A-Z0-9]{4}){2}\b"): "CODE",
}
_MASKED_FIELDS = frozenset({"arrival", "idempotency_key", "instance", "offset", "request_id", "traceparent"})
"""Random values and positions in the log, of which only the type counts."""
_FACT_ID = re.compile(r"\d+-\d+")


@dataclass
class Transcript:
    """Observations by their labels, such as `POST /v1/events/evt_1/open #2` for the second such request.

    Events and registrations are numbered in order of appearance. Other ids and secrets are masked.
    """

    entries: dict[str, Any] = field(default_factory=dict)
    _numbers: dict[str, dict[str, int]] = field(default_factory=dict)
    _repeats: Counter[str] = field(default_factory=Counter)

    def add(self, label: str, observation: dict[str, Any]) -> None:
        label = self.masked(label)
        self._repeats[label] += 1
        self.entries[f"{label} #{self._repeats[label]}"] = self.masked(observation)

    def masked(self, value: Any) -> Any:
        match value:
            case dict():
                return {self.masked(name): self._field(name, inner) for name, inner in value.items()}
            case list():
                return [self.masked(item) for item in value]
            case str() if len(value) > 10:  # all values that need masking are longer than this
                value = _NUMBERED.sub(self._numbered, value)
                for pattern, mask in _MASKS.items():
                    value = pattern.sub(mask, value)
        return value

    def _field(self, name: str, value: Any) -> Any:
        if name == "file" and isinstance(value, dict) and "size" in value:
            value = value | {"size": bool(value["size"])}  # it depends on how well the ids compress
        is_masked = name in _MASKED_FIELDS or (name == "id" and _FACT_ID.fullmatch(str(value)))
        return type(value).__name__ if is_masked else self.masked(value)

    def _numbered(self, match: re.Match[str]) -> str:
        numbers = self._numbers.setdefault(match[1], {})
        return f"{match[1]}_{numbers.setdefault(match[0], len(numbers) + 1)}"
