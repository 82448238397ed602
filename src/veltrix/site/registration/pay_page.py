"""The way from a registration to the payment provider's page, and back."""

from __future__ import annotations

from veltrix.commands.submitter import Request
from veltrix.domain import limits
from veltrix.domain.commands import OpenPayment
from veltrix.formatting.formats import amount
from veltrix.payments.online.lifecycle import OnlinePayments, ask_again_s
from veltrix.payments.online.practice_provider import Practice, PracticePayment
from veltrix.payments.online.records import PaymentRecord, Stage
from veltrix.ports.errors import Rejected
from veltrix.ports.payment_provider import ProviderPaymentState
from veltrix.ports.system import Clock
from veltrix.records.store import Record
from veltrix.registrations.actions import Registrations, Subject
from veltrix.site.common.forms import is_decided, read_form
from veltrix.site.common.pages import FORM, SECURITY, Pages
from veltrix.site.registration.registration_page import RegistrationRenderer
from veltrix.web.authorization import Who
from veltrix.web.operations import html_page
from veltrix.web.problems import Problem
from veltrix.web.requests import Answer, Call, require_type
from veltrix.web.url_repair import parameters


class PayPages:
    """Handlers of paying online."""

    def __init__(
        self,
        clock: Clock,
        pages: Pages,
        single: Registrations,
        own_page: RegistrationRenderer,
        payments: OnlinePayments,
    ) -> None:
        self._pages = pages
        self._single = single
        self._own_page = own_page
        self._payments = payments
        self._clock = clock

    @html_page("POST", "/r/{link}/pay", "payForm", Who.CONTACT)
    async def pay(self, call: Call) -> Answer:
        """Begin a payment, and lead to the provider's page."""
        values, subject = await self._pages.submitted(call)
        request = self._pages.request(subject, "pay", values)
        try:
            record = await self.begin(call, subject, request)
        except Problem as problem:
            if is_decided(problem):
                subject = await self._single.of_page(call)
            return await self._own_page.page(call, subject, problem=problem)
        return self.way_out(call, record, f"/r/{subject.link}")

    async def _opened(self, subject: Subject) -> Record[PaymentRecord] | None:
        """The payment that the button on this page has begun. It may be only for other dates."""
        organizer, payments = subject.entry.event.organizer, self._payments
        if own := await payments.opened(organizer, subject.registration):
            return own
        owed = await payments.purchases.owed_with(organizer, subject.registration, all_dates=True)
        return await payments.opened(organizer, owed[0])

    async def begin(
        self, call: Call, subject: Subject, request: Request, *, at_door: bool = False
    ) -> Record[PaymentRecord]:
        """The payment of what a registration owes. Raises `Problem`."""

        async def submit(command: OpenPayment) -> Answer:
            return await self._pages.decide(call, subject, request, command, command.payment)

        organizer, language = subject.entry.event.organizer, self._pages.language(call)
        return await self._payments.begin(
            organizer, subject.registration, language, submit, at_door=at_door, on_page=True
        )

    @html_page("GET", "/r/{link}/pay", "payPage", Who.CONTACT)
    async def wait(self, call: Call) -> Answer:
        """Wait until the provider has opened the payment."""
        subject = await self._single.of_page(call)
        await self._pages.brand(call, subject.entry.event.organizer, subject.entry.event.id)
        return self.way_out(call, await self._opened(subject), f"/r/{subject.link}")

    @html_page("GET", "/r/{link}/paid", "paidPage", Who.CONTACT)
    async def back(self, call: Call) -> Answer:
        """Somebody comes back from the provider: see whether they have paid. If the provider does not say so
        now, nobody is told to pay, because they may have."""
        subject, now_ms = await self._single.of_page(call), self._clock.now_ms()
        record = await self._payments.opened(subject.entry.event.organizer, subject.registration)
        if record is not None:
            record = await self._payments.advance(record)
        done = "paid"
        if record is not None and record.value.stage is not Stage.PAID:
            unsure = record.value.stage is Stage.OPEN and record.value.looked_ms < now_ms
            done = "paying" if unsure else "unpaid"
        return self._pages.redirect(call, f"/r/{subject.link}", f"&done={done}")

    def way_out(self, call: Call, record: Record[PaymentRecord] | None, here: str) -> Answer:
        """The page that leads to the provider, from the page at the path `here`. It is no redirect, because
        browsers follow a form only to our own site (`form-action`)."""
        if record is None or record.value.stage not in (Stage.WAITING, Stage.OPEN):
            unopened = record is None or record.value.problem
            return self._pages.redirect(call, here, "&done=unopened" if unopened else "")
        wait_s = self._payments.wait_s(record)
        return self._pages.page(
            call,
            "pay.html",
            here=here,
            url=record.value.url,
            wait_s=round(wait_s),
            again_s=ask_again_s(wait_s),
        )


class PracticePages:
    """Handlers of the payment page for practice."""

    def __init__(self, pages: Pages, practice: Practice) -> None:
        self._pages = pages
        self._practice = practice

    @html_page("GET", "/practice-payments/{payment}", "practicePaymentPage", Who.EVERYBODY)
    async def show(self, call: Call) -> Answer:
        """The page to pay, or not."""
        return self._shown(call, await self._found(call))

    @html_page("POST", "/practice-payments/{payment}", "practicePaymentForm", Who.EVERYBODY)
    async def pay(self, call: Call) -> Answer:
        """Pay, have the card declined, or go back without paying."""
        require_type(call.headers.get(b"content-type"), FORM)
        chosen = read_form(await call.body(limits.PROVIDER_NOTICE_MAX_BYTES)).get("do", "")
        record = await self._found(call)
        if chosen == "decline":
            return self._pages.redirect(call, f"/practice-payments/{record.id}", "&declined=1")
        if chosen == "pay":
            record = await self._practice.end(record.id, ProviderPaymentState.PAID)
        return Answer(303, b"", [(b"location", record.value.back_url.encode()), *SECURITY])

    async def _found(self, call: Call) -> Record[PracticePayment]:
        try:
            return await self._practice.found(call.params["payment"])
        except Rejected:
            raise Problem("not_found") from None

    def _shown(self, call: Call, record: Record[PracticePayment]) -> Answer:
        value = record.value
        price = amount(value.amount_minor, value.currency, self._pages.language(call))
        over = value.state is not ProviderPaymentState.OPEN
        return self._pages.page(
            call,
            "practice_payment.html",
            title=value.title,
            price=price,
            declined=not over and "declined" in parameters(call.scope),
            over=over,
            back_url=value.back_url,
        )
