"""Passing a ticket on in the browser: its holder gets a link to share, and whoever opens it may accept."""

from __future__ import annotations

from typing import Final
from urllib.parse import quote

import msgspec
from msgspec import UNSET

from veltrix.commands.event_cache import EventCache
from veltrix.commands.gateway import Settled
from veltrix.commands.settings import LiveSettings
from veltrix.commands.submitter import CommandSubmitter, Request, canonical, content_of
from veltrix.domain import limits
from veltrix.domain.commands import Actor
from veltrix.domain.credentials import Signer
from veltrix.domain.event import QuestionScope
from veltrix.domain.outcomes import Outcome
from veltrix.domain.registration import PaymentMethod, Registration, RegistrationStatus, Seat
from veltrix.formatting.formats import amount
from veltrix.ports.registration import Ports
from veltrix.registrations.actions import Registrations, Subject, TransferBody
from veltrix.registrations.transfer_offers import Offers
from veltrix.schemas.registration_requests import check_answers, check_contact
from veltrix.site.common.event_view import event_view
from veltrix.site.common.forms import answers_of, faults_by_field, read_form, seat_questions
from veltrix.site.common.pages import FORM, REDRAW, Pages
from veltrix.site.registration.registration_page import RegistrationRenderer, seat_in
from veltrix.texts import texts
from veltrix.web.authorization import Who
from veltrix.web.headers import is_strong
from veltrix.web.operations import BY_LINK, html_page
from veltrix.web.problems import Problem, explain, invalid_body
from veltrix.web.requests import Answer, Call, fault_of, require_type

_ROUTE: Final = "POST /o/{offer}"


