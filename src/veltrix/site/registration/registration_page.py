"""The page behind the link of a registration or of a single ticket, and its buttons."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from typing import Final
from urllib.parse import quote

from msgspec import UNSET

from veltrix.commands.booked_occurrences import DatesTogether
from veltrix.commands.feature_interfaces import OnlineSales
from veltrix.commands.rules_versions import RulesInForce
from veltrix.commands.settings import LiveSettings
from veltrix.commands.waitlist_positions import WaitlistPositions
from veltrix.domain.commands import Cancel, ChooseAddOn, Command, ConfirmHold
from veltrix.domain.credentials import Signer
from veltrix.domain.event import Event, EventStatus
from veltrix.domain.money.bank_refunds import may_owe_transfer, owed_by_transfer
from veltrix.domain.registration import PaymentState, Registration, RegistrationStatus, Seat
from veltrix.messaging.deliverability import MailReach, MailTrouble
from veltrix.payments.bank.refund_files import RefundFiles
from veltrix.payments.online.lifecycle import OnlinePayments
from veltrix.ports.registration import NotificationPorts, Ports
from veltrix.ports.system import Clock
from veltrix.records.refund_accounts import NO_ACCOUNT, BankAccount
from veltrix.registrations.actions import Registrations, Subject
from veltrix.schemas.email_typos import meant
from veltrix.schemas.personal_data import decrypt_registrations
from veltrix.site.common.event_view import event_view
from veltrix.site.common.forms import faults_by_field, is_decided
from veltrix.site.common.pages import Pages
from veltrix.site.common.registration_view import RegistrationViewer, can_change, offers_addons
from veltrix.site.event.recent_registrations import RecentRegistrations
from veltrix.site.registration.refund_status import RefundStatus
from veltrix.site.tickets.ticket_page import comes_first
from veltrix.texts import texts
from veltrix.wallets.device_detection import wallets_of
from veltrix.web.authorization import Who
from veltrix.web.links import Links
from veltrix.web.operations import html_page
from veltrix.web.problems import Problem, explain
from veltrix.web.requests import Answer, Call
from veltrix.web.url_repair import parameters

_SEAT_DIGITS: Final = 9
_KEY_MAX_CHARS: Final = 64
_DONE: Final = {
    "cancel": RegistrationStatus.CANCELLED,
    "withdraw": RegistrationStatus.CANCELLED,
    "confirm": RegistrationStatus.CONFIRMED,
    "paid": RegistrationStatus.CONFIRMED,
}
"""The status that a registration has after these actions."""
_UNPAID: Final = ("unpaid", "paying", "unopened")
_PROMISES: Final = (*_UNPAID, "paid", "confirm", "visit", "date", "addons")
"""What is said after these actions is untrue of a cancelled event, whose registrations keep their status."""


Part = Callable[[Call, Subject], Awaitable[object]]
"""Reads what a part of the page shows."""


class RegistrationViewers:
    """Reads what the page must know about waitlists, seats and payments."""

    def __init__(
        self,
        ports: Ports,
        links: Links,
        waitlists: WaitlistPositions,
        online_sales: OnlineSales,
        booked_occurrences: DatesTogether,
        refund_files: RefundFiles,
        refunds: RefundStatus,
    ) -> None:
        self._ports = ports
        self._links = links
        self._waitlists = waitlists
        self._online_sales = online_sales
        self._refund_files = refund_files
        self._dates = booked_occurrences
        self._refunds = refunds

    async def viewer(self, subject: Subject, event: Event, language: str, now_ms: int) -> RegistrationViewer:
        """What makes the page's content, with what it must know about lines, seats and payments."""
        queries, registration = self._ports.queries, subject.registration
        (opened,) = await decrypt_registrations(self._ports.vault, [registration])
        ahead = None
        if registration.status is RegistrationStatus.WAITLISTED:
            ahead = await queries.waiting_ahead(registration)
        viewer = RegistrationViewer(
            registration,
            event,
            opened,
            self._links.signer,
            self._links,
            language,
            now_ms,
            subject.seat,
            ahead,
        )
        viewer.paid_dates = await self._dates.given_back_with(registration)
        viewer.takes_money = await self._online_sales.takes_money(event)
        viewer.left_by_bank_minor = await self._refunds.left_by_bank(subject)
        viewer.places = await self._waitlists.addons_ahead(registration, subject.entry.partition)
        if offers_addons(event, registration) and subject.seat is None:
            view = await queries.event(event.id)
            viewer.pools = () if view is None else view.pools
        return viewer

    async def refund_account(
        self, subject: Subject, viewer: RegistrationViewer
    ) -> tuple[BankAccount | None, bool]:
        """The bank account for a refund that is owed, and whether it can no longer be changed. Also lets
        `viewer` ask for an account."""
        back, fixed = None, False
        by_transfer = [each for each in viewer.paid_dates if may_owe_transfer(each.registration)]
        if subject.seat is None and by_transfer:
            owed = [each for each in by_transfer if owed_by_transfer(each.registration) is not None]
            found, fixed = await self._refund_files.account_of_all(owed or by_transfer)
            viewer.asks_account, viewer.refund_iban = True, "" if found is None else found.iban
            back = (found or NO_ACCOUNT) if owed else None
        return back, fixed


