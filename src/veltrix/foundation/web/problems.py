"""Problems (RFC 9457): error responses with a stable `type`. Handlers raise `Problem`; a validation problem
lists faults, each an error in one field. Codes and statuses are in `problem_codes.py`."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import Any, Final, NamedTuple

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.domain.events.event import Event, UnpaidLimit
from veltrix.domain.money.unpaid import mailbox_allowance
from veltrix.formats.formatting.formats import amount, format_local_datetime
from veltrix.foundation.web.headers import HeaderFault
from veltrix.foundation.web.problem_codes import STATUS, fault_text, problem_text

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


class MoneyParam(NamedTuple):
    """An amount as a message parameter; it is formatted in the reader's language."""

    minor: int
    currency: str


class FieldFault(NamedTuple):
    """An error in one field. `field` is a JSON pointer, `header:…` or `query:…`; `code` names the message in
    `faults/`."""

    field: str
    code: str
    params: Mapping[str, Any] = {}


class Explained(msgspec.Struct, frozen=True):
    """A validation error in one field, and how to fix it. `field` is a JSON pointer, `header:…` or
    `query:…`."""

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
        """The reference to an event, with its title in this language."""
        spec = event.spec
        return cls(event.id, spec.title.best(language), spec.planned_start if spec.is_date else UNSET)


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
    valid_days: list[str] | UnsetType = UNSET
    trace_id: str | UnsetType = UNSET


class Problem(Exception):
    """An error that is returned to the client. `params` fill the placeholders of its message; `members` are
    further fields of the response body."""

    __slots__ = ("code", "errors", "headers", "members", "params", "status")

    def __init__(
        self,
        code: str,
        *,
        errors: Iterable[FieldFault] = (),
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
    def is_retryable(self) -> bool:
        """Whether the same request may succeed later, so that a job should retry it."""
        return self.status >= 500 or self.status == 429

    @property
    def retry_after_s(self) -> int:
        """The value of Retry-After; 0 without that header."""
        return int(dict(self.headers).get(b"retry-after", 0))

    def retry_after(self, seconds: int) -> Problem:
        """Add a Retry-After header."""
        self.headers.append((b"retry-after", b"%d" % seconds))
        return self

    def body(self, language: str, trace_id: str) -> ProblemBody:
        """The response body in this language."""
        text = problem_text(self.code, language)
        body = ProblemBody(
            type=TYPE_PREFIX + self.code,
            title=text.title,
            status=self.status,
            detail=text.detail.format_map(self.params),
            **self.members,
        )
        if self.errors:
            body.errors = translate_faults(self.errors, language)
        if self.status >= 500:
            body.trace_id = trace_id
        return body


def refusal_params(event: Event) -> dict[str, int]:
    """Return the message parameters for a refused order: the event's limit on unpaid tickets per mailbox."""
    return {"most": mailbox_allowance(event.spec, event.spec.unpaid_limit or UnpaidLimit())}


def format_params(fault: FieldFault, language: str) -> dict[str, Any]:
    params = {
        name: amount(*value, language) if isinstance(value, MoneyParam) else value
        for name, value in fault.params.items()
    }
    if "local_time" in params:
        params["local_time"] = format_local_datetime(params["local_time"], language)
    params.setdefault("count", params.get("most", params.get("least")))  # selects the plural form
    return params


def translate_faults(faults: Iterable[FieldFault], language: str) -> list[Explained]:
    explained = []
    for fault in faults:
        text = fault_text(fault.code, language)
        params = format_params(fault, language)
        explained.append(
            Explained(fault.field, text.fault.format_map(params), text.remedy.format_map(params))
        )
    return explained


def size_fault(field: str, expected: str) -> FieldFault:
    """A fault for a value out of bounds, from msgspec's message: "str of length <= 254", "int >= 1"."""
    match = _BOUND.fullmatch(expected)
    if match is None:
        return FieldFault(field, "out_of_range", {"expected": expected})
    kind, sign, bound = match.groups()
    if (kind, sign, bound) == ("str", ">=", "1"):
        return FieldFault(field, "blank")
    return FieldFault(field, _SIZE_FAULTS[kind, sign], {"most" if sign == "<=" else "least": bound})


def invalid_body(*faults: FieldFault) -> Problem:
    return Problem("invalid_body", errors=faults)


def invalid_query(name: str, code: str, **params: Any) -> Problem:
    return Problem("invalid_query", errors=[FieldFault(f"query:{name}", code, params)])


def invalid_header(fault: HeaderFault) -> Problem:
    return Problem("invalid_header", errors=[FieldFault(f"header:{fault.header}", fault.code)])
