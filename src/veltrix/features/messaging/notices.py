"""API operations on notices. A notice is the stored record of one mail or webhook to one recipient.

For example, a registration is confirmed. This fact creates a notice for the organizer's webhook endpoint. If
every attempt fails, the notice is dead, and the organizer can replay it. If only the response is lost, the
notice may be held to avoid a duplicate, until the organizer releases or drops it.

The handlers change no notice themselves. They queue an `AdminAction` for the notification service, and
acknowledge it with `Ordered`, which holds the action's number.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from typing import Annotated, Final

import msgspec
from msgspec import Meta

from veltrix.domain import limits
from veltrix.domain.identifiers import ENDPOINT, EVENT, NOTICE, REGISTRATION, is_id
from veltrix.features.messaging.webhook_endpoints import Ordered
from veltrix.features.messaging.webhook_operations import action_response, replay_action, request_id
from veltrix.foundation.commands.submitter import CommandSubmitter
from veltrix.foundation.schemas.registration_requests import parse_instant
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.foundation.web.cursors import encode_cursor, page_size, parse_cursor
from veltrix.foundation.web.operations import CURSOR, LIMIT, NOTICES, Operation, QueryParam
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body, invalid_query
from veltrix.foundation.web.requests import HttpRequest
from veltrix.foundation.web.signatures import Query
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.notification.admin_actions import AdminAction, AdminActionKind
from veltrix.ports.notification.channel import SendOutcome
from veltrix.ports.notification.notices import AttemptRow, Delivery, NoticeFilter, NoticeStatus
from veltrix.ports.registration import NotificationPorts
from veltrix.ports.system import Clock

_Id = Annotated[str, Meta(min_length=1, max_length=64)]
_Time = Annotated[str, Meta(max_length=40, examples=["2031-10-04T17:00:00Z"])]
_FILTERS: Final = (
    *("status", "channel", "endpoint", "event", "registration", "kind", "since", "until", "held", "outcome"),
)


class NoticeOut(msgspec.Struct, kw_only=True):
    """A notice and its status. All attempts have the same `id`: as `webhook-id`, or in the `Message-ID`.

    `fact` is the id of its CloudEvent; tests have none. `held`: it may have been delivered, and waits for
    your decision. `next_attempt_at`: null if it is finished, held, or waits for an earlier notice.
    """

    id: str
    fact: str | None
    kind: str
    channel: str
    endpoint: str | None
    event: str | None
    registration: str | None
    status: NoticeStatus
    held: bool
    attempts: int
    detail: str
    created_at: str
    tried_at: str | None
    next_attempt_at: str | None


class AttemptOut(msgspec.Struct):
    """One attempt. `code`: the response status; `excerpt`: the first KiB of a webhook's response."""

    number: int
    outcome: str
    code: int | None
    latency_ms: int
    started_at: str
    ended_at: str
    detail: str
    excerpt: str


class NoticeView(msgspec.Struct):
    """A notice with its attempts, oldest first."""

    notice: NoticeOut
    attempts: list[AttemptOut]


class NoticePage(msgspec.Struct):
    """A page of notices, newest first."""

    items: list[NoticeOut]
    next_cursor: str | None


class NoticesChosen(msgspec.Struct, forbid_unknown_fields=True):
    """Selects the notices that match all given fields; at least one is required. `since` and `until` are
    times of their facts. Without `statuses`, a replay by `ids`, `endpoint` or `registration` selects all
    finished notices. Any other selects only dead ones, so that nobody gets everything again by mistake."""

    ids: Annotated[list[_Id], Meta(max_length=limits.ACTION_IDS_MAX)] = []
    endpoint: _Id | None = None
    event: _Id | None = None
    registration: _Id | None = None
    statuses: Annotated[list[NoticeStatus], Meta(max_length=len(NoticeStatus))] = []
    since: _Time | None = None
    until: _Time | None = None


class HeldChosen(NoticesChosen, forbid_unknown_fields=True):
    """Selects held notices, to send them or, with `send: false`, to drop them."""

    send: bool = True


def _pattern_param(name: str, meaning: str, pattern: str) -> QueryParam:
    return QueryParam(name, meaning, {"type": "string", "pattern": pattern})


_STATUSES: Final = "|".join(NoticeStatus)
_FILTER_PARAMS: Final = (
    _pattern_param("status", "Only these statuses, separated by commas: " + ", ".join(map(str, NoticeStatus)),
          f"^({_STATUSES})(,({_STATUSES}))*$"),
    QueryParam("channel", "Only this channel: `webhook`, `email` …", {"type": "string", "maxLength": 64}),
    _pattern_param("endpoint", "Only notices to this endpoint.", "^ep_[0-9a-f]{32}$"),
    _pattern_param("event", "Only notices about this event.", "^evt_[0-9a-f]{32}$"),
    _pattern_param("registration", "Only notices about this registration.", "^reg_[0-9a-f]{32}$"),
    QueryParam("kind", "Only this kind of notice.", {"type": "string", "maxLength": 64}),
    QueryParam("since", "Only notices about facts from this time on.",
          {"type": "string", "format": "date-time"}),
    QueryParam("until", "Only notices about facts before this time.",
          {"type": "string", "format": "date-time"}),
    QueryParam("held", "`true`: only notices that wait for an admin action.",
          {"type": "string", "enum": ["true", "false"]}),
    QueryParam("outcome", "Only notices with an attempt of this outcome. `unknown` finds those that may "
                     "have arrived twice.", {"type": "string", "enum": [sent.value for sent in SendOutcome]}),
)  # fmt: skip


