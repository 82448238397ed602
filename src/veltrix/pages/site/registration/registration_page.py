"""The page behind the secret link of a registration (an order), with its dialogs and forms.

`RegistrationPages` handles the requests, `RegistrationViewLoader` loads the data, and `RegistrationRenderer`
fills the templates. For example, the cancellation dialog posts to `/r/{link}/cancel`, which submits a command
and redirects to `/r/{link}?done=cancel`. The value of `done` selects the confirmation message.

`access` says whose link was used. The contact sees the whole registration. An attendee sees only the ticket
with the number `access.ticket_number`. A former holder, who has transferred the registration, sees no
tickets.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from functools import cache, partial
from typing import Any, Final, NamedTuple
from urllib.parse import quote

from veltrix.domain.commands import AddTicket, Cancel, ChooseAddOn, Command, ConfirmHold
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event, EventStatus
from veltrix.domain.money.repricing import prorate_waiting_tickets
from veltrix.domain.money.unpaid import needs_mail_code
from veltrix.domain.orders.registration import SEATED, FormerHolder, Registration, RegistrationStatus, Ticket
from veltrix.domain.rules.transfers import has_fixed_address
from veltrix.domain.slots.schedule import addons_without_slot, as_scheduled, party_schedule
from veltrix.domain.statement import holder_statement
from veltrix.domain.values import replace
from veltrix.features.invitations.added_tickets import AddedTickets
from veltrix.features.messaging.deliverability import DeliverabilityChecker, DeliveryProblem
from veltrix.features.payments.online.lifecycle import OnlinePayments
from veltrix.features.registrations.access import RegistrationAccess
from veltrix.features.registrations.actions import RegistrationOperations
from veltrix.features.registrations.booked_occurrences import BookingLookup
from veltrix.formats.formatting.email_typos import suggest_email_correction
from veltrix.formats.formatting.formatter import Formatter
from veltrix.formats.formatting.number_parsing import whole_number
from veltrix.formats.formatting.slot_labels import ticket_kind_label
from veltrix.formats.texts import texts
from veltrix.formats.wallets.device_detection import wallets_for_device
from veltrix.foundation.commands.feature_interfaces import OnlineSales
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.commands.waitlist_positions import WaitlistPositions
from veltrix.foundation.schemas.personal_data import decrypt_payloads, decrypt_registrations
from veltrix.foundation.web.authorization import Audience
from veltrix.foundation.web.links import Links
from veltrix.foundation.web.operations import html_page
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest, HttpResponse
from veltrix.foundation.web.url_repair import lenient_query
from veltrix.pages.site.common.announcements import HolderAnnouncements
from veltrix.pages.site.common.event_view import EventPageView, event_view
from veltrix.pages.site.common.forms import faults_by_field, is_decided
from veltrix.pages.site.common.pages import Pages
from veltrix.pages.site.common.registration_view import RegistrationViewBuilder, can_change, offers_addons
from veltrix.pages.site.common.shared_renderings import SECOND_MS, PeriodCache, Placeholders
from veltrix.pages.site.common.transferred_tickets import TransferredTickets, transferred_view
from veltrix.pages.site.event.recent_registrations import RecentRegistrationCookie
from veltrix.pages.site.registration.added_questions import AddedQuestions
from veltrix.pages.site.registration.order_page import PERSONAL_FIELDS, OrderPageBuilder, ValidityLookup
from veltrix.pages.site.registration.refund_form import RefundForm, RefundFormLoader
from veltrix.pages.site.registration.refund_status import RefundStatus
from veltrix.pages.site.registration.slot_page import order_schedule
from veltrix.pages.site.tickets.event_facts import EventFacts, event_facts
from veltrix.pages.site.tickets.ticket_page import should_show_tickets_first
from veltrix.pages.site.tickets.ticket_validity import ticket_validity
from veltrix.ports.queries import Queries
from veltrix.ports.system import Clock
from veltrix.ports.vault import Vault

_TICKET_NUMBER_DIGITS: Final = 9
_TYPE_KEY_MAX_CHARS: Final = 64
_STATUS_AFTER_ACTION: Final = {"withdraw": RegistrationStatus.CANCELLED, "paid": RegistrationStatus.CONFIRMED}
"""The status that a registration has after these actions."""
_MAILING_ACTIONS: Final = ("register", "paid", "address")
"""The actions after which the page reports a bounce of the ticket mail."""
_CURRENT_OR_FORMER_HOLDER: Final = Audience.HOLDER | Audience.FORMER_HOLDER
_FORMER_HOLDER_ACTIONS: Final = ("refund_account", "invoice", "withdraw")
"""The actions that a former holder can still take."""
# The values of `done` for an online payment that was not made, is in progress, or could not be started.
_UNPAID_ACTIONS: Final = ("unpaid", "paying", "unopened")
_HIDDEN_IF_EVENT_CANCELLED: Final = (*_UNPAID_ACTIONS, "paid", "visit", "date", "addons")
"""Actions whose confirmation message would be wrong for a cancelled event, whose registrations keep their
status."""


SectionLoader = Callable[[HttpRequest, RegistrationAccess], Awaitable[object]]
"""Loads the template data of one section of the page."""


class _TranslatedEvent(NamedTuple):
    """A translation of the event `original`, with the derived data that all of its order pages share."""

    original: Event
    event: Event  # the translated copy
    view: EventPageView
    facts: EventFacts  # the formatted time and place
    validity: ValidityLookup  # finds when a ticket is valid


class RegistrationViewLoader:
    """Loads the waitlist, seat and payment data that a registration's page needs."""

    def __init__(
        self,
        queries: Queries,
        vault: Vault,
        links: Links,
        waitlists: WaitlistPositions,
        online_sales: OnlineSales,
        booked_occurrences: BookingLookup,
        refunds: RefundStatus,
    ) -> None:
        self._queries = queries
        self._vault = vault
        self._links = links
        self._waitlists = waitlists
        self._online_sales = online_sales
        self._booked_occurrences = booked_occurrences
        self._refunds = refunds

    async def load_builder(
        self, access: RegistrationAccess, event: Event, language: str, now_ms: int
    ) -> RegistrationViewBuilder:
        """Create the view builder, with its waitlist, seat and payment data loaded."""
        queries = self._queries
        registration = access.registration
        (personal_data,) = await decrypt_registrations(self._vault, [registration])
        orders_ahead = None
        if registration.status is RegistrationStatus.WAITLISTED and registration.entry:
            # The waitlist after a draw is too long to count for every request.
            orders_ahead = await self._waitlists.ahead(registration, access.cached_event.partition)
        elif registration.status is RegistrationStatus.WAITLISTED:
            orders_ahead = await queries.waiting_ahead(registration)
        if event.spec.prorated and registration.status is RegistrationStatus.WAITLISTED:
            # Show the price for the remaining days. Prorating modifies the order, so work on a copy.
            registration = replace(registration)
            prorate_waiting_tickets(event, registration, now_ms)
        builder = RegistrationViewBuilder(
            registration,
            event,
            personal_data,
            self._links.signer,
            self._links,
            language,
            now_ms,
            access.ticket_number,
            orders_ahead,
        )
        builder.summed_occurrences = await self._booked_occurrences.refund_group(registration)
        builder.holds_pass = await self._booked_occurrences.holds_pass(registration)
        builder.accepts_real_payments = await self._online_sales.accepts_real_payments(event)
        builder.chargebacks = await self._refunds.chargebacks(access)
        builder.addons_ahead = await self._waitlists.addons_ahead(registration, access.cached_event.partition)
        if offers_addons(event, registration) and access.ticket_number is None:
            view = await queries.event(event.id)
            builder.pools = () if view is None else view.pools
        return builder

    async def name_of_former_holder(self, access: RegistrationAccess, former: FormerHolder) -> str:
        (person,) = await decrypt_payloads(self._vault, access.registration.event, [former.payload])
        return "" if person is None else person.name


