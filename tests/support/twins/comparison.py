"""Compares the outputs of two installations, apart from ids and timestamps.

Times count in steps of ten minutes, and the order of logs is ignored.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from difflib import SequenceMatcher
from itertools import zip_longest
from typing import Any

from tests.support.released.behaviour.transcript import Transcript
from tests.support.released.stored import Difference, ExpectedChange
from tests.support.twins.outputs import Output

MISSING = "(missing)"
_MASKS = {
    re.compile(r"\b(\d\d?:\d)\d\b"): r"\g<1>0",  # as in timestamps, 12:34 becomes 12:30
    re.compile(r"(\d{8}T\d{3})\d{3}Z"): r"\g<1>000Z",  # the same in calendar files
    re.compile(r"\d minutes? ago"): "0 minutes ago",
    re.compile(r"(\?code=|name=code value=)[a-z0-9]{16}\b"): r"\1…",  # proves that a link came by mail
    re.compile(r"(\bc\d+\.key=)[0-9a-f]{10}"): r"\1…",  # the hash of an access code's id
    # The numbers of facts are ids too: two workers may append their commands in either order.
    re.compile(r"^\d(-\d+(-\d+)?|\.\d+\.\d+)$"): "FACT",
    re.compile(r"^SEQUENCE:[1-9]\d*$"): "SEQUENCE:FACT",
}
_FORM_TOKEN = re.compile(rb' value="[0-9a-f]{32}"')
_SORTED_BY_TIME = re.compile(
    r".*: GET (/v1/(audit-log|changes|facts|notices|registrations/\w+/history|(orders/[^/]+/)?journal)"
    r"|/console/(changes|webhooks)|/(v1|console)/events/\w+/payments"
    r"|/console/events/\w+/people/reg_\w+ .* body\.History)\b"
)
"""These lists merge concurrent work, such as refunds of two payments, so their order does not count."""


class _Masks(Transcript):
    """Also masks the ids and timestamps in pages, mails and calendar files."""

    def __init__(self, own_mask: Callable[[str], str]) -> None:
        super().__init__()
        self._own_mask = own_mask
        self._texts: dict[str, str] = {}

    def content(self, output: Output) -> Any:
        return self.masked(output.content(self._own_mask))

    def masked(self, value: Any) -> Any:
        if isinstance(value, dict) and value.get("kind") == "day_refund" and "counts" in value:
            # The day's cancellation job runs concurrently, and either job may reach an order first.
            value = value | {"done": "COUNT", "counts": "COUNTS"}
        if not isinstance(value, str):
            return super().masked(value)
        if value not in self._texts:
            text = super().masked(self._own_mask(value))
            for pattern, mask in _MASKS.items():
                text = pattern.sub(mask, text)
            self._texts[value] = text
        return self._texts[value]


def differences(
    first: Sequence[Output], second: Sequence[Output], mask: Callable[[str], str] = str
) -> Iterator[Difference]:
    """Yield what differs, or what only one has. A difference's `before` is the value of the first."""
    first_masks, second_masks = _Masks(mask), _Masks(mask)
    firsts, seconds = _by_label(first, first_masks), _by_label(second, second_masks)
    for label in firsts | seconds:
        one, other = firsts.get(label), seconds.get(label)
        if one is None or other is None:
            yield Difference(label, "", "", *(side.media_type if side else MISSING for side in (one, other)))
        elif one != other and _without_tokens(one) != _without_tokens(other):
            yield from _changes(label, "", first_masks.content(one), second_masks.content(other))


def unexplained(found: Iterable[Difference], rows: Sequence[ExpectedChange]) -> list[Difference]:
    return [difference for difference in found if not any(row.explains(difference) for row in rows)]


def unneeded(rows: Iterable[ExpectedChange], found: Sequence[Difference]) -> list[ExpectedChange]:
    return [row for row in rows if not any(map(row.explains, found))]


def _without_tokens(output: Output) -> Output:
    """Mask the tokens of forms early. Most pages differ in nothing else, and then need no parsing."""
    return output._replace(body=_FORM_TOKEN.sub(b' value="TOKEN"', output.body))


def _by_label(outputs: Iterable[Output], masks: Transcript) -> dict[str, Output]:
    labelled, repeats = dict[str, Output](), Counter[str]()
    for output in outputs:
        label = masks.masked(output.label)
        repeats[label] += 1
        labelled[f"{label} #{repeats[label]}"] = output
    return labelled


def _changes(label: str, field: str, first: Any, second: Any) -> Iterator[Difference]:
    """Unlike between releases, new fields and the order of lists count."""
    if first == second:
        return
    if isinstance(first, dict) and isinstance(second, dict):
        for name in first | second:
            inner = f"{field}.{name}".lstrip(".")
            yield from _changes(label, inner, first.get(name, MISSING), second.get(name, MISSING))
    elif isinstance(first, list) and isinstance(second, list):
        if _SORTED_BY_TIME.match(f"{label} {field}"):
            first, second = sorted(first, key=repr), sorted(second, key=repr)
        matcher = SequenceMatcher(None, list(map(repr, first)), list(map(repr, second)), autojunk=False)
        for _, start, end, other_start, other_end in matcher.get_opcodes():
            for pair in zip_longest(first[start:end], second[other_start:other_end], fillvalue=MISSING):
                yield from _changes(label, f"{field}[]", *pair)
    else:
        yield Difference(label, field, "", first, second)