class NoticeOperations:
    def __init__(
        self,
        clock: Clock,
        submitter: CommandSubmitter,
        notification_ports: NotificationPorts,
    ) -> None:
        self._clock = clock
        self._submitter = submitter
        self._notification_ports = notification_ports

    @Operation(
        "GET",
        "/v1/notices",
        "listNotices",
        "List or search notices",
        NOTICES,
        scope=Scope.READ,
        filters_by_event=True,
        query=(*_FILTER_PARAMS, CURSOR, LIMIT),
        returns="A page, newest first",
        problems=("bad_cursor",),
    )
    async def list_notices(self, organizer: str, key: ApiKey, query: Query) -> NoticePage:
        notice_filter = _filter_from_query(organizer, query)
        limit = page_size(query)
        # A cursor is valid only for the same filters and organizer. It holds a row number (`place`).
        cursor_scope = "&".join(f"{name}={query.get(name, '')}" for name in _FILTERS) + organizer
        before = parse_cursor(query, "notices", cursor_scope, int)
        deliveries = await self._notification_ports.deliveries.search(notice_filter, before, limit + 1)
        page = deliveries[:limit]
        next_cursor = (
            encode_cursor("notices", cursor_scope, page[-1].place) if len(deliveries) > limit else None
        )
        # An API key may be limited to some events. The cursor above also advances past hidden notices.
        visible = [notice_out(delivery) for delivery in page if key.can_access_event(delivery.notice.event)]
        return NoticePage(visible, next_cursor)

    @Operation(
        "POST",
        "/v1/notices/replays",
        "replayNotices",
        "Send notices again",
        NOTICES,
        'They keep their ids, so receivers recognize duplicates. For dead letters, use `statuses: ["dead"]`.',
        scope=Scope.WRITE,
        replay=replay_action,
        filters_by_event=True,
        returns="The request was accepted",
        example={"statuses": ["dead"]},
    )
    async def replay(self, request: HttpRequest, body: NoticesChosen, _query: Query) -> Ordered:
        """Send notices again, with the same ids and a new retry schedule."""
        return await self._queue_action(request, AdminActionKind.REPLAY, body)

    @Operation(
        "POST",
        "/v1/notices/releases",
        "releaseNotices",
        "Release held notices",
        NOTICES,
        "A notice is held when it may have arrived and `on_unknown` is `hold`, or when a restore left"
        " it in doubt.",
        scope=Scope.WRITE,
        replay=replay_action,
        filters_by_event=True,
        returns="The request was accepted",
        example={"statuses": ["unknown"], "send": True},
    )
    async def release(self, request: HttpRequest, body: HeldChosen, _query: Query) -> Ordered:
        return await self._queue_action(
            request, AdminActionKind.RELEASE if body.send else AdminActionKind.DROP, body
        )

    @Operation(
        "GET",
        "/v1/notices/{notice}",
        "getNotice",
        "Read a notice with its attempts",
        NOTICES,
        scope=Scope.READ,
        filters_by_event=True,
        returns="The notice",
        problems=("unknown_notice",),
    )
    async def read(self, organizer: str, key: ApiKey, notice_id: str) -> NoticeView:
        deliveries = []
        if is_id(NOTICE, notice_id):
            notice_filter = NoticeFilter(organizer=organizer, ids=(notice_id,))
            deliveries = await self._notification_ports.deliveries.search(notice_filter, None, limit=1)
        if not deliveries or not key.can_access_event(deliveries[0].notice.event):
            raise Problem("unknown_notice")
        attempts = await self._notification_ports.deliveries.attempts(notice_id)
        return NoticeView(notice_out(deliveries[0]), [attempt_out(attempt) for attempt in attempts])

    async def _queue_action(
        self, request: HttpRequest, kind: AdminActionKind, body: NoticesChosen
    ) -> Ordered:
        organizer = request.organizer_key.organizer
        identity = self._submitter.request_identity(request, f"POST /v1/notices/{kind}")
        notice_filter = notice_filter_from_body(organizer, body)
        # An API key that is limited to some events must select one of them.
        if not request.organizer_key.can_access_event(notice_filter.event or ""):
            raise Problem("single_events_only")
        action = build_notice_action(
            kind,
            organizer,
            notice_filter,
            self._clock.now_ms(),
            by=request.organizer_key.id,
            request=request_id(organizer, identity),
        )
        action_number = await self._notification_ports.notification_settings.add_action(action)
        return action_response(Ordered(action_number), request)


