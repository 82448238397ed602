"""`Operation`, the decorator that declares a handler's route, access rule and error codes. The router
and `/openapi.json` are built from these declarations and from the handlers' signatures (`signatures.py`). The
string constants are OpenAPI tags."""

from __future__ import annotations

import inspect
from collections.abc import Awaitable, Callable, Iterator, Mapping
from dataclasses import dataclass
from enum import Enum, auto
from typing import Any, Final, TypeVar

import msgspec

from veltrix.domain import limits
from veltrix.domain.outcomes import Refusal
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.requests import Handler, HttpRequest, Sendable
from veltrix.ports.access import Scope

EVENTS: Final = "Events"
PUBLIC: Final = "Registrations"
ORGANIZER: Final = "Organizing"
TEAM: Final = "Team"
MAIL: Final = "Mail"
TEMPLATES: Final = "Templates"
WEBHOOKS: Final = "Webhooks"
NOTICES: Final = "Notices"
MESSAGES: Final = "Messages"
INVITATIONS: Final = "Invitations"
MEMBERSHIPS: Final = "Memberships"
FOLLOWERS: Final = "Followers"
WEBSITE: Final = "Website"
PROBES: Final = "Probes"


@dataclass(frozen=True, slots=True)
class QueryParam:
    """A query parameter, for the OpenAPI description."""

    name: str
    meaning: str
    schema: Mapping[str, Any]
    required: bool = False


CONSISTENCY_PARAM: Final = QueryParam(
    "consistency",
    "`strong`: include everything acknowledged before this request.",
    {"type": "string", "enum": ["strong"]},
)
CURSOR: Final = QueryParam(
    "cursor", "`next_cursor` of the previous page.", {"type": "string", "maxLength": 512}
)


def limit_param(default: int | None) -> QueryParam:
    """Describe a list's `limit` parameter. `default` is the default page size, or None for all items."""
    schema = {"type": "integer", "minimum": 1, "maximum": limits.PAGE_MAX_ROWS}
    if default is not None and default <= limits.PAGE_MAX_ROWS:
        return QueryParam("limit", "Number of items per page.", schema | {"default": default})
    return QueryParam("limit", f"Number of items per page. Default: {default or 'all'}.", schema)


LIMIT: Final = limit_param(limits.PAGE_DEFAULT_ROWS)

LINK_ERRORS: Final = (Refusal.UNKNOWN_REGISTRATION, Refusal.LINK_REPLACED)
"""Error codes of a page that is opened with a registration link."""
REGISTRATION_READ_ERRORS: Final = (*LINK_ERRORS, "unauthorized", "forbidden")
"""Error codes of reading a registration by its link, or by its id with an API key."""
REGISTRATION_CHANGE_ERRORS: Final = (
    *REGISTRATION_READ_ERRORS,
    Refusal.EVENT_CANCELLED,
    Refusal.NOT_ACTIVE,
    Refusal.ENTRY_LOCKED,
)
"""Error codes of changing a registration."""


@dataclass(frozen=True, slots=True)
class BodySchema:
    """A request or response body: its msgspec type and its media type.

    - `type`: a tuple means one of several types, and None means text.
    - `meaning`, `example`: the text and a valid request body for the OpenAPI description.
    - `patch_of`: the type of which the body is a merge patch.
    - `other_media_types`: the file formats that a request may choose instead.
    """

    type: Any
    media_type: str = "application/json"
    meaning: str = ""
    patch_of: Any = None
    example: Any = None
    other_media_types: tuple[str, ...] = ()


class Idempotency(Enum):
    """How an operation other than GET recognizes a repeated request."""

    RECORD = auto()
    """By a stored record of its Idempotency-Key (`foundation/records/idempotency.py`)."""
    COMMAND = auto()
    """By the id of its command on the log, which is derived from the Idempotency-Key."""
    SCAN = auto()
    """By a command id derived from the body's `scan_id`, which is the same on every device and with every
    API key.
    """
    READ_ONLY = auto()
    """It changes nothing."""


async def _unbound(_: HttpRequest) -> Sendable:
    raise AssertionError("OperationBinder sets the handler")


TypedHandler = Callable[..., Awaitable[Any]]
_Method = TypeVar("_Method", bound=TypedHandler)


