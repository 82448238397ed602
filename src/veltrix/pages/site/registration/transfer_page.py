"""The pages with which a holder gives a ticket to somebody else.

Ada asks for an offer link on her order's page (`/r/{link}`), and sends it to Ben. The link is signed and not
stored, so nothing changes yet. Ben opens it (`/o/{offer}`), enters his details and accepts. The ticket then
usually moves to a registration of his own, and he is redirected to its page.

Throughout, `access` refers to Ada's registration. A form's `key` is its idempotency key.
"""

from __future__ import annotations

from typing import Final
from urllib.parse import quote

from msgspec import UNSET

from veltrix.domain.commands import Actor
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import EventStatus, QuestionScope
from veltrix.domain.orders.registration import PaymentMethod, Registration, RegistrationStatus, Ticket
from veltrix.domain.outcomes import Outcome, Refusal
from veltrix.domain.passes import valid_until_ms
from veltrix.domain.rules.lookup import active_addons
from veltrix.domain.rules.transfers import splits_off
from veltrix.domain.slots.schedule import as_scheduled, party_schedule
from veltrix.domain.statement import unpaid_minor
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.registrations.action_bodies import TransferBody
from veltrix.features.registrations.actions import RegistrationOperations
from veltrix.features.registrations.transfer_offers import TransferOfferOperations
from veltrix.formats.formatting.slot_labels import ticket_kind_label
from veltrix.formats.texts import texts
from veltrix.foundation.commands.event_cache import EventCache
from veltrix.foundation.commands.gateway import DecidedCommand
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.commands.submitter import (
    CommandSubmitter,
    RequestIdentity,
    canonical_json,
    fingerprint_content,
)
from veltrix.foundation.schemas.registration_requests import check_answers, check_contact, check_limits
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.headers import is_strong_key
from veltrix.foundation.web.operations import LINK_ERRORS, html_page
from veltrix.foundation.web.problems import Problem, invalid_body
from veltrix.foundation.web.requests import (
    HttpRequest,
    HttpResponse,
    convert_body,
)
from veltrix.pages.site.common.event_view import event_view
from veltrix.pages.site.common.forms import faults_by_field, parse_form_answers, ticket_questions
from veltrix.pages.site.common.pages import RERENDER_FIELD, Pages
from veltrix.pages.site.registration.registration_page import RegistrationRenderer, parse_ticket_number
from veltrix.pages.site.tickets.event_facts import event_facts
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock

_ROUTE: Final = "POST /o/{offer}"


