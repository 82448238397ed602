"""Reads the decision of a command by its receipt."""

from __future__ import annotations

from veltrix.commands.consistent_reads import wait_for_consistency
from veltrix.commands.gateway import Queued, Settled
from veltrix.commands.settings import LiveSettings
from veltrix.commands.submitter import CommandSubmitter
from veltrix.domain import limits
from veltrix.domain.credentials import Receipt
from veltrix.domain.identifiers import REGISTRATION
from veltrix.domain.outcomes import Decision, Outcome, Refusal
from veltrix.domain.registration import Registration
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock
from veltrix.schemas.events import EventOut
from veltrix.schemas.registration_responses import Changed, CheckedIn, Erased, Registered
from veltrix.web.authorization import Who
from veltrix.web.headers import preference
from veltrix.web.links import OFFSET_UNKNOWN, Links
from veltrix.web.operations import PUBLIC, STRONG, Operation, Shape
from veltrix.web.problems import Problem
from veltrix.web.requests import Answer, Call


class Decisions:
    """Handlers of decisions."""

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
        open_to=Who.SENDER,
        waits=True,
        query=(STRONG,),
        problems=("unknown_decision", "key_reused", *Refusal),
        answers={200: Shape((Registered, Changed, EventOut, CheckedIn, Erased), meaning="The decision")},
    )
    async def read(self, call: Call) -> Answer:
        """The decision; or 202 with the place in line if there is none when the wait is over."""
        receipt, fingerprint = self.receipt(call)
        await wait_for_consistency(self._queries, call.query("consistency"))
        preferred = preference(call.headers.get(b"prefer"))
        wait_s = self._submitter.gateway.wait_default_s if preferred.wait_s is None else preferred.wait_s
        settled = await self.settled(receipt, fingerprint, wait_s)
        if settled is None:
            progress = self._submitter.gateway.progress[receipt.partition]
            queued = Queued(receipt.partition, receipt.offset, progress.place(receipt.offset))
            answer = self._submitter.undecided(queued, receipt.command, fingerprint)
        else:
            answer = await self._submitter.decided(call, settled)
            answer.status = 200
        if preferred.applied:
            answer.headers.append((b"preference-applied", preferred.applied))
        return answer

    def receipt(self, call: Call) -> tuple[Receipt, str]:
        """The receipt in the path, and the beginning of the request's fingerprint. Raises `Problem`
        unknown_decision."""
        found = self._links.read_receipt(call.params["token"])
        if found is None or found[0].partition >= len(self._submitter.gateway.progress):
            raise Problem("unknown_decision")
        return found

    async def settled(self, receipt: Receipt, fingerprint: str, wait_s: float) -> Settled | None:
        """Wait for the decision; None when the wait is over. Raises `Problem`."""
        reply = self._submitter.gateway.watch(receipt.command)
        try:
            settled = await self._read(receipt, fingerprint)
            if (
                settled is not None
                or wait_s <= 0
                or self._submitter.gateway.held >= self._settings.current.held_requests_max
            ):
                return settled
            self._submitter.gateway.held += 1
            try:
                await self._submitter.gateway.wait_until_passed(
                    receipt.partition, receipt.offset, reply, wait_s
                )
            finally:
                self._submitter.gateway.held -= 1
            return await self._read(receipt, fingerprint)
        finally:
            self._submitter.gateway.unwatch(receipt.command, reply)

    async def _read(self, receipt: Receipt, fingerprint: str) -> Settled | None:
        """Read the ledger. If the partition has passed the command without a decision, it was never
        appended."""
        settled = await self._submitter.gateway.first_decision(receipt.command, fingerprint)
        if settled is not None:
            settled.replayed = receipt.offset not in (settled.decision.offset, OFFSET_UNKNOWN)
            if settled.own is None and settled.decision.outcome is Outcome.ACCEPTED:
                await self._check_holder(settled.decision)
            return settled
        if receipt.offset < self._submitter.gateway.progress[receipt.partition].next_offset:
            head = await self._queries.head(receipt.partition)
            settled = await self._submitter.gateway.first_decision(receipt.command, fingerprint)
            if settled is None and head is not None and head.next_offset > receipt.offset:
                raise Problem("unknown_decision")
        return settled

    async def _check_holder(self, decision: Decision) -> None:
        """A command that changed nothing is answered with the present registration. Raises `Problem`
        link_replaced if it was transferred since: the former holder must not see it."""
        if not decision.subject.startswith(REGISTRATION):
            return
        registration = await self._queries.registration(decision.subject)
        if registration is None or registration.holder == 1:
            return
        # A decision in the future followed a wrong clock, and its time says nothing about the order.
        before_ms = 0 if decision.log_time_ms > self._clock.now_ms() else decision.log_time_ms
        if registration.changed_ms >= before_ms and not await self._had_same_holder(registration, decision):
            raise Problem("link_replaced")

    async def _had_same_holder(self, registration: Registration, decision: Decision) -> bool:
        """Whether the ledger shows that the present holder already had the registration at this decision.
        Compares offsets, because several decisions can have the same timestamp."""
        queries, after = self._queries, -1
        while after < decision.offset:
            page = await queries.history(registration.event, registration.person, after, limits.PAGE_MAX_ROWS)
            if not page:
                break
            for earlier, answer in page:
                state = answer.fact.registration if answer and earlier.offset < decision.offset else None
                if state is not None and (state.id, state.holder) == (registration.id, registration.holder):
                    return True
            after = page[-1][0].offset
        return False
