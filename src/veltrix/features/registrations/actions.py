"""Operations on one registration (/v1/registrations/{ref}): read, confirm, cancel, move, transfer and others.

`resolve` turns `ref` into a `RegistrationAccess`, which tells three callers apart:

- The organizer sends the registration's id and an API key. `access.link` is None.
- The contact, who registered, sends the registration's secret link.
- An attendee sends the secret link of one ticket. `access.ticket_number` is that ticket's number.

A link is signed for a holder version, which rises with each transfer to another person and so invalidates
older links. Changes are submitted as commands, which the decider (the processing service) accepts or refuses.
"""

from __future__ import annotations

import hmac
from http import HTTPStatus

import msgspec
from msgspec import UNSET

from veltrix.domain.commands import (
    Cancel,
    ChooseAddOn,
    Command,
    ConfirmHold,
    Envelope,
    ExtendHold,
    Move,
    ReleaseHold,
    Transfer,
    VerifyEntry,
)
from veltrix.domain.credentials import TICKET_LINK_PREFIX, Link
from veltrix.domain.identifiers import REGISTRATION, created_ms_of
from veltrix.domain.languages import tag_of
from veltrix.domain.money.refunds import has_full_refund_offer
from veltrix.domain.money.unpaid import is_provisional
from veltrix.domain.orders.holder_versions import earlier_versions
from veltrix.domain.orders.registration import ACTIVE, FormerHolder, Registration, RegistrationStatus
from veltrix.domain.outcomes import ENTRY_REFUSALS, MEMBERSHIP_REFUSALS, UNPAID_REFUSALS, Refusal
from veltrix.domain.rules.transfers import splits_off
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.registrations.action_bodies import (
    AddOnBody,
    CancelBody,
    ConfirmBody,
    ExtendBody,
    MoveBody,
    ReleaseBody,
    TransferBody,
)
from veltrix.features.registrations.booked_occurrences import BookingLookup
from veltrix.features.registrations.member_moves import MemberMoves
from veltrix.features.registrations.metadata import write_metadata
from veltrix.formats.encoding.encryption import Person
from veltrix.formats.encoding.requested_files import missing_answers
from veltrix.formats.formatting.email_addresses import canonical_email, cleaned_email
from veltrix.foundation.commands.buyers import previous_holders
from veltrix.foundation.commands.consistent_reads import ConsistentReads
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.commands.feature_interfaces import MembershipVerifier, OrderInvoices, SeriesReader
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.commands.submitter import CommandSubmitter, RequestIdentity, fingerprint_content
from veltrix.foundation.commands.waitlist_positions import WaitlistPositions
from veltrix.foundation.records.notes import NoteStore
from veltrix.foundation.records.presentations import PresentationStore
from veltrix.foundation.records.restores import RestoreStore
from veltrix.foundation.schemas.personal_data import decrypt_registrations
from veltrix.foundation.schemas.registration_requests import (
    check_contact,
    check_line,
    check_texts,
    check_transferred_answers,
    move_answers_to_ticket,
)
from veltrix.foundation.schemas.registration_responses import (
    Changed,
    FormerHolderOut,
    MissingAnswer,
    RegistrationView,
    add_addon_positions,
    add_details,
    add_holder_balance,
    add_organizer_balance,
    add_payments,
    hide_former_tickets,
    hide_other_attendees,
    is_missing_details,
    registration_out,
    restrict_to_attendee,
    restrict_to_ticket,
    row_out,
    view_out,
)
from veltrix.foundation.web.authentication import require_scope
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.headers import etag, preferred_locale
from veltrix.foundation.web.links import Links
from veltrix.foundation.web.operations import (
    PUBLIC,
    REGISTRATION_CHANGE_ERRORS,
    REGISTRATION_READ_ERRORS,
    Idempotency,
    Operation,
)
from veltrix.foundation.web.problems import FieldFault, Problem, invalid_body
from veltrix.foundation.web.requests import HttpRequest, JsonResponse, json_response
from veltrix.ports.access import ApiKey, Scope
from veltrix.ports.registration import Ports


