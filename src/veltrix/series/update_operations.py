"""Operations that change or cancel a date and all later ones, or open all drafts."""

from __future__ import annotations

from typing import Annotated, Any, Final

import msgspec
from msgspec import Meta

from veltrix.commands.settings import LiveSettings
from veltrix.commands.submitter import RandomBytes
from veltrix.domain import limits
from veltrix.domain.identifiers import EVENT, is_id
from veltrix.jobs.runner import Jobs
from veltrix.organizers.bulk.job_operations import JobOut, job_out
from veltrix.ports.access import Scope
from veltrix.ports.system import Clock
from veltrix.series.records import SeriesStore
from veltrix.series.schemas import SeriesDateOut, date_out
from veltrix.series.updates import TOLD, SeriesChanges, What
from veltrix.web.operations import EVENTS, Operation, Param, Shape
from veltrix.web.problems import Problem, invalid_query
from veltrix.web.requests import Answer, Call, json_answer

_Id = Annotated[str, Meta(max_length=64)]


class LaterDates(msgspec.Struct):
    """What a change of all later dates means. `fields` are those in which the date differs from them, and
    `before` has what they would be otherwise.

    `dates` change. `by_hand` were changed by hand and stay, unless you name them. `mails`: whether people are
    told, each with one mail.
    """

    fields: list[str]
    before: dict[str, Any]
    dates: list[SeriesDateOut]
    by_hand: list[SeriesDateOut]
    mails: bool


class LaterDatesIn(msgspec.Struct, forbid_unknown_fields=True):
    """`change` gives all later dates what is new about `event`; `cancel` cancels it and all later ones.

    `open` opens all dates that are drafts, and new ones. If `event` is open, they get its tickets, and the
    rules by which those can be given back.

    `patch` changes `event` first, as a merge patch. Then people get one mail about it and the later dates.

    `also` are dates changed by hand that change too. `refund`: what people paid for cancelled dates is given
    back, as far as it can be.
    """

    event: _Id
    what: What = What.CHANGE
    also: Annotated[list[_Id], Meta(max_length=limits.SERIES_DATES_MAX)] = []
    refund: bool = False
    patch: dict[str, Any] | None = None


_decoder = msgspec.json.Decoder(LaterDatesIn)
_EVENT: Final = Param("event", "The date to begin with.", {"type": "string"}, required=True)
_WHAT: Final = Param(
    "what",
    "What is to be done.",
    {"type": "string", "enum": [each.value for each in What], "default": "change"},
)


class SeriesChangeOperations:
    """Handlers of changes to many dates."""

    def __init__(
        self,
        clock: Clock,
        settings: LiveSettings,
        random_bytes: RandomBytes,
        jobs: Jobs,
        store: SeriesStore,
        changes: SeriesChanges,
    ) -> None:
        self._clock = clock
        self._settings = settings
        self._random_bytes = random_bytes
        self._jobs = jobs
        self.changes = changes
        self._store = store

    @Operation(
        "GET",
        "/v1/series/{series}/changes",
        "previewLaterDates",
        "See what a change of all later dates means",
        EVENTS,
        "Change one date first, as any event. Then see which dates can get the same.",
        scope=Scope.READ,
        by_event=True,
        query=(_EVENT, _WHAT),
        answers={200: Shape(LaterDates, meaning="The fields and the dates")},
        problems=("unknown_series",),
    )
    async def preview(self, call: Call) -> Answer:
        """What would change."""
        query, key = call.query("event", "what"), call.organizer_key
        if not is_id(EVENT, query.get("event", "")):
            raise invalid_query("event", "no_id")
        if query.get("what", What.CHANGE) not in list(What):
            raise invalid_query("what", "no_choice")
        what, series_id, now_ms = (
            What(query.get("what", "change")),
            call.params["series"],
            self._clock.now_ms(),
        )
        names, found = await self.changes.concerned(key.organizer, series_id, query["event"], what)
        series = (await self._store.find(key.organizer, series_id)).value
        shown = [
            (each.by_hand, date_out(series, each.date, each.view, now_ms, extra=False)) for each in found
        ]
        cancels = what is What.CANCEL
        return json_answer(
            LaterDates(
                list(names),
                names,
                [each for by_hand, each in shown if cancels or not by_hand],
                [each for by_hand, each in shown if by_hand and not cancels],
                cancels or bool(TOLD & set(names)),
            )
        )

    @Operation(
        "POST",
        "/v1/series/{series}/changes",
        "changeLaterDates",
        "Change or cancel all later dates, or open all drafts",
        EVENTS,
        "New dates follow the change too. Each person gets one mail about all their dates.",
        scope=Scope.WRITE,
        by_event=True,
        keyed=True,
        body=(Shape(LaterDatesIn, example={"event": "evt_" + "0" * 32}),),
        answers={201: Shape(JobOut, meaning="The job that does it")},
        problems=("unknown_series",),
    )
    async def change(self, call: Call) -> Answer:
        """Begin the change."""
        call.query()
        body, key = await call.json(_decoder, self._settings.current.body_max_bytes), call.organizer_key
        once = call.idempotency_key() or self._random_bytes.token(16).hex()
        series, first, name = call.params["series"], None, f"{key.id} {once}"
        job_id = ""
        if body.patch is not None:
            job_id = await self.changes.known(key.organizer, series, name)
            if not job_id:
                first = await self.changes.change_first(
                    key, series, body.event, body.patch, once, call.language
                )
        job_id = job_id or await self.changes.start(
            key.organizer, series, body.event, body.what, body.also, name, refund=body.refund, first=first
        )
        job = await self._jobs.records.get(key.organizer, job_id)
        if job is None:
            raise Problem("unknown_job")
        return json_answer(job_out(job, call.language), 201, [(b"location", f"/v1/jobs/{job_id}".encode())])
