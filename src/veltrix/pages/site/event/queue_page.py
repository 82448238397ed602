"""The endpoint to which the event page's script submits a registration, and which reports its queue position.

A registration first waits in this process's intake queue. It is then appended to a partition of the shared
command log, where it gets an `offset`. Registrations are decided (accepted or refused) in log order.

If that takes less than `queue_shown_after_s`, the response is the same as from the API. Otherwise it becomes
a stream of server-sent events, so that browsers do not poll while thousands register.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable

import msgspec
from msgspec import UNSET, UnsetType

from veltrix.domain import limits
from veltrix.domain.identifiers import EVENT, is_id, partition_of
from veltrix.features.messaging.deliverability import DeliverabilityChecker
from veltrix.features.registrations.live.queue_position import PartitionWatchers, QueuePositionStreams
from veltrix.features.registrations.register import RegisterHandler
from veltrix.formats.formatting.formats import language_of
from veltrix.formats.formatting.number_parsing import whole_number
from veltrix.foundation.commands.event_cache import REGISTER_ROUTE, EventCache
from veltrix.foundation.commands.gateway import CommandGateway
from veltrix.foundation.commands.intake import DemandEstimator, QueueEntry
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.commands.submitter import CommandSubmitter
from veltrix.foundation.schemas.registration_requests import RegisterBody
from veltrix.foundation.schemas.seat_counts import Seats, seats_out
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.event_streams import (
    EventStreamResponse,
    StreamClient,
    StreamHub,
    encode_sse_event,
)
from veltrix.foundation.web.links import Links
from veltrix.foundation.web.operations import Idempotency, Operation
from veltrix.foundation.web.problem_responses import problem_response
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, HttpResponse, json_response, require_media_type
from veltrix.pages.site.common.forms import apply_quantities, read_form, register_body_from_form
from veltrix.pages.site.common.pages import FORM_MEDIA_TYPES
from veltrix.pages.site.common.ticket_types import would_be_waitlisted
from veltrix.ports.errors import PortError
from veltrix.ports.queries import Queries

_encoder = msgspec.json.Encoder()


class QueueStatus(msgspec.Struct):
    """The progress of a queued registration, as it is streamed to the browser."""

    place_in_line: int
    estimated_wait_s: float | None
    wanted: dict[str, int]
    """The estimated number of tickets, by ticket type, requested by the people ahead in the queue."""
    location: str | UnsetType = UNSET
    """The path at which the decision will be available.

    It is set once the registration is in the command log, after which the visitor may close the page.
    """
    writes_to: str | UnsetType = UNSET
    """The e-mail address that will be notified, if mail can be delivered to it."""


class _PendingRegistrationSource:
    """The stream source for one pending registration: its queue position, and finally its decision."""

    def __init__(
        self,
        settings: LiveSettings,
        links: Links,
        event_cache: EventCache,
        gateway: CommandGateway,
        demand: DemandEstimator,
        queue: PartitionWatchers,
        deliverability: DeliverabilityChecker,
        request: HttpRequest,
        queue_entry: QueueEntry,
        task: asyncio.Task[HttpResponse],
    ) -> None:
        self._settings = settings
        self._links = links
        self._event_cache = event_cache
        self._gateway = gateway
        self._demand = demand
        self._queue = queue
        self._deliverability = deliverability
        self._request = request
        self._queue_entry = queue_entry
        self._task = task
        self._client: StreamClient | None = None
        self._deliverability_task: asyncio.Task[bool] | None = None

    def join(self, client: StreamClient) -> None:
        """Wake the client whenever the queue moves, and when the decision arrives."""
        self._client = client
        self._queue.join(client)
        self._task.add_done_callback(lambda _: client.wake())

    def leave(self, client: StreamClient) -> None:
        """Stop waiting. The registration is still decided."""
        self._queue.leave(client)
        if self._deliverability_task is not None:
            self._deliverability_task.cancel()

    async def next_event(self, seen: str) -> tuple[bytes, str, bool] | None:
        """Return the next server-sent event as (bytes, event id, whether the stream ends).

        The event is the decision or the queue status. Return None if the status still has the id `seen`.
        """
        if self._task.done():
            return self._decision_event()
        status = self._queue_status()
        event_id = f"{status.place_in_line}-{bool(status.location)}-{bool(status.writes_to)}"
        if event_id == seen:
            return None
        return encode_sse_event("place", _encoder.encode(status)), event_id, False

    def _queue_status(self) -> QueueStatus:
        queue_entry = self._queue_entry
        event_id = self._request.params["event"]
        partition = partition_of(event_id)
        progress = self._gateway.progress[partition]
        if queue_entry.offset is None:
            # Not in the log yet: assume that every process has an equally long intake queue.
            ahead = (
                self._gateway.intake.ahead(queue_entry) * self._settings.current.processes
                + progress.undecided
            )
        else:
            ahead = progress.queue_position(queue_entry.offset)
        status = QueueStatus(ahead, progress.wait_s(ahead), self._demand.estimate(event_id, ahead))
        if queue_entry.offset is not None:
            status.location = self._links.decision_path(
                queue_entry.command, partition, queue_entry.offset, queue_entry.fingerprint
            )
            if self._is_mail_deliverable(event_id):
                status.writes_to = queue_entry.email
        return status

    def _is_mail_deliverable(self, event: str) -> bool:
        """Whether mail can be delivered to the contact. Starts the lookup in the background, and is False
        until it finishes."""
        cached_event = self._event_cache.get_cached(event)
        client = self._client
        if self._deliverability_task is None and cached_event is not None and client is not None:
            lookup = self._deliverability.is_deliverable(
                cached_event.event.organizer, self._queue_entry.email
            )
            self._deliverability_task = asyncio.create_task(lookup, name="registration/mail reaches")
            self._deliverability_task.add_done_callback(lambda _: client.wake())
        return (
            self._deliverability_task is not None
            and self._deliverability_task.done()
            and self._deliverability_task.result()
        )

    def _decision_event(self) -> tuple[bytes, str, bool]:
        try:
            response = self._task.result()
        except PortError:
            response = problem_response(Problem("unavailable"), self._request)
        return (
            encode_sse_event("undecided" if response.status == 202 else "decision", response.body),
            "",
            True,
        )


class QueuedRegistrationOperations:
    def __init__(
        self,
        queries: Queries,
        settings: LiveSettings,
        links: Links,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        demand: DemandEstimator,
        deliverability: DeliverabilityChecker,
        register: RegisterHandler,
        position_streams: QueuePositionStreams,
        hub: StreamHub,
    ) -> None:
        self._queries = queries
        self._settings = settings
        self._links = links
        self._event_cache = event_cache
        self._submitter = submitter
        self._demand = demand
        self._register = register
        self._position_streams = position_streams
        self._hub = hub
        self._deliverability = deliverability
        self._tasks: set[asyncio.Task[HttpResponse]] = set()
        # While one order's seats are being checked, this callback submits that order. The next request calls
        # it, so that it cannot overtake the order.
        self._start_pending: Callable[[], object] | None = None

    @Operation(
        "POST",
        "/line/{event}",
        "registerInLine",
        "Register from the event's page",
        documented=False,
        open_to=Audience.EVERYBODY,
        idempotency=Idempotency.COMMAND,
        awaits_decision=True,
        queued=True,
        if_match=True,
    )
    async def register(self, request: HttpRequest) -> HttpResponse | EventStreamResponse:
        """Submit a registration. Closing the page only ends the stream; the registration is still decided.

        `gets=seat` means that the button promised a seat. The free seats are then checked first, and are
        returned instead if the registration would be waitlisted.

        The check must not cost the visitor their position, so it is skipped while there is a queue. If Ben's
        request arrives during Ada's check, his handler submits her registration before his own, and the
        result of her check is ignored.
        """
        if not is_id(EVENT, request.params["event"]):
            raise Problem("unknown_event")
        body, queue_entry = await self._read_order(request), QueueEntry()  # a stream discards an unread body
        promised = request.query("gets", "total")
        task: asyncio.Task[HttpResponse] | None = None

        def begin() -> asyncio.Task[HttpResponse]:
            """Submit the registration only once, whether this request or the next one calls first."""
            nonlocal task
            task = task or self._start_registration(request, body, queue_entry, promised.get("total", ""))
            return task

        if self._start_pending is not None:  # start the earlier registration first, and ignore its seat check
            self._start_pending()
            self._start_pending = None
        elif promised.get("gets") == "seat" and not self._has_queue(request.params["event"]):
            self._start_pending = begin
            try:
                async with asyncio.timeout(limits.STALE_AFTER_WAIT_S):
                    seats = await self._free_seats_if_waitlisted(request, body)
                if seats is not None and self._start_pending is begin:
                    return json_response(seats)
            except (PortError, TimeoutError):
                pass  # during an outage, skip the check and let the registration wait in the queue
            finally:
                if self._start_pending is begin:
                    self._start_pending = None
        task = begin()
        await asyncio.wait({task}, timeout=self._settings.current.queue_shown_after_s)
        if task.done():
            return task.result()
        queue = self._position_streams.watchers(partition_of(request.params["event"]))
        source = _PendingRegistrationSource(
            self._settings,
            self._links,
            self._event_cache,
            self._submitter.gateway,
            self._demand,
            queue,
            self._deliverability,
            request,
            queue_entry,
            task,
        )
        # Open the event stream, without an event id to resume from.
        return self._hub.admit(source, "")

    async def _read_order(self, request: HttpRequest) -> RegisterBody:
        """Parse the submitted order form."""
        require_media_type(request.headers.get(b"content-type"), FORM_MEDIA_TYPES)
        values = read_form(await request.body(self._settings.current.body_max_bytes))
        spec = (await self._event_cache.find(request.params["event"])).event.spec
        apply_quantities(values, spec)
        language = language_of(values.get("language", ""))
        return register_body_from_form(values, spec, language, values.get("locale", language))

    def _start_registration(
        self, request: HttpRequest, body: RegisterBody, queue_entry: QueueEntry, shown_total: str
    ) -> asyncio.Task[HttpResponse]:
        deciding = self._decide(request, body, queue_entry, whole_number(shown_total))
        task = asyncio.create_task(deciding, name="registration/from a page")
        self._tasks.add(task)
        task.add_done_callback(self._discard_task)
        return task

    async def _decide(
        self, request: HttpRequest, body: RegisterBody, queue_entry: QueueEntry, shown_total_minor: int | None
    ) -> HttpResponse:
        """Submit the registration.

        A refusal is returned, because as the task's exception it would form a reference cycle.
        """
        try:
            return await self._register.submit_registration(request, body, queue_entry, shown_total_minor)
        except Problem as problem:
            return problem_response(problem, request)

    def _has_queue(self, event: str) -> bool:
        gateway = self._submitter.gateway
        return gateway.intake.waiting or gateway.progress[partition_of(event)].undecided > 0

    async def _free_seats_if_waitlisted(self, request: HttpRequest, body: RegisterBody) -> Seats | None:
        """Return the event's availability if this registration is new and would be waitlisted, otherwise
        None.
        """
        event_id = request.params["event"]
        view = await self._queries.event(event_id)
        if view is None or not would_be_waitlisted(view, [ticket.ticket_type for ticket in body.tickets]):
            return None
        command_id = self._submitter.command_id(
            self._submitter.request_identity(request, REGISTER_ROUTE), await self._event_cache.find(event_id)
        )
        return seats_out(view) if await self._queries.decision(command_id) is None else None

    def _discard_task(self, task: asyncio.Task[HttpResponse]) -> None:
        self._tasks.discard(task)
        if not task.cancelled():
            task.exception()  # mark as retrieved; the page got it if it is still open