def check_access_code(access: RegistrationAccess, ticket_type: str) -> None:
    """Raise `Problem` if a move by link needs an access code that the registration does not have.

    The decider does not check this, because old logs have such moves, and must replay to the same result.
    """
    spec = access.cached_event.event.spec
    if spec.codes_by_ticket_type:
        return  # codes lock single ticket types rather than the whole event, and the decider checks those
    code = spec.access_code(access.registration.access_code)
    if spec.access_codes and (code is None or not code.applies_to([ticket_type])):
        raise Problem(Refusal.ACCESS_CODE_INVALID.value)


def _authorize_link(request: HttpRequest, access: RegistrationAccess) -> RegistrationAccess:
    """Return `access` if the operation is open to this kind of link. Raises `Problem`."""
    open_to = request.operation.open_to
    if not open_to:
        raise Problem("organizers_only")
    if access.ticket_number is not None and Audience.GUEST not in open_to:
        raise Problem(Refusal.ORGANIZER_MUST_CHANGE.value)
    return access


def _restrict_to_ticket(response: JsonResponse[Changed], access: RegistrationAccess) -> JsonResponse[Changed]:
    """Remove other attendees' tickets from the response to a request by a single ticket's link."""
    if response.status == HTTPStatus.ACCEPTED:
        return response
    changed = msgspec.json.decode(response.body, type=Changed)
    restrict_to_ticket(changed.registration, access.ticket_number or 0)
    return json_response(changed, response.status, response.headers)


def change_operation(
    name: str,
    summary: str,
    description: str,
    open_to: Audience,
    example: object,
    *problems: str,
    body_required: bool = True,
    operation_id: str = "",
) -> Operation:
    return Operation(
        "POST",
        f"/v1/registrations/{{ref}}/{name}",
        operation_id or f"{name}Registration",
        summary,
        PUBLIC,
        description,
        scope=Scope.WRITE,
        open_to=open_to,
        idempotency=Idempotency.COMMAND,
        awaits_decision=True,
        etag=True,
        if_match=True,
        example=example,
        body_required=body_required,
        problems=(*REGISTRATION_CHANGE_ERRORS, *problems),
        returns="The registration after the change",
    )


