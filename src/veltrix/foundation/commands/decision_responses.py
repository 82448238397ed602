"""Builds the API's response to a write request that was accepted.

A request such as "cancel this registration" is queued as a command. Processing it stores a decision (accepted
or refused) and, if anything changed, a fact with a copy of the changed registration or event. The response is
built from that copy, so a client that retries an hour later sees the result of its own request.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any

from msgspec import UNSET

from veltrix.domain.accounts.journal import EntryKind
from veltrix.domain.credentials import Signer
from veltrix.domain.money.orders import order_of
from veltrix.domain.orders.registration import Registration, RegistrationStatus
from veltrix.domain.slots.schedule import ticket_schedule
from veltrix.domain.statement import statement_of
from veltrix.formats.encoding.requested_files import unanswered_by_ticket
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.commands.gateway import DecidedCommand
from veltrix.foundation.commands.waitlist_positions import WaitlistPositions
from veltrix.foundation.records.notes import NoteStore
from veltrix.foundation.schemas.events import event_out
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.foundation.schemas.registration_responses import (
    Changed,
    CheckedIn,
    Erased,
    Registered,
    RegistrationOut,
    add_addon_positions,
    add_details,
    add_holder_balance,
    add_organizer_balance,
    add_payments,
    attendee_out,
    balance_out,
    check_ins_out,
    decision_ref,
    format_timestamp,
    hide_former_tickets,
    opening_balance_out,
    registration_out,
    row_out,
)
from veltrix.foundation.web.authentication import has_scope
from veltrix.foundation.web.headers import etag
from veltrix.foundation.web.links import Links
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import JsonResponse, json_response
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.errors import PortError
from veltrix.ports.queries import Queries
from veltrix.ports.vault import Vault

EVENT_COMMAND_KINDS = (
    "create_event", "change_event", "open_event", "close_event", "cancel_event", "end_event", "move_day",
    "cancel_day", "give_up_beacon",
)  # fmt: skip
REGISTRATION_COMMAND_KINDS = (
    "confirm_hold", "extend_hold", "release_hold", "cancel", "move", "transfer", "change_answers",
    "choose_addon", "record_payment", "open_payment", "add_ticket", "return_money", "change_spots",
    "issue_invoice", "correct_card", "withdraw", "reverse_payment", "record_refund", "begin_refund",
    "end_refund", "settle_account", "leave_occurrence", "join_occurrence", "approve", "decline",
    "refund_day", "verify_entry", "remove_attendee", "end_ticket",
)  # fmt: skip


class DecisionResponses:
    def __init__(
        self,
        queries: Queries,
        vault: Vault,
        signer: Signer,
        links: Links,
        waitlists: WaitlistPositions,
        event_cache: EventCache,
        notes: NoteStore,
    ) -> None:
        self._queries = queries
        self._vault = vault
        self._signer = signer
        self._links = links
        self._waitlists = waitlists
        self._event_cache = event_cache
        self._notes = notes
        self._builders_by_kind: dict[
            str, Callable[[DecidedCommand, str | None], Awaitable[JsonResponse[Any]]]
        ] = {
            "check_in": self._check_in_response,
            "erase_person": self._erasure_response,
            "delete_event": self._deletion_response,
        }

    async def build(
        self, decided: DecidedCommand, generated_key: str | None, api_key: ApiKey | None
    ) -> JsonResponse[Any]:
        """Build the response for the command's kind.

        `generated_key` is the Idempotency-Key that the server chose if the client sent none. The response
        includes it so that the client can retry.

        Only an organizer with an `api_key` for the event sees a registration's personal data. Anybody else
        may have transferred the ticket since the request, and could still read this response.
        """
        decision = decided.decision
        if api_key and not (
            api_key.organizer == decision.organizer and api_key.can_access_event(decision.event)
        ):
            api_key = None
        if decision.kind == "register":
            return await self._new_registration_response(decided, generated_key, api_key)
        if decision.kind in REGISTRATION_COMMAND_KINDS:
            return await self._change_response(decided, generated_key, api_key)
        if decision.kind in EVENT_COMMAND_KINDS:
            return await self._event_response(decided, generated_key, api_key)
        return await self._builders_by_kind[decision.kind](decided, generated_key)

    async def _add_organizer_fields(
        self, body: RegistrationOut, registration: Registration, api_key: ApiKey
    ) -> None:
        """Add the fields that the API key may read. They are left out if a store is unavailable."""
        if not has_scope(api_key, Scope.READ):
            return
        with suppress(PortError):
            event = (await self._event_cache.find(registration.event)).event
            add_payments(add_details(body, registration, event.spec), statement_of(event, registration), {})
            # Add the decrypted personal data to `body`.
            row_out(body, *await decrypt_registrations(self._vault, [registration]))
            await self._notes.add_to(event.organizer, [body])

    async def _new_registration_response(
        self, decided: DecidedCommand, generated_key: str | None, api_key: ApiKey | None
    ) -> JsonResponse[Any]:
        """Build the response for a new registration, with the holder's secret link to it."""
        result_fact = decided.result_fact
        assert result_fact is not None, "an accepted registration always produces a fact"
        registration = result_fact.fact.registration
        assert registration is not None, "the fact contains the new registration"
        ahead_on_waitlist = None
        if registration.status is RegistrationStatus.WAITLISTED:
            ahead_on_waitlist = await self._waitlists.ahead(registration, result_fact.partition)
        # `holder` is a counter of transfers, so the link stops working when the registration is transferred.
        link = self._signer.link(registration.id, registration.holder)
        registration_body = add_details(
            registration_out(registration, self._signer, ahead_on_waitlist), registration
        )
        registration_body.payment = opening_balance_out(registration)
        if api_key:
            registration_body.order = order_of(registration)
            await self._add_organizer_fields(registration_body, registration, api_key)
        if registration.addons():
            add_addon_positions(
                registration_body, await self._waitlists.addons_ahead(registration, result_fact.partition)
            )
        body = Registered(
            registration_body,
            link,
            self._links.page(link),
            decision_ref(decided.decision),
        )
        if generated_key is not None:
            body.idempotency_key = generated_key
        return json_response(body, 201, [(b"location", f"/v1/registrations/{link}".encode())])

    async def _event_response(
        self, decided: DecidedCommand, generated_key: str | None, api_key: ApiKey | None
    ) -> JsonResponse[Any]:
        """Build the response for an event that was created or changed."""
        result_fact, decision = decided.result_fact, decided.decision
        event = result_fact.fact.event_after if result_fact is not None else None
        if event is None:  # the command changed nothing
            view = await self._queries.event(decision.event)
            if view is None:
                raise Problem("unknown_event")
            event = view.event
        created = decision.kind == "create_event"
        headers = [(b"etag", etag(event.version))]
        if created:
            headers.append((b"location", f"/v1/events/{event.id}".encode()))
        if generated_key is not None:
            headers.append((b"idempotency-key", f'"{generated_key}"'.encode()))
        # `hashes` holds the key that decrypts the event's access codes, which only the organizer may read.
        hashes = None
        if event.spec.access_codes and api_key and has_scope(api_key, Scope.READ):
            with suppress(PortError, Problem):  # a repeated request may find the event deleted
                hashes = (await self._event_cache.find(event.id)).hashes
        body = event_out(event, self._links.event_page(event.id), full=True, hashes=hashes)
        return json_response(body, 201 if created else 200, headers)

    async def _deletion_response(
        self, decided: DecidedCommand, generated_key: str | None
    ) -> JsonResponse[Any]:
        return JsonResponse(204)

    async def _change_response(
        self, decided: DecidedCommand, generated_key: str | None, api_key: ApiKey | None
    ) -> JsonResponse[Any]:
        """Build the response for a changed registration."""
        result_fact, decision = decided.result_fact, decided.decision
        registration = result_fact.fact.registration if result_fact is not None else None
        # Without a signer, the response has no ticket QR codes. A former holder must not get valid codes:
        # neither after a transfer, nor from the current registration, which is read if nothing changed.
        ticket_signer = None if registration is None or decision.kind == "transfer" else self._signer
        if registration is None:
            registration = await self._queries.registration(decision.subject)
            if registration is None:
                raise Problem("unknown_registration")
            # Clients read the codes with an empty patch. Without a later change, the holder is the same.
            if decision.kind == "change_answers" and registration.changed_ms < decision.log_time_ms:
                ticket_signer = self._signer
        registration_body = add_details(registration_out(registration, ticket_signer), registration)
        add_balance = add_organizer_balance if api_key else add_holder_balance
        add_balance(registration_body, (await self._event_cache.find(registration.event)).event, registration)
        body = Changed(registration_body, decision_ref(decision))
        if api_key:
            await self._add_organizer_fields(registration_body, registration, api_key)
            journal_entries = result_fact.fact.entries if result_fact else ()
            body.payment = next(
                (entry.payment for entry in journal_entries if entry.kind is EntryKind.PAYMENT), UNSET
            )
        else:
            hide_former_tickets(registration_body, registration)
        if generated_key is not None:
            body.idempotency_key = generated_key
        return json_response(body, 200, [(b"etag", etag(registration.version))])

    async def _check_in_response(
        self, decided: DecidedCommand, generated_key: str | None
    ) -> JsonResponse[Any]:
        """Build the response to a scan at the door: who is admitted, to what, and what is left to pay."""
        result_fact = decided.result_fact
        assert result_fact is not None and result_fact.fact.registration is not None, (
            "an accepted check-in produces a fact with the registration"
        )
        registration, ticket_number = result_fact.fact.registration, result_fact.fact.ticket_number
        ((index, ticket),) = registration.indexed([registration.item(ticket_number)])
        (personal_data,) = await decrypt_registrations(self._vault, [registration])
        checked_in_at = None if ticket.checked_in_ms is None else format_timestamp(ticket.checked_in_ms)
        event = (await self._event_cache.find(registration.event)).event
        body = CheckedIn(
            registration=registration.id,
            ticket_number=ticket.number,
            ticket_type=ticket.ticket_type,
            checked_in_at=checked_in_at,
            attendee=attendee_out(registration, index, personal_data),
            decision=decision_ref(decided.decision),
            addons=[
                type_key
                for type_key in registration.admitted_to(ticket.number)
                if type_key != ticket.ticket_type
            ]
            or UNSET,
            payment=balance_out(registration, statement_of(event, registration)),
            check_ins=check_ins_out(ticket),
            slots=[
                entry.slot.key for entry in ticket_schedule(event.spec, registration, ticket) if entry.slot
            ]
            or UNSET,
            seat=ticket.seat,
            unanswered=unanswered_by_ticket(event.spec.form, registration, personal_data).get(
                ticket.number, UNSET
            ),
        )
        return json_response(body)

    async def _erasure_response(
        self, decided: DecidedCommand, generated_key: str | None
    ) -> JsonResponse[Any]:
        """Build the response to the erasure of a person's data."""
        body = Erased(True, decided.decision.event, decision_ref(decided.decision))
        if generated_key is not None:
            body.idempotency_key = generated_key
        return json_response(body)
