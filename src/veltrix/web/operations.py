"""API operations: decorators on the handlers, from which the router and `/openapi.json` are made."""

from __future__ import annotations

import inspect
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field, replace
from typing import Any, Final, TypeVar

from veltrix.domain import limits
from veltrix.domain.outcomes import Refusal
from veltrix.ports.access import Scope
from veltrix.web.authorization import Who
from veltrix.web.requests import Call, Handler, Sendable

EVENTS: Final = "Events"
PUBLIC: Final = "Registrations"
ORGANIZER: Final = "Organizing"
TEAM: Final = "Team"
MAIL: Final = "Mail"
TEMPLATES: Final = "Templates"
WEBHOOKS: Final = "Webhooks"
NOTICES: Final = "Notices"
MESSAGES: Final = "Messages"
WEBSITE: Final = "Website"
PROBES: Final = "Probes"


@dataclass(frozen=True, slots=True)
class Param:
    """A query parameter, as the API's description shows it."""

    name: str
    meaning: str
    schema: Mapping[str, Any]
    required: bool = False


STRONG: Final = Param(
    "consistency",
    "`strong`: include everything acknowledged before this request.",
    {"type": "string", "enum": ["strong"]},
)
CURSOR: Final = Param("cursor", "`next_cursor` of the previous page.", {"type": "string", "maxLength": 512})
LIMIT: Final = Param(
    "limit",
    "Number of items per page.",
    {
        "type": "integer",
        "minimum": 1,
        "maximum": limits.PAGE_MAX_ROWS,
        "default": limits.PAGE_DEFAULT_ROWS,
    },
)

BY_LINK: Final = (Refusal.UNKNOWN_REGISTRATION, Refusal.LINK_REPLACED)
"""Problems of a page that a registration's link leads to."""
BY_REF: Final = (*BY_LINK, "unauthorized", "forbidden")
"""Problems of reading a registration by its link, or by its id with an organizer's key."""
BY_REF_CHANGING: Final = (*BY_REF, Refusal.EVENT_CANCELLED, Refusal.NOT_ACTIVE)
"""Problems of changing a registration."""


@dataclass(frozen=True, slots=True)
class Shape:
    """A request or response body: its media type, and its type as msgspec knows it.

    A tuple stands for one of several types, None for text. `patch_of`: a merge patch of this type.
    `example`: a valid request body, for the API's description. `also`: media types of files that a request
    may choose instead.
    """

    type: Any
    media_type: str = "application/json"
    meaning: str = ""
    patch_of: Any = None
    example: Any = None
    also: tuple[str, ...] = ()


async def _unbound(_: Call) -> Sendable:
    raise AssertionError("operations_of() sets the handler")


_Method = TypeVar("_Method", bound=Callable[[Any, Call], Awaitable[Sendable]])


@dataclass(frozen=True, slots=True)
class Operation:
    """One method on one path, used as a decorator on the method that handles it.

    - `scope`, `open_to`: who may call it (see `authorization.py`).
    - `by_event`: shows callers who are limited to single events only theirs. Without it, they may not call an
      operation whose path names no event.
    - `keyed`: takes an Idempotency-Key. `waits`: waits for a decision as `Prefer` says, or answers 202.
    - `answers`: the body of each successful status. `problems`: problem codes beside those that follow from
      the other fields.
    - `page`: an HTML page, whose problems are pages too.
    - `always`: answered without rate limits, and while the process stops (probes and metrics).
    """

    method: str
    path: str
    name: str
    summary: str
    tag: str = ""
    description: str = ""
    scope: Scope | None = None
    open_to: Who | None = None
    by_event: bool = False
    keyed: bool = False
    waits: bool = False
    etag: bool = False
    if_match: bool = False
    streams: bool = False
    body: tuple[Shape, ...] = ()
    body_required: bool = True
    query: tuple[Param, ...] = ()
    answers: Mapping[int, Shape | None] = field(default_factory=dict)
    problems: tuple[str, ...] = ()
    documented: bool = True
    page: bool = False
    always: bool = False
    handler: Handler = _unbound

    def __post_init__(self) -> None:
        """Check that somebody may call it."""
        assert self.scope or self.open_to, f"{self.name}: say who may call it, with `scope` or `open_to`"

    @property
    def needs_key(self) -> bool:
        """Whether nobody but organizers may call it."""
        return self.open_to is None

    def __call__(self, method: _Method) -> _Method:
        """Declare that `method` handles this operation."""
        method.__dict__.setdefault(_DECLARED, []).insert(0, self)  # decorators apply from the last one up
        return method


_DECLARED: Final = "operations"


def html_page(method: str, path: str, name: str, open_to: Who, *problems: str) -> Operation:
    """An HTML page, or a form on one."""
    return Operation(
        method, path, name, name, open_to=open_to, problems=problems, documented=False, page=True
    )


def operations_of(*handlers: object) -> list[Operation]:
    """The operations that these handlers declare, in order, ready to be called.

    Each is an object, which stands for all its methods, or a single method.
    """
    found: list[Operation] = []
    for each in handlers:
        if inspect.ismethod(each):
            methods = [(each.__name__, each.__func__)]
            owner = each.__self__
        else:
            methods, owner = list(vars(type(each)).items()), each
        for name, method in methods:
            declared = getattr(method, _DECLARED, ())
            found += [replace(operation, handler=getattr(owner, name)) for operation in declared]
    return found