class RegistrationOperations:
    def __init__(  # noqa: PLR0913, PLR0917 - a registration's view involves all of these
        self,
        ports: Ports,
        settings: LiveSettings,
        links: Links,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        reads: ConsistentReads,
        waitlists: WaitlistPositions,
        series_reader: SeriesReader,
        booked_occurrences: BookingLookup,
        invoices: OrderInvoices,
        notes: NoteStore,
        presentations: PresentationStore,
        memberships: MembershipVerifier,
    ) -> None:
        self.member_moves = MemberMoves(ports.vault, memberships)
        self._ports = ports
        self._settings = settings
        self._links = links
        self._event_cache = event_cache
        self._submitter = submitter
        self._reads = reads
        self._waitlists = waitlists
        self._series_reader = series_reader
        self._booked_occurrences = booked_occurrences
        self._invoices = invoices
        self._notes = notes
        self._presentations = presentations

    @Operation(
        "GET",
        "/v1/registrations/{ref}",
        "getRegistration",
        "Read a registration",
        PUBLIC,
        "By its link, or by its id with an organizer's key.",
        scope=Scope.READ,
        open_to=Audience.HOLDER,
        etag=True,
        problems=REGISTRATION_READ_ERRORS,
        returns="The registration",
    )
    async def read(self, request: HttpRequest, access: RegistrationAccess) -> JsonResponse[RegistrationView]:
        return json_response(
            await self.view(access, request.key), headers=[(b"etag", etag(access.registration.version))]
        )

    @change_operation(
        "confirm",
        "Confirm a hold",
        "Turns held seats into confirmed ones. With `mail_code`, it also lets an entry into its draw.",
        Audience.CONTACT,
        {},
        Refusal.NOT_HELD,
        Refusal.ORGANIZER_MUST_CONFIRM,
        Refusal.MAILBOX_UNPAID,
        *ENTRY_REFUSALS,
        "person_erased",
        "wrong_mail_code",
        "organizers_only",
        body_required=False,
    )
    async def confirm(
        self, request: HttpRequest, body: ConfirmBody, access: RegistrationAccess
    ) -> JsonResponse[Changed]:
        if body.external_ref is not None:
            if access.link is not None:
                raise Problem("organizers_only")
            faults = list(check_line("/external_ref", body.external_ref))
            if faults:
                raise invalid_body(*faults)
        command: Command = ConfirmHold(access.registration.id, body.external_ref)
        if body.mail_code is not UNSET:
            command = await self.confirmation_by_mail(access, body.mail_code)
        return await self.submit_action(request, "confirm", access, command, body)

    def is_mail_code(self, access: RegistrationAccess, code: str) -> bool:
        registration = access.registration
        expected = self._links.signer.mail_code(registration.id, registration.holder, registration.person)
        return access.ticket_number is None and code.isascii() and hmac.compare_digest(code.lower(), expected)

    async def confirmation_by_mail(self, access: RegistrationAccess, code: str) -> ConfirmHold | VerifyEntry:
        """Build the confirmation command. Raises `Problem` unless the code is from the contact's mail."""
        if not self.is_mail_code(access, code):
            raise Problem("wrong_mail_code")
        registration = access.registration
        mailbox = await self._submitter.origins.mailbox(access.cached_event, registration)
        # The code confirms an entry in a draw, or tickets that are held until the address is verified.
        if registration.entry is UNSET or is_provisional(registration):
            return ConfirmHold(registration.id, mailbox=mailbox)
        return VerifyEntry(registration.id, registration.person, mailbox)

    @change_operation(
        "cancel",
        "Cancel a registration or one seat",
        "Its seats go to the waitlist, or back on sale.",
        Audience.HOLDER,
        {},
        Refusal.UNKNOWN_TICKET,
        Refusal.TICKET_CHECKED_IN,
        Refusal.ORGANIZER_MUST_CHANGE,
        "only_together",
        "organizers_only",
        "no_mail_account",
        body_required=False,
    )
    async def cancel(
        self, request: HttpRequest, body: CancelBody, access: RegistrationAccess
    ) -> JsonResponse[Changed]:
        await self.check_cancellable_separately(access)
        suspicious, conditional = body.suspicious or UNSET, body.unless_confirmed or UNSET
        if (suspicious or conditional) and access.link is not None:
            raise Problem("organizers_only")
        if conditional and not await self._submitter.origins.can_verify(access.cached_event):
            raise Problem("no_mail_account")
        if body.together and body.ticket_number is None:
            raise invalid_body(FieldFault("/seat", "missing"))
        command = Cancel(
            access.registration.id,
            body.ticket_number,
            suspicious=suspicious,
            unless_confirmed=conditional,
            together=body.together or UNSET,
        )
        return await self.submit_action(request, "cancel", access, command, body)

    @change_operation(
        "move",
        "Move a seat to another category or time slot",
        "If that is full, the seat stays as it is.",
        Audience.CONTACT,
        {"seat": 1, "category": "regular"},
        Refusal.UNKNOWN_TICKET,
        Refusal.TICKET_CHECKED_IN,
        Refusal.UNKNOWN_TICKET_TYPE,
        Refusal.SLOT_NOT_OFFERED,
        Refusal.TICKET_TYPE_NOT_ON_SALE,
        Refusal.FULL,
        Refusal.ACCESS_CODE_REQUIRED,
        Refusal.ADDON_NOT_ALLOWED,
        Refusal.ORGANIZER_MUST_CHANGE,
        Refusal.ACCESS_CODE_INVALID,
        *MEMBERSHIP_REFUSALS,
        *UNPAID_REFUSALS,
        "organizers_only",
    )
    async def move(
        self, request: HttpRequest, body: MoveBody, access: RegistrationAccess
    ) -> JsonResponse[Changed]:
        if access.link is not None:
            if body.whole_type:
                raise Problem("organizers_only")
            check_access_code(access, body.ticket_type)
        # The origin identifies the buyer's network and mailbox, for the limit on unpaid tickets.
        origin = await self._submitter.origins.for_move(request, access.cached_event, access.registration)
        command = Move(
            access.registration.id,
            body.ticket_number,
            body.ticket_type,
            origin,
            body.slot,
            body.together,
            body.whole_type or UNSET,
            await self.member_moves.proof(access, body),
        )
        await self.member_moves.check_new_day(access, command)
        return await self.submit_action(request, "move", access, command, body)

    @change_operation(
        "addons",
        "Add an add-on to a ticket",
        "The add-on gets a seat immediately, or joins the waitlist. To remove it, cancel its seat.",
        Audience.CONTACT,
        {"seat": 1, "category": "workshop"},
        Refusal.UNKNOWN_TICKET,
        Refusal.UNKNOWN_TICKET_TYPE,
        Refusal.SLOT_NOT_OFFERED,
        Refusal.TICKET_TYPE_NOT_ON_SALE,
        Refusal.ACCESS_CODE_REQUIRED,
        Refusal.ADDON_NOT_ALLOWED,
        Refusal.ORGANIZER_MUST_CHANGE,
        Refusal.FULL,
    )
    async def choose_addon(
        self, request: HttpRequest, body: AddOnBody, access: RegistrationAccess
    ) -> JsonResponse[Changed]:
        command = ChooseAddOn(access.registration.id, body.ticket_number, body.ticket_type, body.slot)
        return await self.submit_action(request, "addons", access, command, body)

    @change_operation(
        "transfer",
        "Transfer a registration or one seat to another person",
        "The new holder gets a new link and new tickets. The old ones stop working. The registration keeps "
        "its id and waitlist position. With `seat`, that ticket and its add-ons move into a new "
        "registration. So do all tickets of a donor, who keeps the donation.",
        Audience.HOLDER,
        {"contact": {"name": "Mary Somerville", "email": "mary@example.org"}},
        Refusal.UNKNOWN_TICKET,
        Refusal.TICKET_CHECKED_IN,
        Refusal.ALREADY_REGISTERED,
        Refusal.ORGANIZER_MUST_CHANGE,
        Refusal.TICKETS_PER_PERSON,
    )
    async def transfer(self, request: HttpRequest, body: TransferBody) -> JsonResponse[Changed]:
        return await self.transfer_to(request, await self.resolve(request, former=True), body)

    async def transfer_to(
        self, request: HttpRequest, access: RegistrationAccess, body: TransferBody
    ) -> JsonResponse[Changed]:
        """Submit a transfer to the new holder in `body`. Raises `Problem` if their data is invalid."""
        request_identity = self.build_request(request, "POST", "transfer", access)
        command = await self.transfer_command(access, body, request_identity, self._locale(request, access))
        return await self.submit(request, request_identity, access, command, body)

    async def transfer_command(
        self, access: RegistrationAccess, body: TransferBody, request: RequestIdentity, locale: str
    ) -> Transfer:
        """Build a transfer command with the new holder's encrypted data. Raises `Problem` if that data is
        invalid."""
        contact = body.contact
        faults = [
            *check_contact("/contact", contact, self._settings.current.private_domains),
            *check_transferred_answers(access.cached_event.event.spec, body.answers),
            *check_texts("/metadata", body.metadata),
        ]
        if faults:
            raise invalid_body(*faults)
        person = Person(
            contact.name.strip(),
            cleaned_email(contact.email),
            tag_of(contact.locale or "") or locale,
            answers=body.answers,
            # Whether the contact makes this transfer, rather than an attendee or the organizer.
            of_contact=access.link is not None and access.ticket_number is None and access.as_contact,
        )
        write_metadata(person, body.metadata, request.actor)
        event, registration = access.cached_event.event, access.registration
        if body.ticket_number is not None and splits_off(registration, body.ticket_number):
            # The ticket becomes a registration of its own, in which answers are stored with each ticket.
            move_answers_to_ticket(person, event.spec.form)
        command_id = self._submitter.command_id(request, access.cached_event)
        form_version = event.spec.form.version
        encrypted_contact = await self._submitter.encrypt(person, event.id, command_id, form_version)
        person_hash = access.cached_event.hashes.person(canonical_email(contact.email) or "")
        is_invoiced = await self._invoices.is_invoiced_elsewhere(registration)
        return Transfer(
            registration.id, person_hash, encrypted_contact, body.ticket_number, invoiced=is_invoiced or UNSET
        )

    @change_operation(
        "extend",
        "Extend a hold (organizers only)",
        "The hold then expires `ttl_s` seconds from now.",
        Audience.NOBODY,
        {"ttl_s": 900},
        Refusal.NOT_HELD,
        "organizers_only",
    )
    async def extend(
        self, request: HttpRequest, body: ExtendBody, access: RegistrationAccess
    ) -> JsonResponse[Changed]:
        return await self.submit_action(
            request, "extend", access, ExtendHold(access.registration.id, body.ttl_s), body
        )

    @change_operation(
        "release",
        "Release a hold",
        "Its seats go to the waitlist, or back on sale. An overdue hold that the organizer releases expires.",
        Audience.CONTACT,
        {},
        Refusal.NOT_HELD,
        body_required=False,
    )
    async def release(
        self, request: HttpRequest, body: ReleaseBody, access: RegistrationAccess
    ) -> JsonResponse[Changed]:
        return await self.submit_action(request, "release", access, ReleaseHold(access.registration.id), body)

    async def view(self, access: RegistrationAccess, key: ApiKey | None = None) -> RegistrationView:
        """Return the registration with its decrypted personal data, limited to what the caller may see.

        With an organizer's `key`, the view names previous holders. Only links get ticket codes.
        """
        registration, event = access.registration, access.cached_event.event
        waitlist_ahead = None
        if registration.status is RegistrationStatus.WAITLISTED:
            waitlist_ahead = await self._ports.queries.waiting_ahead(registration)
        ticket_signer = self._links.signer if access.link is not None else None
        out = add_details(
            registration_out(registration, ticket_signer, waitlist_ahead), registration, event.spec
        )
        add_addon_positions(
            out, await self._waitlists.addons_ahead(registration, access.cached_event.partition)
        )
        (decrypted,) = await decrypt_registrations(self._ports.vault, [registration])
        if access.link is None:
            statement = add_organizer_balance(out, event, registration)
            orders = [line.payment.payer for line in statement.payments]
            queries, vault = self._ports.queries, self._ports.vault
            payers = {} if key is None else await previous_holders(queries, vault, key, registration, orders)
            add_payments(out, statement, payers)
            await self._notes.add_to(event.organizer, [out])
        else:
            add_holder_balance(out, event, registration)
        row_out(out, decrypted)  # adds the personal data in place
        if access.ticket_number is not None:
            restrict_to_attendee(out, access.ticket_number, decrypted)
        view = view_out(out)  # wraps `out`, so later changes to `out` still show
        now_ms = self._ports.clock.now_ms()
        view.missing_answers = [
            MissingAnswer(question.key, number)
            for question, number in missing_answers(event, registration, decrypted, now_ms)
            # An attendee with their own data answers for their ticket; the contact (None) for all the rest.
            if access.link is None
            or access.ticket_number == (number if number in decrypted.tickets else None)
        ] or UNSET
        if event.spec.join_url:
            presentation = await self._presentations.find_for_page(event)
            shown = presentation.for_holder(event, registration, access.ticket_number)
            view.join_url = shown.join_url or UNSET
        if access.link is None and key is not None and registration.former_holders:
            orders = [former.order for former in registration.former_holders]
            people = await previous_holders(self._ports.queries, self._ports.vault, key, registration, orders)
            view.former_holders = [
                FormerHolderOut(order, person.name, person.email) for order, person in people.items()
            ]
        if access.ticket_number is not None:
            view.link, view.url = access.link or "", self._links.page(access.link or "")
        elif access.link is not None:
            hide_other_attendees(out, decrypted, registration)
            for index, ticket in registration.indexed(registration.tickets()):
                if decrypted.person and is_missing_details(registration, index, decrypted.person, event.spec):
                    out.items[index].claim_link = self._links.signer.ticket_link(
                        registration.id, ticket.number, ticket.holder
                    )
            hide_former_tickets(out, registration)
            view.link, view.url = access.link, self._links.page(access.link)
        return view

    async def resolve(self, request: HttpRequest, *, former: bool = False) -> RegistrationAccess:
        """Resolve the path's `ref`, an id or a link, and check that the caller may use the operation. Raises
        `Problem`.

        With a link, an API key is ignored. Registrations of other organizers are reported as unknown.
        Previous holders get link_replaced, unless `former` is set.
        """
        ref, scope = request.params["ref"], request.operation.scope
        if ref.startswith(REGISTRATION):
            assert scope is not None, "organizers may do whatever people may do with their own registration"
            key = require_scope(request.key, scope)
            registration = await self._reads.registration(ref)
            if registration is None:
                raise Problem("unknown_registration")
            cached_event = await self._event_cache.find(registration.event)
            event = cached_event.event
            if event.organizer != key.organizer or not key.can_access_event(event.id):
                raise Problem("unknown_registration")
            return RegistrationAccess(registration, cached_event)
        request.key = None
        return await self._resolve_authorized(request, ref, former=former)

    async def _resolve_authorized(
        self, request: HttpRequest, text: str, *, former: bool = False
    ) -> RegistrationAccess:
        admits_order_links = Audience.FORMER_HOLDER in (request.operation.open_to or Audience.NOBODY)
        if admits_order_links and (link := self._links.signer.read_order_link(text)) is not None:
            return await self._resolve_order_link(link, text.lower())
        return _authorize_link(request, await self.resolve_link(text, former=former))

    async def _resolve_order_link(self, link: Link, text: str) -> RegistrationAccess:
        """Resolve an order link, with which a previous holder still sees their own payments and invoices."""

        async def find() -> tuple[Registration, FormerHolder] | None:
            registration = await self._ports.queries.registration(link.registration)
            if registration is None:
                return None
            for former in registration.former_holders or ():
                if self._links.signer.verify_order_link(link, former.holder):
                    return registration, former
            return None

        if (resolved := await self._reads.find(link.registration, find)) is None:
            raise Problem("unknown_registration")
        registration, former = resolved
        cached_event = await self._event_cache.find(registration.event)
        return RegistrationAccess(registration, cached_event, former.holder, text, former_holder=former)

    async def check_cancellable_separately(self, access: RegistrationAccess) -> None:
        """Raise `Problem` if the contact cancels one date of a series that is sold only as a whole.

        A rescheduled date with a right to a full refund is exempt, and so is the last active date.
        """
        if (
            access.link is None
            or access.ticket_number is not None
            or await self._series_reader.is_sold_individually(access.cached_event.event)
        ):
            return
        if has_full_refund_offer(
            access.cached_event.event.spec, access.registration, self._ports.clock.now_ms()
        ):
            return
        booking = await self._booked_occurrences.occurrences_of(access.registration)
        if sum(occurrence.registration.status in ACTIVE for occurrence in booking) > 1:
            raise Problem("only_together")

    async def resolve_for_page(self, request: HttpRequest) -> RegistrationAccess:
        """Resolve the link in a page's path, and limit the page to the event's languages.

        Raises `Problem`.
        """
        access = await self._resolve_authorized(request, request.params["link"])
        request.use_event_languages(access.cached_event.event.spec)
        return access

    async def _resolve_ticket_link(self, text: str) -> RegistrationAccess:
        """Resolve the link of a single ticket. Raises `Problem` unknown_registration or link_replaced."""
        link = self._links.signer.read_ticket_link(text)
        if link is None:
            raise Problem("unknown_registration")
        registration = await self._reads.registration(link.registration)
        ticket = None if registration is None else registration.find_item(link.ticket_number)
        if registration is None or ticket is None:
            raise Problem("unknown_registration")
        if not any(self._links.signer.verify_ticket_link(link, version) for version in ticket.link_holders()):
            old_versions = earlier_versions(ticket.holder, ticket.holder_skips)
            is_previous_holder = any(
                self._links.signer.verify_ticket_link(link, version) for version in old_versions
            )
            raise Problem("link_replaced" if is_previous_holder else "unknown_registration")
        if ticket.passed_on is not UNSET:
            raise Problem("link_replaced")
        cached_event = await self._event_cache.find(registration.event)
        normalized_link = text.lower()
        return RegistrationAccess(
            registration,
            cached_event,
            ticket.holder,
            normalized_link,
            ticket.number,
            f"/v1/registrations/{normalized_link}",
        )

    async def _is_gone(self, registration_id: str) -> bool:
        """Return whether a missing registration was deleted or lost in a restore, and will never appear.

        A restore processes all commands that remain in the log, so no older registration can appear later.
        """
        if await self._reads.registration(registration_id, deleted=True) is not None:
            # The registration may have been decided again just now.
            return await self._reads.registration(registration_id) is None
        restore = await RestoreStore(self._ports.documents).last()
        return restore is not None and created_ms_of(registration_id) < restore.restored_ms

    async def resolve_link(self, text: str, *, former: bool = False) -> RegistrationAccess:
        """Resolve a link. Raises `Problem` unknown_registration or link_replaced.

        `former` also accepts a previous holder's link: a holder who transferred a registration and got no
        response retries the request and must get the original response. The decider refuses anything else.

        If the link is genuine but the ledger has no such registration, a failover lost the commit. The log
        still has the command and it will be decided again, so the response is 503, not 404. It is 404 if the
        registration was deleted, as those from test mode are, or lost with a restore.
        """
        if text[: len(TICKET_LINK_PREFIX)].lower() == TICKET_LINK_PREFIX:
            return await self._resolve_ticket_link(text)
        link = self._links.signer.read_link(text)
        registration = None if link is None else await self._reads.registration(link.registration)
        is_genuine_but_missing = (
            link is not None and registration is None and self._links.verify_link(link) is not None
        )
        if link and is_genuine_but_missing and not await self._is_gone(link.registration):
            raise Problem("unavailable").retry_after(1)
        if link is None or registration is None:
            # A genuine link whose registration was not deleted belongs to one that a restore has lost.
            is_lost = (
                link
                and is_genuine_but_missing
                and await self._reads.registration(link.registration, deleted=True) is None
            )
            raise Problem("unknown_registration", params={"is_lost": is_lost})
        holder_version = registration.holder
        # If the link is not the current holder's, check whether it was signed for an earlier holder.
        if not self._links.signer.verify_link(link, holder_version):
            proof = self._links.verify_link(link, earlier_versions(holder_version, registration.holder_skips))
            if proof is None or not former:
                raise Problem("unknown_registration" if proof is None else "link_replaced")
            holder_version = proof.holder
        return RegistrationAccess(
            registration, await self._event_cache.find(registration.event), holder_version, text.lower()
        )

    async def submit_action(
        self, request: HttpRequest, name: str, access: RegistrationAccess, command: Command, body: object
    ) -> JsonResponse[Changed]:
        """Submit the command of POST /v1/registrations/{ref}/`name`, and respond with its decision."""
        return await self.submit(
            request, self.build_request(request, "POST", name, access), access, command, body
        )

    def build_request(
        self, request: HttpRequest, method: str, name: str, access: RegistrationAccess
    ) -> RequestIdentity:
        """Return the identity of a request about this registration, from which its command id is derived."""
        path = "/v1/registrations/{ref}" + (f"/{name}" if name else "")
        return self._submitter.request_identity(request, f"{method} {path}", access.link)

    async def submit(
        self,
        request: HttpRequest,
        identity: RequestIdentity,
        access: RegistrationAccess,
        command: Command,
        body: object,
    ) -> JsonResponse[Changed]:
        """Submit the command and respond with its decision.

        An If-Match header is compared with the version of `access.registration`.
        """
        registration = access.registration
        content = fingerprint_content((identity.route, registration.id), body)
        envelope = self._submitter.envelope(identity, access.cached_event, command, content)
        access.add_preconditions(envelope)
        await self._check_if_match(request, access, envelope)
        await self._submitter.mail_limit.check_change(envelope, access.cached_event.event, registration)
        response = await self._submitter.submit(
            request, identity, envelope, access.cached_event.partition, access.location
        )
        return response if access.ticket_number is None else _restrict_to_ticket(response, access)

    async def _check_if_match(
        self, request: HttpRequest, access: RegistrationAccess, envelope: Envelope
    ) -> None:
        """Raise `Problem` if If-Match does not match, unless this request was already decided."""
        accepted_versions = request.if_match()
        if accepted_versions is None or access.holder not in (None, access.registration.holder):
            return  # the decider refuses previous holders, who must not learn the version
        if access.registration.version in accepted_versions:
            envelope.version = access.registration.version  # it must still match when decided
            return
        if await self._submitter.gateway.first_decision(envelope.id, envelope.fingerprint) is None:
            raise Problem("precondition_failed")

    def _locale(self, request: HttpRequest, access: RegistrationAccess) -> str:
        return preferred_locale(request.headers.get(b"accept-language"), access.cached_event.event.spec.title)
