"""Registering from an event's page: whoever waits sees where they stand.

The page sends its form here. What is decided within a second is answered as by the API. After that the answer
becomes a stream, so that nobody asks again while thousands register.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from functools import cache, partial

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.commands.event_cache import REGISTER, EventCache
from veltrix.commands.gateway import CommandGateway
from veltrix.commands.intake import Demand, Standing
from veltrix.commands.settings import LiveSettings
from veltrix.commands.submitter import CommandSubmitter
from veltrix.domain.identifiers import EVENT, is_id, partition_of
from veltrix.messaging.deliverability import MailReach
from veltrix.ports.errors import PortError
from veltrix.ports.queries import Queries
from veltrix.registrations.live.queue_position import Line, PlaceStreams
from veltrix.registrations.register import RegisterHandler
from veltrix.schemas.events import Seats, seats_of
from veltrix.schemas.registration_requests import RegisterBody
from veltrix.site.common.ticket_types import would_wait
from veltrix.web.authorization import Who
from veltrix.web.event_streams import Client, Hub, Stream, event_of
from veltrix.web.links import Links
from veltrix.web.operations import Operation
from veltrix.web.problem_responses import problem_answer
from veltrix.web.problems import Problem
from veltrix.web.requests import Answer, Call, json_answer

_encoder = msgspec.json.Encoder()


class WhereYouStand(msgspec.Struct):
    """How many are before somebody, for how long, and about how many tickets of each category these want.

    Once the registration is in the log, the page may be closed: its decision will be at `location`.
    `writes_to` is the address that gets a mail about it, if mail reaches it.
    """

    place_in_line: int
    estimated_wait_s: float | None
    wanted: dict[str, int]
    location: str | UnsetType = UNSET
    writes_to: str | UnsetType = UNSET


class _Watched:
    """One registration, as the source of the stream to its page."""

    def __init__(
        self,
        settings: LiveSettings,
        links: Links,
        event_cache: EventCache,
        gateway: CommandGateway,
        demand: Demand,
        line: Line,
        reach: MailReach,
        call: Call,
        standing: Standing,
        task: asyncio.Task[Answer],
    ) -> None:
        self._settings = settings
        self._links = links
        self._event_cache = event_cache
        self._gateway = gateway
        self._demand = demand
        self._line = line
        self._reach = reach
        self._call = call
        self._standing = standing
        self._task = task
        self._client: Client | None = None
        self._reached: asyncio.Task[bool] | None = None

    def join(self, client: Client) -> None:
        """Wait for the line to move, and for the decision."""
        self._client = client
        self._line.join(client)
        self._task.add_done_callback(lambda _: client.wake())

    def leave(self, client: Client) -> None:
        """Stop waiting. The registration is still decided."""
        self._line.leave(client)
        if self._reached is not None:
            self._reached.cancel()

    async def news(self, seen: str) -> tuple[bytes, str, bool] | None:
        """The decision, or where the registration stands if that has changed."""
        if self._task.done():
            return self._decided()
        place = self._place()
        identity = f"{place.place_in_line}-{bool(place.location)}-{bool(place.writes_to)}"
        return None if identity == seen else (event_of("place", _encoder.encode(place)), identity, False)

    def _place(self) -> WhereYouStand:
        standing, event = self._standing, self._call.params["event"]
        partition = partition_of(event)
        progress = self._gateway.progress[partition]
        if standing.offset is None:
            ahead = (
                self._gateway.intake.ahead(standing) * self._settings.current.processes + progress.undecided
            )
        else:
            ahead = progress.place(standing.offset)
        place = WhereYouStand(ahead, progress.wait_s(ahead), self._demand.before(event, ahead))
        if standing.offset is not None:
            place.location = self._links.decision_path(
                standing.command, partition, standing.offset, standing.fingerprint
            )
            if self._mail_reaches(event):
                place.writes_to = standing.email
        return place

    def _mail_reaches(self, event: str) -> bool:
        """Whether they get mail, as soon as that is known. Nothing else waits for it."""
        entry, client = self._event_cache.known(event), self._client
        if self._reached is None and entry is not None and client is not None:
            asked = self._reach.reaches(entry.event.organizer, self._standing.email)
            self._reached = asyncio.create_task(asked, name="registration/mail reaches")
            self._reached.add_done_callback(lambda _: client.wake())
        return self._reached is not None and self._reached.done() and self._reached.result()

    def _decided(self) -> tuple[bytes, str, bool]:
        try:
            answer = self._task.result()
        except Problem as problem:
            answer = problem_answer(problem, self._call)
        except PortError:
            answer = problem_answer(Problem("unavailable"), self._call)
        return event_of("undecided" if answer.status == 202 else "decision", answer.body), "", True


class RushPages:
    """The handler of forms that wait for their decision."""

    def __init__(
        self,
        queries: Queries,
        settings: LiveSettings,
        links: Links,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        demand: Demand,
        mail_reach: MailReach,
        register: RegisterHandler,
        places: PlaceStreams,
        hub: Hub,
    ) -> None:
        self._queries = queries
        self._settings = settings
        self._links = links
        self._event_cache = event_cache
        self._submitter = submitter
        self._demand = demand
        self._register = register
        self._places = places
        self._hub = hub
        self._reach = mail_reach
        self._tasks: set[asyncio.Task[Answer]] = set()
        self._held: Callable[[], object] | None = None  # begins the registration whose seats are looked up

    @Operation(
        "POST", "/line/{event}", "registerInLine", "Register from the event's page", documented=False,
        open_to=Who.EVERYBODY, keyed=True, waits=True, if_match=True,
    )  # fmt: skip
    async def register(self, call: Call) -> Answer | Stream:
        """Register. Closing the page ends nothing but the stream.

        `gets=seat`: the button promised a seat. If it would be the waitlist, the answer is the free seats.
        Nobody is asked while there is a line: it would cost them their place, and the line tells them.
        """
        if not is_id(EVENT, call.params["event"]):
            raise Problem("unknown_event")
        body, standing = await self._register.read(call), Standing()  # a stream drops what is not read yet
        begin = cache(partial(self._begin, call, body, standing))
        if self._held is not None:  # whoever came before is not overtaken, and no longer asked
            self._held()
            self._held = None
        elif call.query("gets").get("gets") == "seat" and not self._has_line(call.params["event"]):
            self._held = begin
            try:
                seats = await self._too_few(call, body)
                if seats is not None and self._held is begin:
                    return json_answer(seats)
            finally:
                if self._held is begin:
                    self._held = None
        task = begin()
        await asyncio.wait({task}, timeout=self._settings.current.line_shown_after_s)
        if task.done():
            return task.result()
        line = self._places.line(partition_of(call.params["event"]))
        watched = _Watched(
            self._settings,
            self._links,
            self._event_cache,
            self._submitter.gateway,
            self._demand,
            line,
            self._reach,
            call,
            standing,
            task,
        )
        return self._hub.admit(watched, "")

    def _begin(self, call: Call, body: RegisterBody, standing: Standing) -> asyncio.Task[Answer]:
        deciding = self._register.decided(call, body, standing)
        task = asyncio.create_task(deciding, name="registration/from a page")
        self._tasks.add(task)
        task.add_done_callback(self._forget)
        return task

    def _has_line(self, event: str) -> bool:
        gateway = self._submitter.gateway
        return gateway.intake.waiting or gateway.progress[partition_of(event)].undecided > 0

    async def _too_few(self, call: Call, body: RegisterBody) -> Seats | None:
        """The free seats, if this registration is new and would join the waitlist."""
        event = call.params["event"]
        view = await self._queries.event(event)
        if view is None or not would_wait(view, [seat.category for seat in body.seats]):
            return None
        command = self._submitter.command_id(
            self._submitter.request(call, REGISTER), await self._event_cache.find(event)
        )
        return seats_of(view) if await self._queries.decision(command) is None else None

    def _forget(self, task: asyncio.Task[Answer]) -> None:
        self._tasks.discard(task)
        if not task.cancelled():
            task.exception()  # told to the page, if it is still there