class RegistrationRenderer:
    """Renders the page, also for the forms of other modules. The template gets the result of each of the
    `parts` under its name."""

    def __init__(
        self,
        clock: Clock,
        settings: LiveSettings,
        mail_reach: MailReach,
        notification: NotificationPorts | None,
        pages: Pages,
        viewers: RegistrationViewers,
        parts: Mapping[str, Part],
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
        call: Call,
        subject: Subject,
        said: str = "",
        problem: Problem | None = None,
        typed: dict[str, str] | None = None,
    ) -> Answer:
        """The page, with a message or a problem. `typed` is what somebody entered as their bank account."""
        pages = self._pages
        await pages.brand(call, subject.entry.event.organizer, subject.entry.event.id)
        registration, event = subject.registration, pages.translated(call, subject.entry.event)
        language, now_ms = pages.language(call), self._clock.now_ms()
        viewer = await self._viewers.viewer(subject, event, language, now_ms)
        back, fixed = await self._viewers.refund_account(subject, viewer)
        errors = {} if problem is None else faults_by_field(explain(problem.errors, language), language)
        it = viewer.view()
        trouble = MailTrouble.NONE
        if it.email:
            trouble = await self._mail_reach.mail_trouble(event.organizer, it.email)
        parts = {name: await part(call, subject) for name, part in self._parts.items()}
        answer = pages.page(
            call,
            "registration.html",
            back=back,
            fixed=fixed,
            typed=typed or {},
            errors=errors,
            it=it,
            trouble=trouble.value,
            better=meant(it.email) if it.may_change else None,
            changes_address=self._notification is not None and it.may_change,
            **parts,
            event=event_view(event, language, now_ms),
            link=subject.link,
            single=subject.seat,
            version=registration.version,
            key=pages.new_key(),
            wallets=wallets_of(call.headers, self._settings.current.wallets),
            said=said,
            problem=None if problem is None else problem.body(language, call.trace_id),
        )
        if problem is not None:
            answer.status = problem.status
        return answer