class OfferPages:
    """Handlers for offering a ticket, and for accepting one."""

    def __init__(
        self,
        ports: Ports,
        settings: LiveSettings,
        signer: Signer,
        event_cache: EventCache,
        submitter: CommandSubmitter,
        pages: Pages,
        registrations: Registrations,
        own_page: RegistrationRenderer,
        offers: Offers,
    ) -> None:
        self._ports = ports
        self._settings = settings
        self._signer = signer
        self._event_cache = event_cache
        self._submitter = submitter
        self._pages = pages
        self._registrations = registrations
        self._own_page = own_page
        self._offers = offers

    @html_page("GET", "/r/{link}/offer", "offerMadePage", Who.EVERYBODY, *BY_LINK)
    async def back(self, call: Call) -> Answer:
        """The URL of the button was opened with GET: redirect to the registration."""
        return self._pages.redirect(call, f"/r/{quote(call.params['link'])}")

    @html_page("POST", "/r/{link}/offer", "offerForm", Who.HOLDER, *BY_LINK)
    async def make(self, call: Call) -> Answer:
        """Show a link for somebody else. Nothing is stored or changed, so this can be repeated."""
        values, subject = await self._pages.submitted(call)
        number = seat_in(values) or 0
        try:
            made = await self._offers.offer(subject, number)
        except Problem as problem:
            return await self._own_page.page(call, subject, problem=problem)
        await self._pages.brand(call, subject.entry.event.organizer, subject.entry.event.id)
        event, language = self._pages.translated(call, subject.entry.event), self._pages.language(call)
        text, view = texts(language, "pages"), event_view(event, language, self._ports.clock.now_ms())
        waits = subject.registration.status is RegistrationStatus.WAITLISTED
        message = text["offer_message_waits" if waits else "offer_message"].format(
            title=view.title, url=made.url
        )
        subject_line = text["offer_subject_waits" if waits else "offer_subject"].format(title=view.title)
        return self._pages.page(
            call,
            "offer_made.html",
            event=view,
            link=subject.link,
            title=text["pass_on_title"].format(number=subject.registration.place_of(number))
            if len(subject.registration.tickets()) > 1 and subject.seat is None
            else text["pass_on_one"],
            url=made.url,
            message=message,
            mail=f"mailto:?subject={quote(subject_line)}&body={quote(message)}",
            days=limits.OFFER_DAYS,
            waits=waits,
        )

    @html_page("GET", "/o/{offer}", "offerPage", Who.RECEIVER, "offer_over")
    async def show(self, call: Call) -> Answer:
        """What is offered, and a form to accept it."""
        return await self._page(call, {"key": self._pages.new_key()})

    @html_page("POST", "/o/{offer}", "acceptForm", Who.RECEIVER, "offer_over")
    async def accept(self, call: Call) -> Answer:
        """Accept the ticket, and lead to the new holder's page."""
        require_type(call.headers.get(b"content-type"), FORM)
        values = read_form(await call.body(self._settings.current.body_max_bytes))
        if REDRAW in values:
            return await self._page(call, values)
        if not is_strong(values.get("key", "")):
            raise Problem("weak_key")
        request = Request(_ROUTE, call.params["offer"].lower(), values["key"][:256], False, Actor.REGISTRANT)
        try:
            subject, seat = await self._offers.subject(call.params["offer"])
        except Problem:
            earlier = await self._accepted_before(call.params["offer"], request)
            if earlier is None:
                raise
            return self._pages.redirect(call, earlier)
        try:
            return self._pages.redirect(call, await self._take(call, values, request, subject, seat))
        except Problem as problem:
            values["key"] = self._pages.new_key()
            return await self._page(call, values, problem)

    async def _take(
        self, call: Call, values: dict[str, str], request: Request, subject: Subject, seat: Seat
    ) -> str:
        """Transfer the ticket. Returns the path of the new holder's page. Raises `Problem`."""
        event = subject.entry.event
        body = _body_of(values, subject, seat, self._settings.current.private_domains)
        locale = self._pages.mail_locale(call, event)
        command = await self._registrations.transfer_command(subject, body, request, locale)
        content = content_of((request.route, subject.registration.id), canonical(body).decode())
        envelope = self._submitter.envelope(request, subject.entry, command, content)
        subject.prove(envelope)
        outcome = await self._submitter.gateway.append_and_wait(
            envelope, subject.entry.partition, self._submitter.gateway.wait_default_s, call.trace
        )
        after: Registration | None = None
        if isinstance(outcome, Settled):
            if outcome.decision.outcome is not Outcome.ACCEPTED:
                raise self._submitter.refused(call, outcome)
            after = None if outcome.own is None else outcome.own.fact.registration
        if after is None:  # not decided yet
            split = await self._registrations.splits(subject.registration, subject.entry.partition)
            return f"/r/{self._offers.new_link(subject.registration, seat, split=split)}"
        return f"/r/{self._new_link(after, seat)}"

    def _new_link(self, after: Registration, seat: Seat) -> str:
        """The new holder's link. `after` is the giver's registration after the transfer."""
        given = next(each for each in after.seats if each.number == seat.number)
        return self._offers.new_link(after, seat, split=given.passed_on is not UNSET)

    async def _accepted_before(self, text: str, request: Request) -> str | None:
        """The path of the new holder's page, if this very form accepted the offer: it may be sent twice."""
        offer = self._signer.read_offer(text)
        found = None if offer is None else await self._ports.queries.registration(offer.registration)
        if offer is None or found is None:
            return None
        known = await self._ports.queries.decision(
            self._submitter.command_id(request, await self._event_cache.find(found.event))
        )
        if known is None or known[0].outcome is not Outcome.ACCEPTED or known[1] is None:
            return None
        before = known[1].fact.previous
        seat = next((each for each in found.seats if each.number == offer.seat), None)
        if seat is None:
            return None
        if before is not None:
            seat = next(each for each in before.seats if each.number == offer.seat)
        return f"/r/{self._new_link(known[1].fact.registration or found, seat)}"

    async def _page(self, call: Call, values: dict[str, str], problem: Problem | None = None) -> Answer:
        pages, text = self._pages, call.params["offer"]
        subject, seat = await self._offers.subject(text)
        await pages.brand(call, subject.entry.event.organizer, subject.entry.event.id)
        event, language = pages.translated(call, subject.entry.event), pages.language(call)
        shown = event_view(event, language, self._ports.clock.now_ms())
        offer = await self._offers.view(text, language)
        registration = subject.registration
        categories = registration.categories_of(seat.number)
        asked = {each.key for each in seat_questions(event.spec.form, categories)}
        due_minor = _due_minor(registration, seat)
        at_door = registration.payment is not UNSET and registration.payment.method is PaymentMethod.AT_DOOR
        errors = {} if problem is None else faults_by_field(explain(problem.errors, language), language)
        answer = pages.page(
            call,
            "offer.html",
            event=shown,
            giver=offer.giver or texts(language, "pages")["somebody"],
            going=[each.title for each in offer.seats],
            due=amount(due_minor, seat.currency, language) if due_minor > 0 else "",
            at_door=at_door,
            waits=registration.status is RegistrationStatus.WAITLISTED,
            practice=registration.is_practice,
            questions=[each for each in shown.seat_questions if each.key in asked],
            event_questions=shown.questions,
            path=f"/o/{text}?lang={language}",
            redraws=f"/o/{text}",
            key=values.get("key") or pages.new_key(),
            values=values,
            errors=errors,
            problem=None if problem is None else problem.body(language, call.trace_id),
        )
        if problem is not None:
            answer.status = problem.status
        return answer


def _body_of(
    values: dict[str, str], subject: Subject, seat: Seat, private_domains: tuple[str, ...]
) -> TransferBody:
    """The API request body for these fields. Raises `Problem` invalid_body."""
    form, categories = subject.entry.event.spec.form, subject.registration.categories_of(seat.number)
    asked = seat_questions(form, categories)
    answers = answers_of(values, "s0.q.", asked, QuestionScope.SEAT)
    of_event = answers_of(values, "q.", form.questions, QuestionScope.REGISTRATION)
    contact = {"name": values.get("name", ""), "email": values.get("email", "")}
    try:
        body = msgspec.convert(
            {"contact": contact, "seat": seat.number, "answers": of_event | answers}, TransferBody
        )
    except msgspec.ValidationError as error:
        raise invalid_body(fault_of(str(error))) from None
    faults = [*check_contact("/contact", body.contact, private_domains)]
    faults += check_answers(form, of_event, [answers], [categories])
    if faults:
        raise invalid_body(*faults)
    return body


def _due_minor(registration: Registration, ticket: Seat) -> int:
    """What the new holder has to pay: the price less what was paid for this ticket."""
    if registration.payment is UNSET:
        return 0
    going = [
        seat
        for seat in registration.seats
        if seat.has_place and (seat is ticket or (seat.addon and seat.addon.ticket == ticket.number))
    ]
    price_minor = sum(seat.price_minor for seat in going)
    others_minor = registration.total_minor() - price_minor
    return price_minor - max(0, min(price_minor, registration.payment.paid_minor - others_minor))
