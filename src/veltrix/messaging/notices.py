"""Lists notices with their delivery attempts, sends them again, and releases held ones."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from typing import Annotated, Final

import msgspec
from msgspec import Meta

from veltrix.commands.settings import LiveSettings
from veltrix.commands.submitter import CommandSubmitter
from veltrix.domain import limits
from veltrix.domain.identifiers import ENDPOINT, EVENT, NOTICE, REGISTRATION, is_id
from veltrix.messaging.webhook_endpoints import Ordered
from veltrix.messaging.webhook_operations import action_response, request_id
from veltrix.ports.access import Scope
from veltrix.ports.notification.admin_actions import AdminAction, AdminActionKind
from veltrix.ports.notification.channel import Sent
from veltrix.ports.notification.notices import AttemptRow, Delivery, NoticeStatus, Wanted
from veltrix.ports.registration import NotificationPorts
from veltrix.ports.system import Clock
from veltrix.schemas.registration_requests import instant
from veltrix.schemas.registration_responses import time_of
from veltrix.web.cursors import page_size, read_cursor, write_cursor
from veltrix.web.operations import CURSOR, LIMIT, NOTICES, Operation, Param, Shape
from veltrix.web.problems import FaultAt, Problem, invalid_body, invalid_query
from veltrix.web.requests import Answer, Call, json_answer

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


_replay = msgspec.json.Decoder(NoticesChosen)
_release = msgspec.json.Decoder(HeldChosen)


def _only(name: str, meaning: str, pattern: str) -> Param:
    return Param(name, meaning, {"type": "string", "pattern": pattern})


_STATUSES: Final = "|".join(NoticeStatus)
_FILTER_PARAMS: Final = (
    _only("status", "Only these statuses, separated by commas: " + ", ".join(map(str, NoticeStatus)),
          f"^({_STATUSES})(,({_STATUSES}))*$"),
    Param("channel", "Only this channel: `webhook`, `email` …", {"type": "string", "maxLength": 64}),
    _only("endpoint", "Only notices to this endpoint.", "^ep_[0-9a-f]{32}$"),
    _only("event", "Only notices about this event.", "^evt_[0-9a-f]{32}$"),
    _only("registration", "Only notices about this registration.", "^reg_[0-9a-f]{32}$"),
    Param("kind", "Only this kind of notice.", {"type": "string", "maxLength": 64}),
    Param("since", "Only notices about facts from this time on.", {"type": "string", "format": "date-time"}),
    Param("until", "Only notices about facts before this time.", {"type": "string", "format": "date-time"}),
    Param("held", "`true`: only notices that wait for an admin action.",
          {"type": "string", "enum": ["true", "false"]}),
    Param("outcome", "Only notices with an attempt of this outcome. `unknown` finds those that may "
                     "have arrived twice.", {"type": "string", "enum": [each.value for each in Sent]}),
)  # fmt: skip
_ORDERED: Final = {200: Shape(Ordered, meaning="The request was accepted")}


class NoticeHandlers:
    """Handlers of notices."""

    def __init__(
        self,
        clock: Clock,
        settings: LiveSettings,
        submitter: CommandSubmitter,
        notification_ports: NotificationPorts,
    ) -> None:
        self._clock = clock
        self._settings = settings
        self._submitter = submitter
        self._notification_ports = notification_ports

    @Operation(
        "GET",
        "/v1/notices",
        "listNotices",
        "List or search notices",
        NOTICES,
        scope=Scope.READ,
        by_event=True,
        query=(*_FILTER_PARAMS, CURSOR, LIMIT),
        answers={200: Shape(NoticePage, meaning="A page, newest first")},
        problems=("bad_cursor",),
    )
    async def listed(self, call: Call) -> Answer:
        """A page of notices."""
        query = call.query(*_FILTERS, "cursor", "limit")
        organizer = call.organizer_key.organizer
        wanted = _asked(organizer, query)
        limit = page_size(query)
        of = "&".join(f"{name}={query.get(name, '')}" for name in _FILTERS) + organizer
        before = read_cursor(query, "notices", of, int)
        found = await self._notification_ports.deliveries.search(wanted, before, limit + 1)
        page = found[:limit]
        following = write_cursor("notices", of, page[-1].place) if len(found) > limit else None
        seen = [notice_out(each) for each in page if call.organizer_key.sees(each.notice.event)]
        return json_answer(NoticePage(seen, following))

    @Operation(
        "POST",
        "/v1/notices/replays",
        "replayNotices",
        "Send notices again",
        NOTICES,
        'They keep their ids, so receivers recognize duplicates. For dead letters, use `statuses: ["dead"]`.',
        scope=Scope.WRITE,
        by_event=True,
        keyed=True,
        answers=_ORDERED,
        body=(Shape(NoticesChosen, example={"statuses": ["dead"]}),),
    )
    async def replay(self, call: Call) -> Answer:
        """Send notices again, with the same ids and a new retry schedule."""
        body = await call.json(_replay, self._settings.current.body_max_bytes)
        return await self._give_action(call, AdminActionKind.REPLAY, body)

    @Operation(
        "POST",
        "/v1/notices/releases",
        "releaseNotices",
        "Release held notices",
        NOTICES,
        "A notice is held when it may have arrived and `on_unknown` is `hold`, or when a restore left"
        " it in doubt.",
        scope=Scope.WRITE,
        by_event=True,
        keyed=True,
        answers=_ORDERED,
        body=(Shape(HeldChosen, example={"statuses": ["unknown"], "send": True}),),
    )
    async def release(self, call: Call) -> Answer:
        """Send or drop held notices."""
        body = await call.json(_release, self._settings.current.body_max_bytes)
        return await self._give_action(
            call, AdminActionKind.RELEASE if body.send else AdminActionKind.DROP, body
        )

    @Operation(
        "GET",
        "/v1/notices/{notice}",
        "getNotice",
        "Read a notice with its attempts",
        NOTICES,
        scope=Scope.READ,
        by_event=True,
        answers={200: Shape(NoticeView, meaning="The notice")},
        problems=("unknown_notice",),
    )
    async def read(self, call: Call) -> Answer:
        """One notice with its attempts."""
        call.query()
        name = call.params["notice"]
        found = []
        if is_id(NOTICE, name):
            wanted = Wanted(organizer=call.organizer_key.organizer, ids=(name,))
            found = await self._notification_ports.deliveries.search(wanted, None, 1)
        if not found or not call.organizer_key.sees(found[0].notice.event):
            raise Problem("unknown_notice")
        attempts = await self._notification_ports.deliveries.attempts(name)
        return json_answer(NoticeView(notice_out(found[0]), [attempt_out(each) for each in attempts]))

    async def _give_action(self, call: Call, kind: AdminActionKind, body: NoticesChosen) -> Answer:
        call.query()
        organizer = call.organizer_key.organizer
        request = self._submitter.request(call, f"POST /v1/notices/{kind}")
        wanted = chosen(organizer, body)
        if not call.organizer_key.sees(wanted.event or ""):
            raise Problem("single_events_only")
        action = action_on(
            kind,
            organizer,
            wanted,
            self._clock.now_ms(),
            by=call.organizer_key.id,
            request=request_id(organizer, request),
        )
        number = await self._notification_ports.notification_settings.add_action(action)
        return action_response(Ordered(number), request)


def action_on(
    kind: AdminActionKind, organizer: str, wanted: Wanted, now_ms: int, *, by: str, request: str = ""
) -> AdminAction:
    """The admin action that replays, releases or drops the selected notices of an organizer."""
    of_organizer = replace(
        replayed(wanted) if kind is AdminActionKind.REPLAY else wanted, organizer=organizer
    )
    return AdminAction(kind, organizer, now_ms, wanted=of_organizer, by=by, request=request)


def chosen(organizer: str | None, body: NoticesChosen) -> Wanted:
    """The selected notices of the organizer, or of all if None. Raises `Problem`."""
    faults = [
        FaultAt(f"/ids/{index}", "no_id") for index, each in enumerate(body.ids) if not is_id(NOTICE, each)
    ]
    named = (("endpoint", ENDPOINT), ("event", EVENT), ("registration", REGISTRATION))
    for name, prefix in named:
        value = getattr(body, name)
        if value is not None and not is_id(prefix, value):
            faults.append(FaultAt(f"/{name}", "no_id"))
    times = {}
    for name in ("since", "until"):
        text = getattr(body, name)
        times[name] = None if text is None else instant(text)
        if text is not None and times[name] is None:
            faults.append(FaultAt(f"/{name}", "no_time"))
    made = Wanted(
        organizer=organizer,
        ids=tuple(body.ids),
        event=body.event,
        registration=body.registration,
        statuses=frozenset(body.statuses),
        target=body.endpoint,
        since_ms=times["since"],
        until_ms=times["until"],
    )
    if not faults and made == Wanted(organizer=organizer):
        faults.append(FaultAt("", "nothing_chosen"))
    if faults:
        raise invalid_body(*faults)
    return made


def replayed(wanted: Wanted) -> Wanted:
    """Apply the default statuses of a replay; see `NoticesChosen`."""
    if wanted.statuses or wanted.ids or wanted.target is not None or wanted.registration is not None:
        return wanted
    return replace(wanted, statuses=frozenset({NoticeStatus.DEAD}))


def notice_out(delivery: Delivery) -> NoticeOut:
    """The response for a notice. It has no recipient: only a keyed hash of the address is stored."""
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
        created_at=time_of(notice.created_ms),
        tried_at=None if delivery.tried_ms is None else time_of(delivery.tried_ms),
        next_attempt_at=None if delivery.due_ms is None else time_of(delivery.due_ms),
    )


def attempt_out(row: AttemptRow) -> AttemptOut:
    """The response for an attempt."""
    return AttemptOut(
        row.number,
        row.outcome,
        row.code,
        row.latency_ms,
        time_of(row.started_ms),
        time_of(row.ended_ms),
        row.detail,
        row.excerpt,
    )


def _asked(organizer: str, query: dict[str, str]) -> Wanted:
    times = {}
    for name in ("since", "until"):
        times[name] = instant(query[name]) if name in query else None
        if name in query and times[name] is None:
            raise invalid_query(name, "no_time")
    for name, prefix in (("endpoint", ENDPOINT), ("event", EVENT), ("registration", REGISTRATION)):
        if name in query and not is_id(prefix, query[name]):
            raise invalid_query(name, "no_id")
    if query.get("held", "true") not in ("true", "false"):
        raise invalid_query("held", "wrong_value", expected="true, false")
    return Wanted(
        organizer=organizer,
        event=query.get("event"),
        registration=query.get("registration"),
        statuses=frozenset(_statuses(query.get("status"))),
        channel=query.get("channel"),
        target=query.get("endpoint"),
        kind=query.get("kind"),
        since_ms=times["since"],
        until_ms=times["until"],
        held=query.get("held") == "true",
        outcome=_outcome(query.get("outcome")),
    )


def _outcome(text: str | None) -> Sent | None:
    try:
        return None if text is None else Sent(text)
    except ValueError:
        raise invalid_query("outcome", "wrong_value", expected=", ".join(Sent)) from None


def _statuses(text: str | None) -> Iterable[NoticeStatus]:
    try:
        return [NoticeStatus(each) for each in text.split(",")] if text is not None else []
    except ValueError:
        raise invalid_query("status", "wrong_value", expected=", ".join(NoticeStatus)) from None