def build_notice_action(
    kind: AdminActionKind,
    organizer: str,
    notice_filter: NoticeFilter,
    now_ms: int,
    *,
    by: str,
    request: str = "",
) -> AdminAction:
    """Build the action that replays, releases or drops the selected notices of an organizer.

    `by` identifies who asked. `request` is the request's id, which prevents a retry from queuing it twice.
    """
    scoped_filter = replace(
        with_replay_defaults(notice_filter) if kind is AdminActionKind.REPLAY else notice_filter,
        organizer=organizer,
    )
    return AdminAction(kind, organizer, now_ms, wanted=scoped_filter, by=by, request=request)


def notice_filter_from_body(organizer: str | None, body: NoticesChosen) -> NoticeFilter:
    """Validate a selection, and build the filter for an organizer's notices, or for all if None. Raises
    `Problem`."""
    faults = [
        FieldFault(f"/ids/{index}", "no_id")
        for index, notice_id in enumerate(body.ids)
        if not is_id(NOTICE, notice_id)
    ]
    id_fields = (("endpoint", ENDPOINT), ("event", EVENT), ("registration", REGISTRATION))
    for name, prefix in id_fields:
        value = getattr(body, name)
        if value is not None and not is_id(prefix, value):
            faults.append(FieldFault(f"/{name}", "no_id"))
    times = {}
    for name in ("since", "until"):
        text = getattr(body, name)
        times[name] = None if text is None else parse_instant(text)
        if text is not None and times[name] is None:
            faults.append(FieldFault(f"/{name}", "no_time"))
    notice_filter = NoticeFilter(
        organizer=organizer,
        ids=tuple(body.ids),
        event=body.event,
        registration=body.registration,
        statuses=frozenset(body.statuses),
        target=body.endpoint,
        since_ms=times["since"],
        until_ms=times["until"],
    )
    if not faults and notice_filter == NoticeFilter(organizer=organizer):
        faults.append(FieldFault("", "nothing_chosen"))
    if faults:
        raise invalid_body(*faults)
    return notice_filter


def with_replay_defaults(notice_filter: NoticeFilter) -> NoticeFilter:
    """Restrict a broad replay to dead notices, so that a whole event is not mailed again by mistake."""
    if (
        notice_filter.statuses
        or notice_filter.ids
        or notice_filter.target is not None
        or notice_filter.registration is not None
    ):
        return notice_filter
    return replace(notice_filter, statuses=frozenset({NoticeStatus.DEAD}))


def notice_out(delivery: Delivery) -> NoticeOut:
    """Build the response for a `Delivery`, which is a notice with its current sending state.

    A mail's recipient is omitted, because only a hash of the address is stored.
    """
    notice = delivery.notice
    return NoticeOut(
        id=notice.id,
        fact=None if notice.fact_partition is None else f"{notice.fact_partition}-{notice.seq}",
        kind=notice.kind,
        channel=notice.channel,
        endpoint=notice.recipient if notice.to_endpoint else None,
        event=notice.event or None,
        registration=notice.registration or None,
        status=delivery.status,
        held=delivery.held,
        attempts=delivery.attempts,
        detail=delivery.detail,
        created_at=format_timestamp(notice.created_ms),
        tried_at=None if delivery.tried_ms is None else format_timestamp(delivery.tried_ms),
        next_attempt_at=None if delivery.due_ms is None else format_timestamp(delivery.due_ms),
    )


def attempt_out(attempt: AttemptRow) -> AttemptOut:
    return AttemptOut(
        attempt.number,
        attempt.outcome,
        attempt.code,
        attempt.latency_ms,
        format_timestamp(attempt.started_ms),
        format_timestamp(attempt.ended_ms),
        attempt.detail,
        attempt.excerpt,
    )


def _filter_from_query(organizer: str, query: dict[str, str]) -> NoticeFilter:
    times = {}
    for name in ("since", "until"):
        times[name] = parse_instant(query[name]) if name in query else None
        if name in query and times[name] is None:
            raise invalid_query(name, "no_time")
    for name, prefix in (("endpoint", ENDPOINT), ("event", EVENT), ("registration", REGISTRATION)):
        if name in query and not is_id(prefix, query[name]):
            raise invalid_query(name, "no_id")
    if query.get("held", "true") not in ("true", "false"):
        raise invalid_query("held", "wrong_value", expected="true, false")
    return NoticeFilter(
        organizer=organizer,
        event=query.get("event"),
        registration=query.get("registration"),
        statuses=frozenset(_parse_statuses(query.get("status"))),
        channel=query.get("channel"),
        target=query.get("endpoint"),
        kind=query.get("kind"),
        since_ms=times["since"],
        until_ms=times["until"],
        held=query.get("held") == "true",
        outcome=_parse_outcome(query.get("outcome")),
    )


def _parse_outcome(text: str | None) -> SendOutcome | None:
    try:
        return None if text is None else SendOutcome(text)
    except ValueError:
        raise invalid_query("outcome", "wrong_value", expected=", ".join(SendOutcome)) from None


def _parse_statuses(text: str | None) -> Iterable[NoticeStatus]:
    try:
        return [NoticeStatus(status) for status in text.split(",")] if text is not None else []
    except ValueError:
        raise invalid_query("status", "wrong_value", expected=", ".join(NoticeStatus)) from None
