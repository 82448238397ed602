"""Implements `GET /v1/decisions/{token}`, where a client polls for the outcome of a queued request.

When a sale is busy, a registration may be appended to the command log at offset 1042 while processing is
still at offset 900. The client then gets 202 and this URL. Once processing has passed 1042, the decision to
accept or refuse the command is in the ledger database, and the URL returns the final response.
"""

from __future__ import annotations

from veltrix.domain.credentials import Receipt
from veltrix.domain.identifiers import REGISTRATION
from veltrix.domain.orders.holder_versions import version_before
from veltrix.domain.orders.registration import Registration
from veltrix.domain.outcomes import Decision, Outcome, Refusal
from veltrix.foundation.commands.gateway import DecidedCommand, QueuedCommand
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.commands.submitter import CommandSubmitter
from veltrix.foundation.schemas.events import EventOut
from veltrix.foundation.schemas.registration_responses import Changed, CheckedIn, Erased, Registered
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.headers import parse_prefer
from veltrix.foundation.web.links import OFFSET_UNKNOWN, Links
from veltrix.foundation.web.operations import PUBLIC, Operation
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, JsonResponse
from veltrix.ports.paging import history_of
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock


class DecisionOperations:
    def __init__(
        self,
        queries: Queries,
        clock: Clock,
        settings: LiveSettings,
        links: Links,
        submitter: CommandSubmitter,
    ) -> None:
        self._queries = queries
        self._clock = clock
        self._settings = settings
        self._links = links
        self._submitter = submitter

    @Operation(
        "GET",
        "/v1/decisions/{token}",
        "getDecision",
        "Read a decision",
        PUBLIC,
        "The response that the original request would have had, with status 200 if it was accepted.",
        open_to=Audience.SENDER,
        awaits_decision=True,
        problems=("unknown_decision", "key_reused", *Refusal),
        returns="The decision",
    )
    async def read(
        self, request: HttpRequest
    ) -> JsonResponse[Registered | Changed | EventOut | CheckedIn | Erased]:
        """Respond with the decision, or with 202 and the queue position if the wait times out."""
        receipt, fingerprint = self.parse_receipt(request)
        # Called only to reject unknown query parameters.
        request.query()
        preferred = parse_prefer(request.headers.get(b"prefer"))
        wait_s = self._submitter.gateway.wait_default_s if preferred.wait_s is None else preferred.wait_s
        decided = await self.wait_for_decision(receipt, fingerprint, wait_s)
        if decided is None:
            progress = self._submitter.gateway.progress[receipt.partition]
            queued = QueuedCommand(receipt.partition, receipt.offset, progress.queue_position(receipt.offset))
            response = self._submitter.undecided_response(queued, receipt.command, fingerprint)
        else:
            response = await self._submitter.decided_response(request, decided)
            response.status = 200
        if preferred.applied:
            response.headers.append((b"preference-applied", preferred.applied))
        return response

    def parse_receipt(self, request: HttpRequest) -> tuple[Receipt, str]:
        """Parse the URL's token, or raise `Problem`.

        Return the receipt, which has the command's id and log position, and the start of the request body's
        hash (its fingerprint), which tells apart two requests that used the same Idempotency-Key.
        """
        parsed = self._links.read_receipt(request.params["token"])
        if parsed is None or parsed[0].partition >= len(self._submitter.gateway.progress):
            raise Problem("unknown_decision")
        return parsed

    async def wait_for_decision(
        self, receipt: Receipt, fingerprint: str, wait_s: float
    ) -> DecidedCommand | None:
        """Wait for the decision; None on timeout. Raises `Problem`."""
        # Subscribe before reading, so that a decision made during the read is not missed.
        reply_future = self._submitter.gateway.watch(receipt.command)
        try:
            decided = await self._read(receipt, fingerprint)
            if (
                decided is not None
                or wait_s <= 0
                or self._submitter.gateway.waiting_requests >= self._settings.current.held_requests_max
            ):
                return decided
            self._submitter.gateway.waiting_requests += 1
            try:
                await self._submitter.gateway.wait_until_passed(
                    receipt.partition, receipt.offset, reply_future, wait_s
                )
            finally:
                self._submitter.gateway.waiting_requests -= 1
            return await self._read(receipt, fingerprint)
        finally:
            self._submitter.gateway.unwatch(receipt.command, reply_future)

    async def _read(self, receipt: Receipt, fingerprint: str) -> DecidedCommand | None:
        """Read the decision from the ledger, or return None if it is still pending.

        Raises `Problem` unknown_decision if the partition is past the offset: the command was never appended.
        """
        decided = await self._submitter.gateway.first_decision(receipt.command, fingerprint)
        if decided is not None:
            # A retry is appended again at a later offset, but gets the decision of the first attempt.
            decided.replayed = receipt.offset not in (decided.decision.offset, OFFSET_UNKNOWN)
            # The command changed nothing, so no copy of the registration (`result_fact`) was stored.
            if decided.result_fact is None and decided.decision.outcome is Outcome.ACCEPTED:
                await self._check_holder(decided.decision)
            return decided
        if receipt.offset < self._submitter.gateway.progress[receipt.partition].next_offset:
            # Read the stored position before reading the decision again, so that a commit in between is not
            # missed.
            stored_position = await self._queries.head(receipt.partition)
            decided = await self._submitter.gateway.first_decision(receipt.command, fingerprint)
            if (
                decided is None
                and stored_position is not None
                and stored_position.next_offset > receipt.offset
            ):
                raise Problem("unknown_decision")
        return decided

    async def _check_holder(self, decision: Decision) -> None:
        """Raise `Problem` link_replaced if the registration was transferred after the decision.

        The response to a command that changed nothing shows the current registration. If Ada sent the command
        and then gave her ticket to Ben, her polling URL must not show her Ben's registration.
        """
        if not decision.subject.startswith(REGISTRATION):
            return
        registration = await self._queries.registration(decision.subject)
        # `holder` is a counter that each transfer raises. Without an earlier value, there was no transfer.
        if registration is None or version_before(registration.holder, registration.holder_skips) == 0:
            return
        # A decision dated in the future came from a wrong clock, so its time cannot show what happened first.
        decided_ms = 0 if decision.log_time_ms > self._clock.now_ms() else decision.log_time_ms
        # The history needs to be read only if the registration has changed since the decision.
        if registration.changed_ms >= decided_ms and not await self._had_same_holder(registration, decision):
            raise Problem("link_replaced")

    async def _had_same_holder(self, registration: Registration, decision: Decision) -> bool:
        """Whether the ledger shows that the current holder already had the registration at this decision.
        Compares offsets, because several decisions can have the same timestamp."""
        async for earlier_decision, result_fact in history_of(
            self._queries, registration.event, registration.person
        ):
            if earlier_decision.offset >= decision.offset:
                break
            earlier = result_fact.fact.registration if result_fact else None
            if earlier is not None and (earlier.id, earlier.holder) == (registration.id, registration.holder):
                return True
        return False