class RegistrationPages:
    """Handlers for the page and its forms."""

    def __init__(
        self,
        clock: Clock,
        settings: LiveSettings,
        signer: Signer,
        rules: RulesInForce,
        pages: Pages,
        single: Registrations,
        payments: OnlinePayments,
        renderer: RegistrationRenderer,
    ) -> None:
        self._clock = clock
        self._settings = settings
        self._rules = rules
        self._pages = pages
        self._single = single
        self._recent = RecentRegistrations(signer)
        self._payments = payments
        self._renderer = renderer

    @html_page("GET", "/r/{link}", "registrationPage", Who.HOLDER)
    async def show(self, call: Call) -> Answer:
        """The page behind a link."""
        subject = await self._single.of_page(call)
        registration = subject.registration
        given = parameters(call.scope)
        await self._payments.look_soon(subject.entry.event.organizer, registration)
        if subject.is_unclaimed and can_change(registration, subject.entry.event):
            return self._pages.redirect(call, f"/r/{subject.link}/change")
        if not given.keys() & {"all", "done"} and comes_first(subject, self._clock.now_ms()):
            return self._pages.redirect(call, f"/r/{subject.link}/tickets")
        answer = await self._renderer.page(call, subject, self._confirmation(call, subject))
        if given.get("done") == "register" and subject.seat is None:
            # The event's page then asks before the same address is registered again.
            answer.headers.append(
                self._recent.remember(
                    call.headers,
                    registration.event,
                    registration.person,
                    registration.decided_ms,
                    secure=self._settings.current.base_url.startswith("https:"),
                )
            )
        return answer

    @html_page("GET", "/r/{link}/confirm", "confirmPage", Who.EVERYBODY)
    @html_page("GET", "/r/{link}/cancel", "cancelPage", Who.EVERYBODY)
    @html_page("GET", "/r/{link}/addons", "addonsPage", Who.EVERYBODY)
    async def back(self, call: Call) -> Answer:
        """A form's URL was opened with GET, for example by a reload: redirect to the registration."""
        return self._pages.redirect(call, f"/r/{quote(call.params['link'])}")

    @html_page("POST", "/r/{link}/confirm", "confirmForm", Who.CONTACT)
    async def confirm(self, call: Call) -> Answer:
        """Confirm the registration."""
        values, subject = await self._pages.submitted(call)
        return await self._act(call, "confirm", values, subject, ConfirmHold(subject.registration.id))

    @html_page("POST", "/r/{link}/cancel", "cancelForm", Who.HOLDER)
    async def cancel(self, call: Call) -> Answer:
        """Cancel the registration, a ticket or an add-on."""
        values, subject = await self._pages.submitted(call)
        try:
            await self._single.check_alone(subject)
        except Problem as problem:
            return await self._renderer.page(call, subject, problem=problem)
        command = Cancel(subject.registration.id, seat_in(values))
        return await self._act(call, "cancel", values, subject, command)

    @html_page("POST", "/r/{link}/addons", "addonsForm", Who.CONTACT)
    async def add(self, call: Call) -> Answer:
        """Add an add-on to a ticket."""
        values, subject = await self._pages.submitted(call)
        category = values.get("category", "")[:_KEY_MAX_CHARS]
        command = ChooseAddOn(subject.registration.id, seat_in(values) or 0, category)
        return await self._act(call, "addons", values, subject, command)

    async def _act(
        self, call: Call, name: str, values: dict[str, str], subject: Subject, command: Command
    ) -> Answer:
        try:
            if isinstance(command, ChooseAddOn):
                await self._rules.require_ticketing(subject.entry.partition)
            content = str(seat_in(values))
            if isinstance(command, ChooseAddOn):
                content += f" {command.category}"
            request = self._pages.request(subject, name, values)
            return await self._pages.decide(call, subject, request, command, content)
        except Problem as problem:
            if is_decided(problem):
                subject = await self._single.of_page(call)
            return await self._renderer.page(call, subject, problem=problem)

    def _confirmation(self, call: Call, subject: Subject) -> str:
        """The confirmation message after a redirect, if it is still true."""
        given, text = parameters(call.scope), texts(self._pages.language(call), "pages")
        registration: Registration = subject.registration
        done, number, status = given.get("done", ""), given.get("seat", ""), registration.status
        seat = next((each for each in registration.seats if str(each.number) == number), None)
        if done == "cancel" and status is not RegistrationStatus.CANCELLED:
            return self._given_back(call, subject, seat) if seat and not seat.active else ""
        if done == "addons" and (seat is None or not seat.active):
            return ""
        is_due = registration.payment_state() is PaymentState.DUE
        if (done in _UNPAID and not is_due) or (done == "paid" and is_due):
            return ""
        if done in _PROMISES and subject.entry.event.status is EventStatus.CANCELLED:
            return ""
        if done == "invoice":
            return str(texts(self._pages.language(call), "invoices")["page"]["done"])
        return text.get(f"done_{done}", "") if _DONE.get(done, status) is status else ""

    def _given_back(self, call: Call, subject: Subject, seat: Seat) -> str:
        """What was given back: an add-on by its name, a ticket by its place."""
        text: Mapping[str, str] = texts(self._pages.language(call), "pages")
        if seat.addon is UNSET:
            return text["done_seat"].format(number=subject.registration.place_of(seat.number))
        category = self._pages.translated(call, subject.entry.event).spec.category(seat.category)
        title = category.title.best(self._pages.language(call)) if category else seat.category
        return text["done_addon"].format(addon=title)


def seat_in(values: dict[str, str]) -> int | None:
    """The seat number in a form; None if there is none."""
    number = values.get("seat", "")
    return int(number) if number.isascii() and number.isdigit() and len(number) <= _SEAT_DIGITS else None
