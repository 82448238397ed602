"""Approves or declines an application: POST /v1/registrations/{ref}/approve and /decline.

An application is a registration that needs the organizer's approval. Its `person` is the keyed hash of the
applicant's e-mail address.
"""

from __future__ import annotations

from typing import Annotated

import msgspec
from msgspec import UNSET, Meta, UnsetType

from veltrix.domain import limits
from veltrix.domain.commands import Approve, Decline
from veltrix.domain.orders.registration import EncryptedPayload, RegistrationStatus
from veltrix.domain.outcomes import Refusal
from veltrix.domain.values import replace
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.registrations.actions import RegistrationOperations, change_operation
from veltrix.formats.formatting.sanitizing import sanitize_multiline
from veltrix.foundation.commands.submitter import CommandSubmitter, RequestIdentity
from veltrix.foundation.schemas.personal_data import decrypt_payloads
from veltrix.foundation.schemas.registration_responses import Changed
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, JsonResponse
from veltrix.ports.vault import Vault

DeclineNote = Annotated[str, Meta(max_length=limits.DECLINE_NOTE_MAX_CHARS)]


class ApproveBody(msgspec.Struct, forbid_unknown_fields=True):
    """Approve an application."""

    ahead_of_waitlist: bool | UnsetType = UNSET


class DeclineBody(msgspec.Struct, forbid_unknown_fields=True):
    """Decline an application. The applicant reads the `note` in their mail and on their page."""

    note: DeclineNote = ""


_PROBLEMS = (Refusal.NOT_APPLIED, Refusal.EVENT_ENDED, "organizers_only")


class ApplicationOperations:
    def __init__(
        self,
        vault: Vault,
        submitter: CommandSubmitter,
        registrations: RegistrationOperations,
    ) -> None:
        self._vault = vault
        self._submitter = submitter
        self._registrations = registrations

    @change_operation(
        "approve",
        "Approve an application (organizers only)",
        "The registration is confirmed, or held for `approval_days` until it is paid. Without free seats it"
        " joins the end of the waitlist. If that is not possible, nothing changes. A declined application"
        " can be approved too. With `ahead_of_waitlist`, an application or a waitlisted registration gets its"
        " seats at once.",
        Audience.NOBODY,  # nobody without an API key
        {},  # the example body
        *_PROBLEMS,
        Refusal.DRAW_HAS_PRIORITY,
        Refusal.FULL,
        Refusal.ALREADY_REGISTERED,
        Refusal.TICKETS_PER_PERSON,
        Refusal.ACCESS_CODE_USED_UP,
        Refusal.TICKET_TYPE_NOT_ON_SALE,
        "person_erased",
        Refusal.WAITLIST_FULL,
        body_required=False,
    )
    async def approve(
        self, request: HttpRequest, body: ApproveBody, access: RegistrationAccess
    ) -> JsonResponse[Changed]:
        registration = access.registration
        command = Approve(registration.id)
        if registration.status is RegistrationStatus.DECLINED:
            # Erased data decrypts to None.
            if None in await decrypt_payloads(self._vault, registration.event, [registration.payload]):
                raise Problem("person_erased")
            command = Approve(registration.id, declined_person=registration.person)
        if body.ahead_of_waitlist:
            command = replace(command, ahead_of_waitlist=True, contact=registration.person)
        return await self._registrations.submit_action(request, "approve", access, command, body)

    @change_operation(
        "decline",
        "Decline an application (organizers only)",
        "The applicant is notified, and can apply again.",
        Audience.NOBODY,  # nobody without an API key
        {"note": "We hope to see you next year."},
        *_PROBLEMS,
        body_required=False,
    )
    async def decline(
        self, request: HttpRequest, body: DeclineBody, access: RegistrationAccess
    ) -> JsonResponse[Changed]:
        identity = self._registrations.build_request(request, "POST", "decline", access)
        note = sanitize_multiline(body.note).strip()
        payload = await self._encrypt_with_note(access, identity, note) if note else None
        command = Decline(access.registration.id, access.registration.person, payload)
        return await self._registrations.submit(request, identity, access, command, body)

    async def _encrypt_with_note(
        self, access: RegistrationAccess, identity: RequestIdentity, note: str
    ) -> EncryptedPayload | None:
        """Re-encrypt the applicant's data with the note, so that both are exported and erased together.

        Return None if the applicant's data has already been erased.
        """
        event_id = access.cached_event.event.id
        old_payload = access.registration.payload
        (person,) = await decrypt_payloads(self._vault, event_id, [old_payload])
        if person is None:
            return None
        person.decline_note = note
        command_id = self._submitter.command_id(identity, access.cached_event)
        return await self._submitter.encrypt(person, event_id, command_id, old_payload.form_version)