class RegistrationRenderer:
    """Renders a registration's page and its dialogs. Other modules use it to show their forms' errors.

    `parts` maps template variable names to the loaders of the page's sections.
    """

    def __init__(
        self,
        settings: LiveSettings,
        deliverability: DeliverabilityChecker,
        pages: Pages,
        view_loader: RegistrationViewLoader,
        transferred: TransferredTickets,
        refund_forms: RefundFormLoader,
        parts: Mapping[str, SectionLoader],
        announcements: HolderAnnouncements,
    ) -> None:
        self._settings = settings
        self._deliverability = deliverability
        self._pages = pages
        self._view_loader = view_loader
        self._transferred = transferred
        self._refund_forms = refund_forms
        self._section_loaders = parts
        self._announcements = announcements
        self._translated_events = PeriodCache[_TranslatedEvent](SECOND_MS)

    async def page(
        self,
        request: HttpRequest,
        access: RegistrationAccess,
        message: str = "",
        problem: Problem | None = None,
    ) -> HttpResponse:
        """Render the page with a message or a problem.

        The page is not compressed, because it has secret links beside typed text (the BREACH attack).
        """
        if access.former_holder is not None:
            values = await self._load_template_values(request, access)
            return self._render(request, values, problem, "former_holder.html", message)
        # Personal values become placeholders, so that similar orders can share one cached rendering.
        placeholders = Placeholders(PERSONAL_FIELDS)
        values = await self._load_template_values(request, access, placeholders)
        values |= {name: placeholders.insert(values[name]) for name in ("link", "key")}
        return self._render(request, values, problem, "registration.html", message, placeholders)

    async def dialog(
        self,
        request: HttpRequest,
        access: RegistrationAccess,
        name: str,
        problem: Problem | None = None,
        form_values: dict[str, str] | None = None,
    ) -> HttpResponse:
        """Render the dialog at `/r/{link}/name`, prefilled with the form values `form_values`.

        Fall back to the registration's page if the dialog is not available.
        """
        values = await self._load_template_values(request, access)
        if name in values["dialogs"]:
            template = f"order_{name.replace('-', '_')}.html"
            return self._render(request, values | {"typed": form_values or {}}, problem, template)
        if problem is None:
            return self._pages.redirect(request, f"/r/{access.link}")
        return await self.page(request, access, problem=problem)

    async def mail_code_page(
        self, request: HttpRequest, access: RegistrationAccess, code: str
    ) -> HttpResponse:
        """Render the page that confirms an address.

        It takes a button press, because mail scanners open links.
        """
        values = await self._load_template_values(request, access)
        return self._render(request, values | {"code": code}, None, "mail_code.html")

    def _render(
        self,
        request: HttpRequest,
        values: dict[str, Any],
        problem: Problem | None,
        template: str,
        message: str = "",
        placeholders: Placeholders | None = None,
    ) -> HttpResponse:
        values = values | {"said": message, "errors": {}, "problem": None}
        if problem is not None:
            language = self._pages.language(request)
            values["errors"] = faults_by_field(problem, language)
            values["problem"] = problem.body(language, request.trace_id)
        response = self._pages.page(request, template, placeholders, **values)
        if problem is not None:
            response.status = problem.status
        return response

    async def _load_template_values(
        self, request: HttpRequest, access: RegistrationAccess, placeholders: Placeholders | None = None
    ) -> dict[str, Any]:
        pages = self._pages
        await pages.load_event_branding(request, access.cached_event.event)
        request.use_event_languages(access.cached_event.event.spec)
        fmt = pages.formatter(request)
        translated = self._translated(request, access.cached_event.event, fmt)
        transferred = await self._transferred.of(access)
        refund_form = await self._refund_forms.load(access, transferred)
        if (former := access.former_holder) is None:
            values = await self._holder_values(request, access, translated, refund_form, fmt, placeholders)
        else:
            values = await self._former_holder_values(request, access, former)
        if refund_form is not None and not refund_form.is_needed:
            refund_form = None
        facts = translated.facts
        spec = translated.event.spec
        # Show the reader's own days, slots and way to attend instead of the event's.
        has_own_schedule = spec.has_own_schedules or access.registration.ends_early()
        if former is None and (has_own_schedule or values["holder"].attendance):
            spec = values["holder"].as_attended(spec)
            schedule = party_schedule(
                spec, access.registration, [access.ticket_number] if access.ticket_number else []
            )
            is_cancelled = translated.event.status is EventStatus.CANCELLED
            facts = event_facts(as_scheduled(spec, schedule), fmt, is_cancelled=is_cancelled)
        dialogs = {"invoice": values["invoices"], "refund-account": refund_form and not refund_form.is_fixed}
        return values | {
            "dialogs": values["dialogs"] | {name for name, is_offered in dialogs.items() if is_offered},
            "transferred": transferred_view(access, transferred, fmt),
            "refund_form": refund_form,
            "event": translated.view,
            "facts": facts,
            "link": access.link,
            "key": pages.new_idempotency_key(),
            "typed": {},
        }

    def _translated(self, request: HttpRequest, original: Event, fmt: Formatter) -> _TranslatedEvent:
        def translate() -> _TranslatedEvent:
            event = self._pages.translated(request, original)
            view = event_view(event, fmt.language, fmt.now_ms)
            validity = cache(partial(ticket_validity, event.spec, fmt=fmt))
            facts = event_facts(event.spec, fmt, is_cancelled=event.status is EventStatus.CANCELLED)
            return _TranslatedEvent(original, event, view, facts, validity)

        # The cached entry keeps `original` alive, so no other object can get its `id`.
        key = id(original), fmt.language, self._pages.preferred_languages(request)
        return self._translated_events.get(key, fmt.now_ms, translate)

    async def _holder_values(
        self,
        request: HttpRequest,
        access: RegistrationAccess,
        translated: _TranslatedEvent,
        refund_form: RefundForm | None,
        fmt: Formatter,
        placeholders: Placeholders | None,
    ) -> dict[str, Any]:
        """Return the template values for the current holder. `placeholders` replace the personal ones."""
        event = translated.event
        builder = await self._view_loader.load_builder(access, event, fmt.language, fmt.now_ms)
        builder.refund_ibans = [] if refund_form is None else list(refund_form.amounts_minor)
        name, email = (reader.name, reader.email) if (reader := builder.reader) else ("", "")
        mail_problem = (
            await self._deliverability.delivery_problem(event.organizer, email)
            if email
            else DeliveryProblem.NONE
        )
        sections: dict[str, Any] = {
            key: await load_section(request, access) for key, load_section in self._section_loaders.items()
        }
        view = builder.view()
        if refund_form and refund_form.refunds_others:
            view = view._replace(refunds_others=True)
        colour = request.page.branding.colour
        page = OrderPageBuilder(access, event, view, sections, fmt).build(colour, translated.validity)
        schedules = order_schedule(access, event, view, fmt)
        if placeholders is None:
            sections["cancellation_policy"] = builder.cancellation_policy(view)
        else:
            view, page = placeholders.insert(view), placeholders.insert(page)
            sections["invoices"] = _invoice_summary(sections["invoices"])
        registration, action = access.registration, lenient_query(request.scope).get("done", "")
        is_address_fixed = has_fixed_address(event.spec, registration, access.ticket_number)
        may_change_address = view.may_change and not is_address_fixed
        return {
            **sections,
            **await self._private_values(request, access, name, fmt),
            "page": page,
            "schedules": schedules,
            "has_missed_slots": action == "register" and _has_missed_slots(registration),
            "dialogs": page.dialogs,
            "done": action,
            "awaits_mail": action in _MAILING_ACTIONS and mail_problem is DeliveryProblem.NONE,
            "it": view,  # the registration, formatted for display
            "reader_name": view.name,
            "trouble": mail_problem.value,
            "better": suggest_email_correction(email) if may_change_address else None,
            "changes_address": may_change_address,
            "single": access.ticket_number,  # set if the link is for a single ticket
            "needs_mail_code": view.may_change and not access.ticket_number and needs_mail_code(registration),
            "version": access.registration.version,
            "wallets": wallets_for_device(request.headers, self._settings.current.wallets),
        }

    async def _private_values(
        self, request: HttpRequest, access: RegistrationAccess, name: str, fmt: Formatter
    ) -> dict[str, Any]:
        """Return what the event tells its guests, but not the public."""
        event = access.cached_event.event
        holder = await self._pages.holder_details(request, access)
        hides_details = event.spec.invited_only and event.spec.hides_details
        values = {
            "holder": holder,
            "announcements": await self._announcements.load(access, name, holder.join_url, fmt),
            "hides_details": hides_details,
        }
        if hides_details:
            values |= self._pages.presentation_values(request, event, await self._pages.presentation(event))
        return values

    async def _former_holder_values(
        self, request: HttpRequest, access: RegistrationAccess, former: FormerHolder
    ) -> dict[str, Any]:
        return {
            "reader_name": await self._view_loader.name_of_former_holder(access, former),
            "invoices": await self._section_loaders["invoices"](request, access),
            "gift_withdrawal": await self._section_loaders["gift_withdrawal"](request, access),
            "dialogs": frozenset[str](),
        }


