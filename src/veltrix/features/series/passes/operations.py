"""API operations on a purchased pass: read its balance, book a visit, correct it, or withdraw from buying it.

Ada buys a ten-visit pass for a weekly class. The pass is a registration at a separate event that only sells
passes. Each class that she books with it uses up one visit, and gives her another registration, at that
occurrence of the series.

In each operation, `access.registration` is the pass, and `access.cached_event` is the event that sold it.
`access.link` is the holder's secret link, or None if the organizer calls.
"""

from __future__ import annotations

from typing import Annotated, Final

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.domain import limits
from veltrix.domain.commands import CorrectPass
from veltrix.domain.identifiers import EVENT, is_id
from veltrix.domain.orders.registration import Registration, RegistrationStatus
from veltrix.domain.outcomes import Refusal
from veltrix.domain.passes import (
    may_withdraw,
    pass_state,
    pass_terms_of,
    total_visits,
    valid_until_ms,
    visits_left,
    withdrawal_ends_ms,
)
from veltrix.domain.seats.hall import hall_of
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.registrations.actions import RegistrationOperations
from veltrix.features.series.passes.gifts import Gifts
from veltrix.features.series.passes.visits import ROUTE, Visit, VisitIn, VisitStage
from veltrix.features.series.passes.visits import PassVisits as Visits
from veltrix.formats.encoding.schema_names import published_as
from veltrix.foundation.commands.event_cache import CachedEvent
from veltrix.foundation.commands.submitter import CommandSubmitter, RequestIdentity
from veltrix.foundation.jobs.system_commands import FENCED
from veltrix.foundation.records.store import Record
from veltrix.foundation.schemas.access_codes import Instant
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.foundation.schemas.registration_requests import parse_instant
from veltrix.foundation.schemas.registration_responses import Changed, format_timestamp
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.links import Links
from veltrix.foundation.web.operations import (
    PUBLIC,
    REGISTRATION_CHANGE_ERRORS,
    REGISTRATION_READ_ERRORS,
    Idempotency,
    Operation,
)
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.requests import HttpRequest, JsonResponse
from veltrix.ports.access import Scope
from veltrix.ports.queries import EventView, Queries
from veltrix.ports.system import Clock
from veltrix.ports.vault import Vault

BEGIN_EARLY_QUESTION: Final = "begin"
"""The key of the question whether the buyer wants to use the pass before the withdrawal period ends."""


class VisitOut(msgspec.Struct):
    """A visit, with the link of its registration. While it is `taking`, repeat the request."""

    id: str
    event: str
    state: VisitStage
    link: str | None
    url: str | None
    idempotency_key: str | UnsetType = UNSET


@published_as("CardOut")
class PassOut(msgspec.Struct):
    """The balance of a pass. `begins_at`: dates before that cannot be booked, because the buyer can still
    withdraw and did not ask to begin at once. `withdraw_until` is null once it is too late for that."""

    visits: int
    used: int
    left: int
    valid_until: str
    begins_at: str | None
    withdraw_until: str | None
    items: list[VisitOut]
    next_cursor: str | None = None


@published_as("CardChange")
class PassChange(msgspec.Struct, forbid_unknown_fields=True):
    """A correction to a pass. `more` adds visits, or removes them if negative. Without `valid_until`, the
    original expiry applies."""

    more: Annotated[int, Meta(ge=-limits.PASS_VISITS_MAX, le=limits.PASS_VISITS_MAX)] = 0
    valid_until: Instant | None = None


class WithdrawBody(msgspec.Struct, forbid_unknown_fields=True):
    """Withdraw from the contract."""