class TicketTransferPages:
    def __init__(
        self,
        queries: Queries,
        clock: Clock,
        settings: LiveSettings,
        signer: Signer,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        pages: Pages,
        registrations: RegistrationOperations,
        registration_pages: RegistrationRenderer,
        offers: TransferOfferOperations,
    ) -> None:
        self._queries = queries
        self._clock = clock
        self._settings = settings
        self._signer = signer
        self._event_cache = event_cache
        self._submitter = submitter
        self._pages = pages
        self._registrations = registrations
        self._registration_pages = registration_pages
        self._offers = offers

    @html_page("POST", "/r/{link}/offer", "offerForm", Audience.HOLDER, *LINK_ERRORS)
    async def create_offer(self, request: HttpRequest) -> HttpResponse:
        """Show an offer link to share. Nothing is stored or changed, so this can be repeated."""
        values, access = await self._pages.read_registration_form(request)
        number = parse_ticket_number(values) or 0
        try:
            offer = await self._offers.build_offer(access, number)
        except Problem as problem:
            return await self._registration_pages.page(request, access, problem=problem)
        await self._pages.load_event_branding(request, access.cached_event.event)
        event = self._pages.translated(request, access.cached_event.event)
        language = self._pages.language(request)
        text = texts(language, "pages")
        view = event_view(event, language, self._clock.now_ms())
        waitlisted = access.registration.status is RegistrationStatus.WAITLISTED
        message = text["offer_message_waits" if waitlisted else "offer_message"].format(
            title=view.title, url=offer.url
        )
        subject_line = text["offer_subject_waits" if waitlisted else "offer_subject"].format(title=view.title)
        if len(access.registration.tickets()) > 1 and access.ticket_number is None:
            title = text["pass_on_title"].format(number=access.registration.place_of(number))
        else:
            title = text["give_present" if event.spec.sells_passes else "pass_on_one"]
        return self._pages.page(
            request,
            "offer_made.html",
            event=view,
            link=access.link,
            title=title,
            url=offer.url,
            message=message,
            mail=f"mailto:?subject={quote(subject_line)}&body={quote(message)}",
            days=self._offers.valid_days(access),
            waits=waitlisted,
        )

    @html_page("GET", "/o/{offer}", "offerPage", Audience.OFFER_LINK, "offer_over", Refusal.EVENT_CANCELLED)
    async def show(self, request: HttpRequest) -> HttpResponse:
        """Show the offered ticket, and the form to accept it."""
        return await self._render_offer(request, {"key": self._pages.new_idempotency_key()})

    @html_page("POST", "/o/{offer}", "acceptForm", Audience.OFFER_LINK, "offer_over", Refusal.EVENT_CANCELLED)
    async def accept(self, request: HttpRequest) -> HttpResponse:
        """Accept the ticket, and redirect to the new holder's page."""
        values = await self._pages.fields(request)
        if RERENDER_FIELD in values:
            return await self._render_offer(request, values)
        if not is_strong_key(values.get("key", "")):
            raise Problem("weak_key")
        request_identity = RequestIdentity(
            _ROUTE,
            request.params["offer"].lower(),
            values["key"][:256],
            is_key_generated=False,
            actor=Actor.REGISTRANT,
        )
        try:
            access, ticket = await self._offers.resolve_offer(request.params["offer"])
        except Problem:
            # Accepting ends the offer, so a double click arrives here and must still lead to the ticket.
            earlier_path = await self._path_if_already_accepted(request.params["offer"], request_identity)
            if earlier_path is None:
                raise
            return self._pages.redirect(request, earlier_path)
        try:
            return self._pages.redirect(
                request, await self._transfer_ticket(request, values, request_identity, access, ticket)
            )
        except Problem as problem:
            values["key"] = self._pages.new_idempotency_key()
            return await self._render_offer(request, values, problem)

    async def _transfer_ticket(
        self,
        request: HttpRequest,
        values: dict[str, str],
        identity: RequestIdentity,
        access: RegistrationAccess,
        ticket: Ticket,
    ) -> str:
        """Transfer the ticket. Returns the path of the new holder's page. Raises `Problem`."""
        event = access.cached_event.event
        body = _build_transfer_body(
            values, access, ticket, self._settings.current.private_domains, self._pages.language(request)
        )
        locale = self._pages.mail_locale(request, event)
        command = await self._registrations.transfer_command(access, body, identity, locale)
        fingerprint_input = fingerprint_content(
            (identity.route, access.registration.id), canonical_json(body).decode()
        )
        # The envelope wraps the command for the log, from which the command is decided asynchronously.
        envelope = self._submitter.envelope(identity, access.cached_event, command, fingerprint_input)
        access.add_preconditions(envelope)
        await self._submitter.mail_limit.check_change(envelope, event, access.registration)
        outcome = await self._submitter.submit_form(request, envelope, access.cached_event.partition)
        updated_registration: Registration | None = None
        if isinstance(outcome, DecidedCommand):
            if not outcome.is_accepted:
                raise self._submitter.refusal_problem(request, outcome)
            updated_registration = outcome.registration
        if updated_registration is None:  # not decided yet
            # The link depends on whether the ticket will move to a registration of its own.
            split = splits_off(access.registration, ticket.number)
            return f"/r/{await self._offers.new_holder_link(access.registration, ticket, split=split)}"
        return f"/r/{await self._new_link(updated_registration, ticket)}"

    async def _new_link(self, updated_registration: Registration, ticket: Ticket) -> str:
        """Return the new holder's link, given the giver's registration after the transfer.

        `ticket` is the ticket as it was before. It is now marked `passed_on` if it has moved to its own
        registration.
        """
        transferred = updated_registration.item(ticket.number)
        return await self._offers.new_holder_link(
            updated_registration, ticket, split=transferred.passed_on is not UNSET
        )

    async def _path_if_already_accepted(self, token: str, identity: RequestIdentity) -> str | None:
        """Return the path of the new holder's page if this same form has already accepted the offer."""
        offer = self._signer.read_offer(token)
        registration = None if offer is None else await self._queries.registration(offer.registration)
        if offer is None or registration is None:
            return None
        prior_decision = await self._queries.decision(
            self._submitter.command_id(identity, await self._event_cache.find(registration.event))
        )
        if prior_decision is None:
            return None
        decision, numbered = prior_decision
        if decision.outcome is not Outcome.ACCEPTED or numbered is None:
            return None
        before_transfer = numbered.fact.previous
        ticket = registration.find_item(offer.ticket_number)
        if ticket is None:
            return None
        if before_transfer is not None:
            ticket = before_transfer.item(offer.ticket_number)
        return f"/r/{await self._new_link(numbered.fact.registration or registration, ticket)}"

    async def _render_offer(
        self, request: HttpRequest, values: dict[str, str], problem: Problem | None = None
    ) -> HttpResponse:
        pages = self._pages
        token = request.params["offer"]
        access, ticket = await self._offers.resolve_offer(token)
        if access.cached_event.event.status is EventStatus.CANCELLED:
            raise Problem(Refusal.EVENT_CANCELLED.value)
        await pages.load_event_branding(request, access.cached_event.event)
        event = pages.translated(request, access.cached_event.event)
        language = pages.language(request)
        page_view = event_view(event, language, self._clock.now_ms())
        offer = await self._offers.describe_offer(token, language)
        registration = access.registration
        type_keys = registration.ticket_types_of(ticket.number)
        question_keys = {question.key for question in ticket_questions(event.spec.form, type_keys)}
        offered_items = (ticket, *active_addons(registration, ticket.number))
        fmt = pages.formatter(request)
        schedule = party_schedule(event.spec, registration, [ticket.number])
        offered_numbers = {offered.number for offered in offered_items}
        due_minor = 0 if registration.payment is UNSET else unpaid_minor(event, registration, offered_numbers)
        at_door = registration.payment is not UNSET and registration.payment.method is PaymentMethod.AT_DOOR
        errors = faults_by_field(problem, language)
        return pages.page_with_problem(
            request,
            "offer.html",
            problem,
            event=page_view,
            facts=event_facts(as_scheduled(event.spec, schedule), fmt),
            is_voucher=event.spec.sells_only_vouchers,
            pass_until=event.spec.sells_passes
            and fmt.day(valid_until_ms(event.spec, registration) - 1, event.spec.time_zone),
            giver=offer.giver or texts(language, "pages")["somebody"],
            going=[ticket_kind_label(event.spec, offered.kind, fmt) for offered in offered_items],
            due=fmt.money(due_minor, ticket.currency) if due_minor > 0 else "",
            at_door=at_door,
            waits=registration.status is RegistrationStatus.WAITLISTED,
            test_mode=registration.is_test_mode,
            questions=[question for question in page_view.ticket_questions if question.key in question_keys],
            event_questions=page_view.questions,
            path=f"/o/{token}?lang={language}",
            redraws=f"/o/{token}",
            is_posted=request.method == "POST",
            key=values.get("key") or pages.new_idempotency_key(),
            values=values,
            errors=errors,
        )