class RegistrationPages:
    def __init__(
        self,
        clock: Clock,
        settings: LiveSettings,
        signer: Signer,
        pages: Pages,
        registrations: RegistrationOperations,
        payments: OnlinePayments,
        renderer: RegistrationRenderer,
        added_tickets: AddedTickets,
        questions: AddedQuestions,
    ) -> None:
        self._questions = questions
        self._clock = clock
        self._settings = settings
        self._pages = pages
        self._registrations = registrations
        self._recent_cookie = RecentRegistrationCookie(signer)
        self._payments = payments
        self._renderer = renderer
        self._added_tickets = added_tickets

    @html_page("GET", "/r/{link}", "registrationPage", _CURRENT_OR_FORMER_HOLDER)
    async def show(self, request: HttpRequest) -> HttpResponse:
        """Show the page. An unclaimed ticket redirects to its form, and on the day of the event the link
        redirects to the tickets."""
        access = await self._registrations.resolve_for_page(request)
        registration = access.registration
        query = lenient_query(request.scope)
        if access.former_holder is not None:
            message = (
                self._confirmation_message(request, access)
                if query.get("done") in _FORMER_HOLDER_ACTIONS
                else ""
            )
            return await self._renderer.page(request, access, message)
        awaits_code = needs_mail_code(registration) or registration.status is RegistrationStatus.UNVERIFIED
        if awaits_code and "code" in query:
            if not self._registrations.is_mail_code(access, query["code"]):
                return await self._renderer.page(request, access, problem=Problem("wrong_mail_code"))
            return await self._renderer.mail_code_page(request, access, query["code"])
        await self._payments.poll_soon(access.cached_event.event.organizer, registration)
        if access.is_unclaimed and can_change(registration, access.cached_event.event):
            return self._pages.redirect(request, f"/r/{access.link}/change")
        if not query.keys() & {"all", "done"}:
            holder = await self._pages.holder_details(request, access)
            if should_show_tickets_first(access, holder, self._clock.now_ms()):
                return self._pages.redirect(request, f"/r/{access.link}/tickets")
        response = await self._renderer.page(request, access, self._confirmation_message(request, access))
        if query.get("done") == "register" and access.ticket_number is None and not registration.is_donation:
            # The event's page then asks before the same address is registered again.
            response.headers.append(
                self._recent_cookie.set_cookie_header(
                    request.headers,
                    registration.event,
                    registration.person,
                    registration.decided_ms,
                    secure=self._settings.current.base_url.startswith("https:"),
                )
            )
        return response

    @html_page("GET", "/r/{link}/addons", "addonsPage", _CURRENT_OR_FORMER_HOLDER)
    @html_page("GET", "/r/{link}/cancel", "cancelPage", _CURRENT_OR_FORMER_HOLDER)
    @html_page("GET", "/r/{link}/companion", "companionPage", _CURRENT_OR_FORMER_HOLDER)
    @html_page("GET", "/r/{link}/date", "datePage", _CURRENT_OR_FORMER_HOLDER)
    @html_page("GET", "/r/{link}/details", "detailsPage", _CURRENT_OR_FORMER_HOLDER)
    @html_page("GET", "/r/{link}/friend", "friendPage", _CURRENT_OR_FORMER_HOLDER)
    @html_page("GET", "/r/{link}/invoice", "invoicePage", _CURRENT_OR_FORMER_HOLDER)
    @html_page("GET", "/r/{link}/offer", "offerMadePage", _CURRENT_OR_FORMER_HOLDER)
    @html_page("GET", "/r/{link}/permissions", "permissionsPage", _CURRENT_OR_FORMER_HOLDER)
    @html_page("GET", "/r/{link}/refund-account", "refundAccountPage", _CURRENT_OR_FORMER_HOLDER)
    async def show_dialog(self, request: HttpRequest) -> HttpResponse:
        access = await self._registrations.resolve_for_page(request)
        name = request.scope["path"].rstrip("/").rpartition("/")[2]
        return await self._renderer.dialog(request, access, name)

    @html_page("GET", "/r/{link}/confirm", "confirmPage", Audience.EVERYBODY)
    async def redirect_to_registration(self, request: HttpRequest) -> HttpResponse:
        """A form's URL was opened with GET, for example by a reload: redirect to the registration."""
        return self._pages.redirect(request, f"/r/{quote(request.params['link'])}")

    @html_page("POST", "/r/{link}/confirm", "confirmForm", Audience.CONTACT)
    async def confirm(self, request: HttpRequest) -> HttpResponse:
        values, access = await self._pages.read_registration_form(request)
        command: Command = ConfirmHold(access.registration.id)
        if "code" in values:
            command = await self._registrations.confirmation_by_mail(access, values["code"])
        return await self._submit(request, "confirm", values, access, command)

    @html_page("POST", "/r/{link}/cancel", "cancelForm", Audience.HOLDER)
    async def cancel(self, request: HttpRequest) -> HttpResponse:
        """Cancel the registration, a ticket or an add-on."""
        values, access = await self._pages.read_registration_form(request)
        try:
            await self._registrations.check_cancellable_separately(access)
        except Problem as problem:
            return await self._renderer.page(request, access, problem=problem)
        command = Cancel(access.registration.id, parse_ticket_number(values))
        return await self._submit(request, "cancel", values, access, command)

    @html_page("POST", "/r/{link}/addons", "addonsForm", Audience.CONTACT)
    async def add_addon(self, request: HttpRequest) -> HttpResponse:
        values, access = await self._pages.read_registration_form(request)
        type_key = values.get("category", "")[:_TYPE_KEY_MAX_CHARS]
        command = ChooseAddOn(access.registration.id, parse_ticket_number(values) or 0, type_key)
        return await self._submit(request, "addons", values, access, command)

    @html_page("POST", "/r/{link}/companion", "companionForm", Audience.CONTACT)
    async def add_companion(self, request: HttpRequest) -> HttpResponse:
        values, access = await self._pages.read_registration_form(request)
        try:
            command = await self._added_tickets.command(
                access, values.get("category", "")[:_TYPE_KEY_MAX_CHARS]
            )
        except Problem as problem:
            return await self._renderer.page(request, access, problem=problem)
        return await self._submit(request, "companion", values, access, command)

    async def _submit(
        self,
        request: HttpRequest,
        action: str,
        values: dict[str, str],
        access: RegistrationAccess,
        command: Command,
    ) -> HttpResponse:
        """Submit a form's command and redirect, or show the page with the problem."""
        try:
            # The fingerprint tells a repeated submission from another choice under the same idempotency key.
            fingerprint_text = str(parse_ticket_number(values))
            if isinstance(command, ChooseAddOn | AddTicket):
                fingerprint_text += f" {command.ticket_type}"
            return await self._questions.submit(request, access, action, values, command, fingerprint_text)
        except Problem as problem:
            if is_decided(problem):  # the business rules refused, and the registration may have changed
                access = await self._registrations.resolve_for_page(request)
            # A draw entry records why its confirmation was refused.
            if access.registration.entry and access.registration.entry.refusal == problem.code:
                return await self._renderer.page(request, access)  # the page explains the refusal
            return await self._renderer.page(request, access, problem=problem)

    def _confirmation_message(self, request: HttpRequest, access: RegistrationAccess) -> str:
        """Return the confirmation message for `done`, or "" if the message is no longer true.

        The URL may be reloaded much later, so "paid", for example, is shown only while nothing is due.
        """
        query = lenient_query(request.scope)
        text = texts(self._pages.language(request), "pages")
        registration: Registration = access.registration
        action = query.get("done", "")
        number = query.get("seat", "")
        status = registration.status
        ticket = registration.find_item(whole_number(number))
        if action == "cancel" and status is not RegistrationStatus.CANCELLED:
            # The page's heading already says if the reader's own ticket is cancelled.
            if ticket is None or ticket.active or ticket.number == access.ticket_number:
                return ""
            return self._cancellation_message(request, access, ticket)
        if action == "addons" and (ticket is None or not ticket.active):
            return ""
        is_due = action in (*_UNPAID_ACTIONS, "paid") and bool(
            registration.payment and holder_statement([(access.cached_event.event, registration)]).due_minor
        )
        if (action in _UNPAID_ACTIONS and not is_due) or (action == "paid" and is_due):
            return ""
        if action in _HIDDEN_IF_EVENT_CANCELLED and access.cached_event.event.status is EventStatus.CANCELLED:
            return ""
        if action == "invoice":
            return str(texts(self._pages.language(request), "invoices")["page"]["done"])
        if action in _STATUS_AFTER_ACTION and status is not _STATUS_AFTER_ACTION[action]:
            return ""
        return str(text.get(f"done_{action}", ""))

    def _cancellation_message(self, request: HttpRequest, access: RegistrationAccess, ticket: Ticket) -> str:
        """The message that confirms a cancellation: it names a single ticket by its position, and an add-on
        or a group ticket by its title."""
        text: Mapping[str, str] = texts(self._pages.language(request), "pages")
        members = access.registration.tickets(with_ended=True)
        is_group = any(member.part_of == (ticket.part_of or ticket.number) for member in members)
        if ticket.admits and not is_group:
            return text["done_seat"].format(number=access.registration.place_of(ticket.number))
        spec = self._pages.translated(request, access.cached_event.event).spec
        return text["done_addon"].format(
            addon=ticket_kind_label(spec, ticket.kind, self._pages.formatter(request))
        )


def _has_missed_slots(registration: Registration) -> bool:
    return registration.status in SEATED and bool(addons_without_slot(registration))


def _invoice_summary(part: Mapping[str, Any] | None) -> dict[str, Any] | None:
    """Reduce the invoice section to the fields that the order page shows outside the invoice dialog."""
    if not part:
        return None
    return {"t": part["t"]} | {
        name: bool(part[name]) for name in ("receipt", "incomplete", "is_address_lost")
    }


def parse_ticket_number(values: dict[str, str]) -> int | None:
    """Return the ticket number in the form field `seat`, or None if it is missing or invalid."""
    number = values.get("seat", "")
    return (
        int(number)
        if number.isascii() and number.isdigit() and len(number) <= _TICKET_NUMBER_DIGITS
        else None
    )