class PassOperations:
    def __init__(
        self,
        vault: Vault,
        clock: Clock,
        links: Links,
        queries: Queries,
        submitter: CommandSubmitter,
        registrations: RegistrationOperations,
        visits: Visits,
        gifts: Gifts,
    ) -> None:
        self._vault = vault
        self._clock = clock
        self._links = links
        self._queries = queries
        self._submitter = submitter
        self._registrations = registrations
        self.visits = visits
        self.gifts = gifts

    @Operation(
        "GET",
        "/v1/registrations/{ref}/visits",
        "readCard",
        "Read the remaining visits of a pass",
        PUBLIC,
        scope=Scope.READ,
        open_to=Audience.CONTACT,
        returns="The pass and its visits, the newest first",
        problems=(*REGISTRATION_READ_ERRORS, "no_card"),
    )
    async def read(self, access: RegistrationAccess) -> PassOut:
        return await self.pass_out(access)

    @Operation(
        "POST",
        "/v1/registrations/{ref}/visits",
        "useCard",
        "Book a date with a pass",
        PUBLIC,
        "Creates a separate registration for the date. If it is cancelled in time, the visit is credited to"
        " the pass.",
        scope=Scope.WRITE,
        open_to=Audience.CONTACT,
        replay="use",
        example={"event": EVENT + "1" * 32},
        returns="The visit",
        problems=(
            *REGISTRATION_CHANGE_ERRORS,
            "no_card",
            "card_too_early",
            "person_erased",
            Refusal.UNKNOWN_EVENT,
            Refusal.NOT_CONFIRMED,
            Refusal.TEST_MODE_TICKET,
            Refusal.PASS_USED_UP,
            Refusal.NOT_OPEN,
            Refusal.WINDOW_NOT_OPEN_YET,
            Refusal.WINDOW_OVER,
            Refusal.ACCESS_CODE_REQUIRED,
            Refusal.MEMBERSHIP_REQUIRED,
            Refusal.UNKNOWN_TICKET_TYPE,
            Refusal.TICKET_TYPE_NOT_ON_SALE,
            Refusal.SLOT_NOT_OFFERED,
            Refusal.ADDON_NOT_ALLOWED,
            Refusal.PAYMENT_REFUSED,
            Refusal.ALREADY_REGISTERED,
            Refusal.TICKETS_PER_PERSON,
            Refusal.FULL,
        ),
    )
    async def use(self, request: HttpRequest, body: VisitIn, access: RegistrationAccess) -> VisitOut:
        identity = self._submitter.request_identity(request, ROUTE, access.link)
        return await self._visit_out(await self.book_visit(access, identity, body), access.registration)

    async def occurrence_for(self, access: RegistrationAccess, event_id: str) -> EventView:
        """Load an event, and raise `Problem` unless it is an occurrence of the pass's series."""
        _require_pass(access)
        view = await self._queries.event(event_id) if is_id(EVENT, event_id) else None
        pass_series = access.cached_event.event.spec.series
        event_series = view and view.event.spec.series
        if (
            not (view and pass_series and event_series and pass_series.id == event_series.id)
            # The event that sells passes belongs to the series too, but is not an occurrence.
            or event_id == access.registration.event
        ):
            raise Problem(Refusal.UNKNOWN_EVENT.value)
        return view

    async def book_visit(
        self, access: RegistrationAccess, request: RequestIdentity, choice: VisitIn
    ) -> Record[Visit]:
        """Book an occurrence for the holder of a pass. Raises `Problem`."""
        visit_pass = access.registration
        occurrence = await self.occurrence_for(access, choice.event)
        if choice.seat and not ((hall := hall_of(occurrence.event.spec)) and choice.seat in hall.seats):
            raise invalid_body(FieldFault("/spot", "no_spot"))
        (decrypted,) = await decrypt_registrations(self._vault, [visit_pass])
        if decrypted.person is None:
            raise Problem("person_erased")
        begins_ms = self.earliest_start_ms(
            access, begins_early=decrypted.person.answers.get(BEGIN_EARLY_QUESTION) is True
        )
        # The withdrawal period restricts only the holder. The organizer may book any occurrence.
        if access.link is not None and occurrence.event.spec.has_begun(begins_ms - 1):
            raise Problem("card_too_early")
        visit = await self.visits.use(request, visit_pass, choice)
        if visit.value.refusal == FENCED:  # the visit was abandoned; a retry starts a new one
            raise Problem("unavailable").retry_after(1)
        # No seat was booked, for example because the occurrence is full, and the pass keeps the visit.
        if visit.value.stage is VisitStage.RETURNED and visit.value.refusal:
            raise Problem(visit.value.refusal)
        return visit

    def earliest_start_ms(self, access: RegistrationAccess, *, begins_early: bool) -> int:
        """Return the earliest start of an occurrence that the pass can book, or 0 if there is no limit.

        The limit is the end of the legal withdrawal period, unless the buyer asked to begin early.
        """
        spec = access.cached_event.event.spec
        visit_pass = access.registration
        ends_ms = withdrawal_ends_ms(spec, visit_pass)
        return 0 if begins_early or self._clock.now_ms() >= ends_ms else ends_ms

    @Operation(
        "POST",
        "/v1/registrations/{ref}/card",
        "correctCard",
        "Correct a pass (organizers only)",
        PUBLIC,
        "Sets how many more or fewer visits the pass has than were bought, and until when it is valid. It "
        "replaces an earlier correction, so send both.",
        scope=Scope.WRITE,
        open_to=Audience.NOBODY,
        idempotency=Idempotency.COMMAND,
        awaits_decision=True,
        etag=True,
        if_match=True,
        example={"more": 1},
        returns="The registration after the change",
        problems=(*REGISTRATION_CHANGE_ERRORS, "organizers_only", "no_card"),
    )
    async def correct(
        self, request: HttpRequest, body: PassChange, access: RegistrationAccess
    ) -> JsonResponse[Changed]:
        _require_pass(access)
        until_ms = None if body.valid_until is None else parse_instant(body.valid_until)
        if body.valid_until is not None and until_ms is None:
            raise invalid_body(FieldFault("/valid_until", "no_time"))
        command = CorrectPass(access.registration.id, body.more, until_ms)
        return await self._registrations.submit_action(request, "card", access, command, body)

    @Operation(
        "POST",
        "/v1/registrations/{ref}/withdraw",
        "withdraw",
        "Withdraw from the purchase of a pass",
        PUBLIC,
        "Possible for 14 days after the purchase. The price is refunded, less past visits. Tickets for "
        "later dates are cancelled, even if they were transferred. So is a pass that the buyer has "
        "given away, unless a visit is booked.",
        scope=Scope.WRITE,
        open_to=Audience.CONTACT,
        idempotency=Idempotency.COMMAND,
        awaits_decision=True,
        etag=True,
        if_match=True,
        example={},
        body_required=False,
        returns="The registration after the change",
        problems=(
            *REGISTRATION_CHANGE_ERRORS,
            "no_card",
            Refusal.ORGANIZER_MUST_CHANGE,
        ),
    )
    async def withdraw(
        self, request: HttpRequest, body: WithdrawBody, access: RegistrationAccess
    ) -> JsonResponse[Changed]:
        _require_pass(access)
        # If If-Match fails, `submit_action` refuses the request below, so the gifts must stay untouched too.
        accepted_versions = request.if_match()
        if accepted_versions is None or access.registration.version in accepted_versions:
            await self.gifts.withdraw(access)
        command = await self.visits.build_withdrawal(access.cached_event, access.registration)
        return await self._registrations.submit_action(request, "withdraw", access, command, body)

    async def pass_out(self, access: RegistrationAccess) -> PassOut:
        """The balance of a pass, with its visits; a holder sees only their own. Raises `Problem`."""
        _require_pass(access)
        visit_pass = access.registration
        cached_event = access.cached_event
        now_ms = self._clock.now_ms()
        spec = cached_event.event.spec
        (decrypted,) = await decrypt_registrations(self._vault, [visit_pass])
        begins_early = (
            decrypted.person is not None and decrypted.person.answers.get(BEGIN_EARLY_QUESTION) is True
        )
        begins_ms = self.earliest_start_ms(access, begins_early=begins_early)
        list_visits = self.visits.used_visits if access.link is None else self.visits.holder_visits
        visits = await list_visits(cached_event.event.organizer, visit_pass)
        return PassOut(
            visits=total_visits(spec, visit_pass),
            used=len(pass_state(visit_pass).uses),
            left=visits_left(spec, visit_pass) if visit_pass.status is RegistrationStatus.CONFIRMED else 0,
            valid_until=format_timestamp(valid_until_ms(spec, visit_pass)),
            begins_at=format_timestamp(begins_ms) if begins_ms else None,
            withdraw_until=format_timestamp(withdrawal_ends_ms(spec, visit_pass))
            if may_withdraw(spec, visit_pass, now_ms)
            else None,
            items=[await self._visit_out(visit, visit_pass) for visit in visits],
        )

    async def _visit_out(self, record: Record[Visit], visit_pass: Registration) -> VisitOut:
        visit = record.value
        ticket = await self.visits.holder_ticket(visit, visit_pass)
        link = None if ticket is None else self._links.signer.link(ticket.id, ticket.holder)
        url = None if link is None else self._links.page(link)
        return VisitOut(id=record.id, event=visit.date, state=visit.stage, link=link, url=url)


def _require_pass(access: RegistrationAccess) -> None:
    cached_event: CachedEvent = access.cached_event
    if not pass_terms_of(cached_event.event.spec, access.registration):
        raise Problem("no_card")