class Operation(msgspec.Struct, frozen=True):
    """The declaration of one HTTP method on one path, used as a decorator on its handler.

    `scope` and `open_to` say who may call it (see `authorization.py`). `services/registration/api_rules.py`
    adds `consistency` to reads, paging to lists, and If-Match to edits and to changes of a registration.
    """

    method: str
    path: str
    name: str
    summary: str
    tag: str = ""
    """The OpenAPI tag. Generated clients name a module after it, so it must not change."""
    description: str = ""
    scope: Scope | None = None
    open_to: Audience | None = None
    filters_by_event: bool = False
    """Whether the handler filters its results for API keys that are limited to certain events.

    Otherwise such keys may not call an operation whose path names no event.
    """
    idempotency: Idempotency = Idempotency.RECORD
    replay: TypedHandler | str = ""
    """The function or method name that responds to a repeated request under `Idempotency.RECORD`, with the
    result's current state.

    Name the handler itself only if it is idempotent. The default is a GET of the first response's `Location`,
    or else of the same path. A 204 response needs no replay.
    """
    upload_max_bytes: int = 0
    """The size limit of a file or a long JSON list in the body. For files, 0 means the limit of imports."""
    awaits_decision: bool = False
    """Whether the handler waits for its command's decision as long as `Prefer` allows, and otherwise
    responds with 202.
    """
    queued: bool = False
    """Whether this registers for the event in the path, so that thousands of requests may arrive at once
    (see `Intake`).
    """
    etag: bool = False
    if_match: bool = False
    streams: bool = False
    masks_ibans: bool = False
    """Whether the response contains bank data, which is masked for read-only callers."""
    body: tuple[BodySchema, ...] = ()
    """The request body schemas.

    They are derived from the handler's signature; set them only for what a type cannot express, such as a
    file's media type.
    """
    body_required: bool = True
    accepts: type | None = None
    """The response type that clients may send back as the body (see `read_only_fields.py`)."""
    example: object = None
    """A valid request body."""
    returns: str = ""
    """A short description of the response."""
    query: tuple[QueryParam, ...] = ()
    answers: Mapping[int, BodySchema | None] = msgspec.field(default_factory=dict)
    """The response schema for each successful status. Like `body`, it is normally derived."""
    problems: tuple[str, ...] = ()
    """Error codes in addition to the codes implied by the other fields."""
    documented: bool = True
    page: bool = False
    """Whether this is an HTML page, whose errors are rendered as pages too."""
    always_served: bool = False
    """Whether the operation is exempt from rate limits and served during shutdown, as probes and metrics
    are.
    """
    adapter: Callable[[TypedHandler], Handler] | None = None
    """Wraps a page method that takes other arguments than the request."""
    handler: Handler = _unbound

    def __post_init__(self) -> None:
        assert self.scope or self.open_to, f"{self.name}: say who may call it, with `scope` or `open_to`"

    @property
    def needs_key(self) -> bool:
        """Whether only organizers may call the operation."""
        return self.open_to is None

    @property
    def is_typed(self) -> bool:
        """Whether arguments and response are derived from the handler's signature.

        Pages, streams and queued registrations take the raw request instead.
        """
        return self.documented and not self.streams and not self.queued

    @property
    def accepts_idempotency_key(self) -> bool:
        """Whether the operation accepts an Idempotency-Key header."""
        is_change = self.documented and self.method not in ("GET", "OPTIONS")
        return is_change and self.idempotency in (Idempotency.RECORD, Idempotency.COMMAND)

    @property
    def returns_key_in_body(self) -> bool:
        """Whether a generated Idempotency-Key is a field of the response, and not a header."""
        types = [shape.type for shape in self.answers.values() if shape is not None]
        return any("idempotency_key" in getattr(body_type, "__struct_fields__", ()) for body_type in types)

    def __call__(self, method: _Method) -> _Method:
        """Declare that `method` handles this operation."""
        # Stacked decorators apply from the bottom up, so inserting at the front keeps the written order.
        method.__dict__.setdefault(_OPERATIONS_ATTRIBUTE, []).insert(0, self)
        return method


_OPERATIONS_ATTRIBUTE: Final = "operations"


def html_page(method: str, path: str, name: str, open_to: Audience, *problems: str) -> Operation:
    """Declare an HTML page, or the target of a form. It is left out of the OpenAPI description."""
    return Operation(
        method, path, name, name, open_to=open_to, problems=problems, documented=False, page=True
    )


def declared_operations(handler: object) -> Iterator[tuple[Operation, TypedHandler]]:
    """The operations of an object or of a single bound method, in order, each with its bound method."""
    if inspect.ismethod(handler):
        methods = [(handler.__name__, handler.__func__)]
        owner = handler.__self__
    else:
        methods = list(vars(type(handler)).items())
        owner = handler
    for name, method in methods:
        for operation in getattr(method, _OPERATIONS_ATTRIBUTE, ()):
            if operation.replay and isinstance(operation.replay, str):
                yield (
                    msgspec.structs.replace(operation, replay=getattr(owner, operation.replay)),
                    getattr(owner, name),
                )
            else:
                yield operation, getattr(owner, name)
