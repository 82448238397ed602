"""Makes the responses to accepted commands."""

from __future__ import annotations

from collections.abc import Awaitable, Callable

from msgspec import UNSET

from veltrix.commands.gateway import Settled
from veltrix.commands.waitlist_positions import WaitlistPositions
from veltrix.domain.credentials import Signer
from veltrix.domain.registration import RegistrationStatus
from veltrix.ports.queries import Queries
from veltrix.ports.vault import Vault
from veltrix.schemas.events import event_out
from veltrix.schemas.personal_data import decrypt_registrations
from veltrix.schemas.registration_responses import (
    Changed,
    CheckedIn,
    Erased,
    Registered,
    add_details,
    add_places,
    attendee_of,
    balance,
    check_ins_out,
    decision_ref,
    registration_out,
    time_of,
)
from veltrix.web.headers import etag
from veltrix.web.links import Links
from veltrix.web.problems import Problem
from veltrix.web.requests import Answer, json_answer

EVENT_KINDS = ("create_event", "change_event", "open_event", "close_event", "cancel_event", "end_event")
REGISTRATION_KINDS = (
    "confirm_hold", "extend_hold", "release_hold", "cancel", "move", "transfer", "change_answers",
    "choose_addon", "record_payment", "open_payment", "add_ticket", "return_money",
    "issue_invoice", "correct_card", "withdraw",
)  # fmt: skip


class DecisionResponses:
    """Makes the response to a decision; repeated requests get the same one."""

    def __init__(
        self, queries: Queries, vault: Vault, signer: Signer, links: Links, waitlists: WaitlistPositions
    ) -> None:
        self._queries = queries
        self._vault = vault
        self._signer = signer
        self._links = links
        self._waitlists = waitlists
        self._by_kind: dict[str, Callable[[Settled, str | None], Awaitable[Answer]]] = {
            "register": self._registered,
            "check_in": self._checked_in,
            "erase_person": self._erased,
            "delete_event": self._deleted,
            **dict.fromkeys(EVENT_KINDS, self._event),
            **dict.fromkeys(REGISTRATION_KINDS, self._changed),
        }

    async def make(self, settled: Settled, made_key: str | None) -> Answer:
        """The response to an accepted command. `made_key`: the Idempotency-Key that the server generated, if
        any."""
        return await self._by_kind[settled.decision.kind](settled, made_key)

    async def _registered(self, settled: Settled, made_key: str | None) -> Answer:
        """A new registration with its link."""
        own = settled.own
        assert own is not None, "a registration has its fact"
        registration = own.fact.registration
        assert registration is not None, "a registration has its fact"
        ahead = None
        if registration.status is RegistrationStatus.WAITLISTED:
            ahead = await self._waitlists.ahead(registration, own.partition)
        link = self._signer.link(registration.id, registration.holder)
        made = registration_out(registration, self._signer, ahead)
        if len(registration.seats) > 1:  # an add-on is not the only seat
            add_places(made, await self._waitlists.addons_ahead(registration, own.partition))
        body = Registered(
            made,
            link,
            self._links.page(link),
            decision_ref(settled.decision),
        )
        if made_key is not None:
            body.idempotency_key = made_key
        return json_answer(body, 201, [(b"location", f"/v1/registrations/{link}".encode())])

    async def _event(self, settled: Settled, made_key: str | None) -> Answer:
        """An event that was created or changed."""
        own, decision = settled.own, settled.decision
        event = own.fact.event_after if own is not None else None
        if event is None:  # the command changed nothing
            view = await self._queries.event(decision.event)
            if view is None:
                raise Problem("unknown_event")
            event = view.event
        created = decision.kind == "create_event"
        headers = [(b"etag", etag(event.version))]
        if created:
            headers.append((b"location", f"/v1/events/{event.id}".encode()))
        if made_key is not None:
            headers.append((b"idempotency-key", f'"{made_key}"'.encode()))
        out = event_out(event, self._links.event_page(event.id), full=True)
        return json_answer(out, 201 if created else 200, headers)

    async def _deleted(self, settled: Settled, made_key: str | None) -> Answer:
        return Answer(204)

    async def _changed(self, settled: Settled, made_key: str | None) -> Answer:
        """A registration that was changed.

        It has ticket codes, with two exceptions. The response to a transfer goes to the former holder. And if
        the command changed nothing, the present registration is read, which may belong to somebody else by
        now.
        """
        own, decision = settled.own, settled.decision
        registration = own.fact.registration if own is not None else None
        tickets = None if registration is None or decision.kind == "transfer" else self._signer
        if registration is None:
            registration = await self._queries.registration(decision.subject)
            if registration is None:
                raise Problem("unknown_registration")
        out = add_details(registration_out(registration, tickets), registration)
        body = Changed(out, decision_ref(decision))
        if made_key is not None:
            body.idempotency_key = made_key
        return json_answer(body, 200, [(b"etag", etag(registration.version))])

    async def _checked_in(self, settled: Settled, made_key: str | None) -> Answer:
        own = settled.own
        assert own is not None and own.fact.registration is not None, "a check-in has its fact"
        registration, number = own.fact.registration, own.fact.seat
        index, seat = next(
            (index, seat) for index, seat in enumerate(registration.seats) if seat.number == number
        )
        (opened,) = await decrypt_registrations(self._vault, [registration])
        at = None if seat.checked_in_ms is None else time_of(seat.checked_in_ms)
        body = CheckedIn(
            registration.id,
            seat.number,
            seat.category,
            at,
            attendee_of(registration, index, opened),
            decision_ref(settled.decision),
            [key for key in registration.admitted_to(seat.number) if key != seat.category] or UNSET,
            balance(registration),
            check_ins_out(seat),
        )
        return json_answer(body)

    async def _erased(self, settled: Settled, made_key: str | None) -> Answer:
        body = Erased(True, settled.decision.event, decision_ref(settled.decision))
        if made_key is not None:
            body.idempotency_key = made_key
        return json_answer(body)
