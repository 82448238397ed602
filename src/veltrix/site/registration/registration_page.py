"""The page behind the secret link of a registration or a single ticket, and its forms to confirm, cancel and
add add-ons. Other features, such as invoices and passes, add their sections with `add_part`.

After an action, the redirect carries `done=…`, which selects the confirmation message.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from typing import Final
from urllib.parse import quote

from msgspec import UNSET

from veltrix.commands.booked_occurrences import BookingLookup
from veltrix.commands.feature_interfaces import OnlineSales
from veltrix.commands.rules_versions import RulesVersions
from veltrix.commands.settings import LiveSettings
from veltrix.commands.waitlist_positions import WaitlistPositions
from veltrix.domain.commands import Cancel, ChooseAddOn, Command, ConfirmHold
from veltrix.domain.credentials import Signer
from veltrix.domain.event import Event, EventStatus
from veltrix.domain.registration import PaymentState, Registration, RegistrationStatus, Seat
from veltrix.messaging.deliverability import DeliverabilityChecker, DeliveryProblem
from veltrix.payments.bank.refund_accounts import RefundAccounts, transfer_lines
from veltrix.payments.online.lifecycle import OnlinePayments
from veltrix.ports.queries import Queries
from veltrix.ports.registration import NotificationPorts
from veltrix.ports.system import Clock
from veltrix.ports.vault import Vault
from veltrix.records.refund_accounts import NO_ACCOUNT, BankAccount
from veltrix.registrations.actions import RegistrationAccess, RegistrationOperations
from veltrix.schemas.email_typos import suggest_email_correction
from veltrix.schemas.personal_data import decrypt_registrations
from veltrix.site.common.event_view import event_view
from veltrix.site.common.forms import faults_by_field, is_decided
from veltrix.site.common.pages import Pages
from veltrix.site.common.registration_view import RegistrationViewBuilder, can_change, offers_addons
from veltrix.site.event.recent_registrations import RecentRegistrationCookie
from veltrix.site.registration.refund_status import RefundStatus
from veltrix.site.tickets.ticket_page import should_show_tickets_first
from veltrix.texts import texts
from veltrix.wallets.device_detection import wallets_for_device
from veltrix.web.authorization import Audience
from veltrix.web.links import Links
from veltrix.web.operations import html_page
from veltrix.web.problems import Problem, translate_faults
from veltrix.web.requests import HttpRequest, HttpResponse
from veltrix.web.url_repair import lenient_query

_SEAT_DIGITS: Final = 9
_KEY_MAX_CHARS: Final = 64
_STATUS_AFTER_ACTION: Final = {
    "cancel": RegistrationStatus.CANCELLED,
    "withdraw": RegistrationStatus.CANCELLED,
    "confirm": RegistrationStatus.CONFIRMED,
    "paid": RegistrationStatus.CONFIRMED,
}
"""The status that a registration has after these actions."""
_UNPAID_ACTIONS: Final = ("unpaid", "paying", "unopened")
_HIDDEN_IF_EVENT_CANCELLED: Final = (*_UNPAID_ACTIONS, "paid", "confirm", "visit", "date", "addons")
"""Actions whose confirmation message would be wrong for a cancelled event, whose registrations keep their
status."""


SectionLoader = Callable[[HttpRequest, RegistrationAccess], Awaitable[object]]
"""Loads the template data of one section of the page."""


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
        refund_accounts: RefundAccounts,
        refunds: RefundStatus,
    ) -> None:
        self._queries = queries
        self._vault = vault
        self._links = links
        self._waitlists = waitlists
        self._online_sales = online_sales
        self._refund_accounts = refund_accounts
        self._booked_occurrences = booked_occurrences
        self._refunds = refunds

    async def viewer(
        self, subject: RegistrationAccess, event: Event, language: str, now_ms: int
    ) -> RegistrationViewBuilder:
        """Create the view builder, with its waitlist, seat and payment data loaded."""
        queries, registration = self._queries, subject.registration
        (personal_data,) = await decrypt_registrations(self._vault, [registration])
        ahead = None
        if registration.status is RegistrationStatus.WAITLISTED:
            ahead = await queries.waiting_ahead(registration)
        viewer = RegistrationViewBuilder(
            registration,
            event,
            personal_data,
            self._links.signer,
            self._links,
            language,
            now_ms,
            subject.seat,
            ahead,
        )
        viewer.summed_occurrences = await self._booked_occurrences.cancelled_with(registration)
        viewer.accepts_real_payments = await self._online_sales.accepts_real_payments(event)
        viewer.refundable_after_chargeback_minor = await self._refunds.refundable_after_chargeback_minor(
            subject
        )
        viewer.places = await self._waitlists.addons_ahead(registration, subject.entry.partition)
        if offers_addons(event, registration) and subject.seat is None:
            view = await queries.event(event.id)
            viewer.pools = () if view is None else view.pools
        return viewer

    async def refund_account(
        self, subject: RegistrationAccess, viewer: RegistrationViewBuilder
    ) -> tuple[BankAccount | None, bool]:
        """The bank account for a refund that is owed, and whether it can no longer be changed. Also lets
        `viewer` ask for an account."""
        if subject.seat is not None or not any(map(transfer_lines, viewer.summed_occurrences)):
            return None, False
        view = await self._refund_accounts.view(subject.registration)
        account = view.account or NO_ACCOUNT
        viewer.needs_refund_account, viewer.refund_iban = view.applies, account.iban
        return account if view.is_needed else None, view.is_fixed


class RegistrationRenderer:
    """Renders the page, also for the forms of other modules. The template gets the result of each of the
    `parts` under its name."""

    def __init__(
        self,
        clock: Clock,
        settings: LiveSettings,
        mail_reach: DeliverabilityChecker,
        notification: NotificationPorts | None,
        pages: Pages,
        viewers: RegistrationViewLoader,
        parts: Mapping[str, SectionLoader],
    ) -> None:
        self._clock = clock
        self._settings = settings
        self._mail_reach = mail_reach
        self._notification = notification
        self._pages = pages
        self._viewers = viewers
        self._parts = parts

    async def page(
        self,
        request: HttpRequest,
        subject: RegistrationAccess,
        message: str = "",
        problem: Problem | None = None,
        typed: dict[str, str] | None = None,
    ) -> HttpResponse:
        """Render the page with a message or a problem. `typed` holds the form values to show again."""
        pages = self._pages
        await pages.load_branding(request, subject.entry.event.organizer, subject.entry.event.id)
        registration, event = subject.registration, pages.translated(request, subject.entry.event)
        language, now_ms = pages.language(request), self._clock.now_ms()
        viewer = await self._viewers.viewer(subject, event, language, now_ms)
        refund_account, fixed = await self._viewers.refund_account(subject, viewer)
        errors = (
            {} if problem is None else faults_by_field(translate_faults(problem.errors, language), language)
        )
        view = viewer.view()
        trouble = DeliveryProblem.NONE
        if view.email:
            trouble = await self._mail_reach.mail_trouble(event.organizer, view.email)
        parts = {name: await part(request, subject) for name, part in self._parts.items()}
        response = pages.page(
            request,
            "registration.html",
            back=refund_account,
            fixed=fixed,
            typed=typed or {},
            errors=errors,
            it=view,
            trouble=trouble.value,
            better=suggest_email_correction(view.email) if view.may_change else None,
            changes_address=self._notification is not None and view.may_change,
            **parts,
            event=event_view(event, language, now_ms),
            link=subject.link,
            single=subject.seat,
            version=registration.version,
            key=pages.new_idempotency_key(),
            wallets=wallets_for_device(request.headers, self._settings.current.wallets),
            said=message,
            problem=None if problem is None else problem.body(language, request.trace_id),
        )
        if problem is not None:
            response.status = problem.status
        return response


class RegistrationPages:
    def __init__(
        self,
        clock: Clock,
        settings: LiveSettings,
        signer: Signer,
        rules: RulesVersions,
        pages: Pages,
        registrations: RegistrationOperations,
        payments: OnlinePayments,
        renderer: RegistrationRenderer,
    ) -> None:
        self._clock = clock
        self._settings = settings
        self._rules = rules
        self._pages = pages
        self._registrations = registrations
        self._recent_cookie = RecentRegistrationCookie(signer)
        self._payments = payments
        self._renderer = renderer

    @html_page("GET", "/r/{link}", "registrationPage", Audience.HOLDER)
    async def show(self, request: HttpRequest) -> HttpResponse:
        """Show the page. An unclaimed ticket redirects to its form, and on the day of the event the link
        redirects to the tickets."""
        subject = await self._registrations.resolve_for_page(request)
        registration = subject.registration
        query = lenient_query(request.scope)
        await self._payments.poll_soon(subject.entry.event.organizer, registration)
        if subject.is_unclaimed and can_change(registration, subject.entry.event):
            return self._pages.redirect(request, f"/r/{subject.link}/change")
        if not query.keys() & {"all", "done"} and should_show_tickets_first(subject, self._clock.now_ms()):
            return self._pages.redirect(request, f"/r/{subject.link}/tickets")
        response = await self._renderer.page(request, subject, self._confirmation(request, subject))
        if query.get("done") == "register" and subject.seat is None:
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

    @html_page("GET", "/r/{link}/confirm", "confirmPage", Audience.EVERYBODY)
    @html_page("GET", "/r/{link}/cancel", "cancelPage", Audience.EVERYBODY)
    @html_page("GET", "/r/{link}/addons", "addonsPage", Audience.EVERYBODY)
    async def redirect_to_registration(self, request: HttpRequest) -> HttpResponse:
        """A form's URL was opened with GET, for example by a reload: redirect to the registration."""
        return self._pages.redirect(request, f"/r/{quote(request.params['link'])}")

    @html_page("POST", "/r/{link}/confirm", "confirmForm", Audience.CONTACT)
    async def confirm(self, request: HttpRequest) -> HttpResponse:
        values, subject = await self._pages.read_registration_form(request)
        return await self._submit(request, "confirm", values, subject, ConfirmHold(subject.registration.id))

    @html_page("POST", "/r/{link}/cancel", "cancelForm", Audience.HOLDER)
    async def cancel(self, request: HttpRequest) -> HttpResponse:
        """Cancel the registration, a ticket or an add-on."""
        values, subject = await self._pages.read_registration_form(request)
        try:
            await self._registrations.check_cancellable_separately(subject)
        except Problem as problem:
            return await self._renderer.page(request, subject, problem=problem)
        command = Cancel(subject.registration.id, parse_seat_number(values))
        return await self._submit(request, "cancel", values, subject, command)

    @html_page("POST", "/r/{link}/addons", "addonsForm", Audience.CONTACT)
    async def add_addon(self, request: HttpRequest) -> HttpResponse:
        values, subject = await self._pages.read_registration_form(request)
        category = values.get("category", "")[:_KEY_MAX_CHARS]
        command = ChooseAddOn(subject.registration.id, parse_seat_number(values) or 0, category)
        return await self._submit(request, "addons", values, subject, command)

    async def _submit(
        self,
        request: HttpRequest,
        name: str,
        values: dict[str, str],
        subject: RegistrationAccess,
        command: Command,
    ) -> HttpResponse:
        """Submit a form's command and redirect, or show the page with the problem."""
        try:
            if isinstance(command, ChooseAddOn):
                await self._rules.require_ticketing(subject.entry.partition)
            content = str(parse_seat_number(values))
            if isinstance(command, ChooseAddOn):
                content += f" {command.category}"
            identity = self._pages.request(subject, name, values)
            return await self._pages.submit_and_redirect(request, subject, identity, command, content)
        except Problem as problem:
            if is_decided(problem):
                subject = await self._registrations.resolve_for_page(request)
            return await self._renderer.page(request, subject, problem=problem)

    def _confirmation(self, request: HttpRequest, subject: RegistrationAccess) -> str:
        """The confirmation message after a redirect, if it is still true."""
        query, text = lenient_query(request.scope), texts(self._pages.language(request), "pages")
        registration: Registration = subject.registration
        done, number, status = query.get("done", ""), query.get("seat", ""), registration.status
        seat = next((candidate for candidate in registration.seats if str(candidate.number) == number), None)
        if done == "cancel" and status is not RegistrationStatus.CANCELLED:
            return self._cancellation_message(request, subject, seat) if seat and not seat.active else ""
        if done == "addons" and (seat is None or not seat.active):
            return ""
        is_due = registration.payment_state() is PaymentState.DUE
        if (done in _UNPAID_ACTIONS and not is_due) or (done == "paid" and is_due):
            return ""
        if done in _HIDDEN_IF_EVENT_CANCELLED and subject.entry.event.status is EventStatus.CANCELLED:
            return ""
        if done == "invoice":
            return str(texts(self._pages.language(request), "invoices")["page"]["done"])
        return text.get(f"done_{done}", "") if _STATUS_AFTER_ACTION.get(done, status) is status else ""

    def _cancellation_message(self, request: HttpRequest, subject: RegistrationAccess, seat: Seat) -> str:
        """The message that confirms a cancellation: it names an add-on by its title, and a ticket by its
        position."""
        text: Mapping[str, str] = texts(self._pages.language(request), "pages")
        if seat.addon is UNSET:
            return text["done_seat"].format(number=subject.registration.place_of(seat.number))
        category = self._pages.translated(request, subject.entry.event).spec.category(seat.category)
        title = category.title.best(self._pages.language(request)) if category else seat.category
        return text["done_addon"].format(addon=title)


def parse_seat_number(values: dict[str, str]) -> int | None:
    """The seat number in a form; None if there is none."""
    number = values.get("seat", "")
    return int(number) if number.isascii() and number.isdigit() and len(number) <= _SEAT_DIGITS else None
