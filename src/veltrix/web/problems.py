"""Problems (RFC 9457): error responses with a stable `type`."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import Any, Final, NamedTuple

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.domain.event import Event
from veltrix.formatting.formats import amount
from veltrix.web.headers import HeaderFault
from veltrix.web.problem_codes import STATUS, fault_words, problem_words

TYPE_PREFIX: Final = "urn:veltrix:problem:"
CONTENT_TYPE: Final = b"application/problem+json"
_BOUND: Final = re.compile(r"(str|array|object|int|float)(?: of length)? ([<>]=) ([0-9.]+)")
_SIZE_FAULTS: Final = {
    ("str", "<="): "too_long",
    ("str", ">="): "too_short",
    ("array", "<="): "too_many",
    ("array", ">="): "too_few",
    ("object", "<="): "too_many",
    ("object", ">="): "too_few",
    ("int", "<="): "too_large",
    ("int", ">="): "too_small",
    ("float", "<="): "too_large",
    ("float", ">="): "too_small",
}


class DecisionRef(msgspec.Struct, frozen=True):
    """The position of a decision in the log."""

    partition: int
    offset: int
    log_time: str
    rules_version: int


class Sum(NamedTuple):
    """An amount in the parameters of a text, which people read in their language."""

    minor: int
    currency: str


class FaultAt(NamedTuple):
    """What is wrong with one field. `field` is a JSON pointer, `header:…` or `query:…`; `code` names the text
    in `faults.toml`."""

    field: str
    code: str
    params: Mapping[str, Any] = {}


class Explained(msgspec.Struct, frozen=True):
    """What is wrong with one field, and how to fix it. `field` is a JSON pointer, `header:…` or `query:…`."""

    field: str
    fault: str
    remedy: str


class EarlierCheckIn(msgspec.Struct, frozen=True, omit_defaults=True):
    """When a ticket was used before, and by which device of a helper."""

    time: str
    device: str = ""


class OtherEvent(msgspec.Struct, frozen=True):
    """The event that a ticket or a payment is for. A date of a series has the local time when it begins."""

    id: str
    title: str
    starts_at: str | UnsetType = UNSET

    @classmethod
    def of(cls, event: Event, language: str) -> OtherEvent:
        """How an event is named in this language."""
        spec = event.spec
        return cls(event.id, spec.title.best(language), spec.starts_local if spec.is_date else UNSET)


class ProblemBody(msgspec.Struct, kw_only=True, omit_defaults=True):
    """The body of an error response."""

    type: str
    title: str
    status: int
    detail: str
    refusal: str | UnsetType = UNSET
    explanation: str | UnsetType = UNSET
    errors: list[Explained] | UnsetType = UNSET
    decision: DecisionRef | UnsetType = UNSET
    location: str | UnsetType = UNSET
    idempotency_key: str | UnsetType = UNSET
    checked_in: EarlierCheckIn | UnsetType = UNSET
    other_event: OtherEvent | UnsetType = UNSET
    trace_id: str | UnsetType = UNSET


class Problem(Exception):
    """An error that is answered to the client. Handlers raise it."""

    __slots__ = ("code", "errors", "headers", "members", "params", "status")

    def __init__(
        self,
        code: str,
        *,
        errors: Iterable[FaultAt] = (),
        params: Mapping[str, Any] | None = None,
        headers: Iterable[tuple[bytes, bytes]] = (),
        status: int | None = None,
        members: Mapping[str, Any] | None = None,
    ) -> None:
        super().__init__(code)
        self.code = code
        self.status = STATUS[code] if status is None else status
        self.errors = list(errors)
        self.params = params or {}
        self.headers = list(headers)
        self.members = dict(members or {})

    @property
    def may_pass(self) -> bool:
        """Whether the same request may work later, so that a job repeats it."""
        return self.status >= 500 or self.status == 429

    def retry_after(self, seconds: int) -> Problem:
        """Add a Retry-After header."""
        self.headers.append((b"retry-after", b"%d" % seconds))
        return self

    def body(self, language: str, trace_id: str) -> ProblemBody:
        """The response body in this language."""
        words = problem_words(self.code, language)
        made = ProblemBody(
            type=TYPE_PREFIX + self.code,
            title=words.title,
            status=self.status,
            detail=words.detail.format_map(self.params),
            **self.members,
        )
        if self.errors:
            made.errors = explain(self.errors, language)
        if self.status >= 500:
            made.trace_id = trace_id
        return made


def explain(faults: Iterable[FaultAt], language: str) -> list[Explained]:
    """Faults as texts in this language."""
    explained = []
    for fault in faults:
        words = fault_words(fault.code, language)
        params = {
            name: amount(*value, language) if isinstance(value, Sum) else value
            for name, value in fault.params.items()
        }
        explained.append(
            Explained(fault.field, words.fault.format_map(params), words.remedy.format_map(params))
        )
    return explained


def size_fault(field: str, expected: str) -> FaultAt:
    """A fault for a value out of bounds, from msgspec's message: "str of length <= 254", "int >= 1"."""
    found = _BOUND.fullmatch(expected)
    if found is None:
        return FaultAt(field, "out_of_range", {"expected": expected})
    kind, sign, bound = found.groups()
    if (kind, sign, bound) == ("str", ">=", "1"):
        return FaultAt(field, "blank")
    return FaultAt(field, _SIZE_FAULTS[kind, sign], {"most" if sign == "<=" else "least": bound})


def invalid_body(*faults: FaultAt) -> Problem:
    """A problem for an invalid request body."""
    return Problem("invalid_body", errors=faults)


def invalid_query(name: str, code: str, **params: Any) -> Problem:
    """A problem for an invalid query parameter."""
    return Problem("invalid_query", errors=[FaultAt(f"query:{name}", code, params)])


def invalid_header(fault: HeaderFault) -> Problem:
    """A problem for an invalid header."""
    return Problem("invalid_header", errors=[FaultAt(f"header:{fault.header}", fault.code)])