def _build_transfer_body(
    values: dict[str, str],
    access: RegistrationAccess,
    ticket: Ticket,
    private_domains: tuple[str, ...],
    language: str,
) -> TransferBody:
    """The API request body for these fields. Raises `Problem` invalid_body."""
    form = access.cached_event.event.spec.form
    type_keys = access.registration.ticket_types_of(ticket.number)
    questions = ticket_questions(form, type_keys)
    # Field names begin with "s0.q." for questions about the one ticket, and with "q." for the others.
    ticket_answers = parse_form_answers(values, "s0.q.", questions, QuestionScope.TICKET, language)
    registration_answers = parse_form_answers(
        values, "q.", form.questions, QuestionScope.REGISTRATION, language
    )
    contact = {"name": values.get("name", ""), "email": values.get("email", "")}
    body = convert_body(
        {"contact": contact, "seat": ticket.number, "answers": registration_answers | ticket_answers},
        TransferBody,
    )
    faults = [*check_contact("/contact", body.contact, private_domains)]
    faults += check_limits(
        form, access.cached_event.event.spec.planned_start, registration_answers, [ticket_answers]
    )
    faults += check_answers(form.with_deferrable_files(), registration_answers, [ticket_answers], [type_keys])
    if faults:
        raise invalid_body(*faults)
    return body
