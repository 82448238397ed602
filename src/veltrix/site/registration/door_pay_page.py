"""The page behind the QR code with which a helper at the door lets somebody pay by phone. Whoever scans it
can pay, and sees no more than what is owed."""

from __future__ import annotations

from veltrix.commands.consistent_reads import ConsistentReads
from veltrix.commands.feature_interfaces import OnlineSales
from veltrix.domain.credentials import Signer
from veltrix.domain.registration import RegistrationStatus
from veltrix.door.cash_payments import due_minor
from veltrix.formatting.formats import amount
from veltrix.payments.online.lifecycle import OnlinePayments
from veltrix.ports.queries import Queries
from veltrix.registrations.actions import Registrations, Subject
from veltrix.site.common.pages import Pages
from veltrix.site.registration.pay_page import PayPages
from veltrix.web.authorization import Who
from veltrix.web.operations import html_page
from veltrix.web.problems import Problem
from veltrix.web.requests import Answer, Call


class DoorPayPages:
    """Handlers of this page, and of the way to the provider and back."""

    def __init__(
        self,
        queries: Queries,
        signer: Signer,
        reads: ConsistentReads,
        online_sales: OnlineSales,
        pages: Pages,
        single: Registrations,
        own: PayPages,
        payments: OnlinePayments,
    ) -> None:
        self._queries = queries
        self._signer = signer
        self._reads = reads
        self._online_sales = online_sales
        self._pages = pages
        self._single = single
        self._own = own
        self._payments = payments

    @html_page("GET", "/pay/{payer}", "doorPayPage", Who.PAYER)
    async def show(self, call: Call) -> Answer:
        """What is owed, or that it is paid."""
        return await self._page(call, await self._subject(call))

    @html_page("POST", "/pay/{payer}", "doorPayForm", Who.PAYER)
    async def pay(self, call: Call) -> Answer:
        """Begin a payment, and lead to the provider's page."""
        subject = await self._subject(call)
        values = await self._pages.fields(call)
        request = self._pages.request(subject, "pay", values)
        try:
            record = await self._own.begin(call, subject, request, at_door=True)
        except Problem as problem:
            return await self._page(call, subject, problem)
        return self._own.way_out(call, record, _here(call))

    @html_page("GET", "/pay/{payer}/pay", "doorPayWait", Who.PAYER)
    async def wait(self, call: Call) -> Answer:
        """Wait until the provider has opened the payment."""
        subject = await self._subject(call)
        record = await self._payments.opened(subject.entry.event.organizer, subject.registration)
        return self._own.way_out(call, record, _here(call))

    @html_page("GET", "/pay/{payer}/paid", "doorPayBack", Who.PAYER)
    async def back(self, call: Call) -> Answer:
        """Somebody comes back from the provider: see whether they have paid."""
        subject = await self._subject(call)
        record = await self._payments.opened(subject.entry.event.organizer, subject.registration)
        if record is not None:
            await self._payments.advance(record)
        return self._pages.redirect(call, _here(call))

    async def _subject(self, call: Call) -> Subject:
        """The registration that the code is about. Raises `Problem`."""
        text = call.params["payer"]
        link = self._signer.read_payer(text)
        found = None
        if link is not None:
            found = await self._reads.find(lambda: self._queries.registration(link.registration))
        if link is None or found is None or not self._signer.payer_holds(link, found.holder):
            raise Problem("unknown_registration")
        subject = await self._single.by_link(self._signer.link(found.id, found.holder))
        await self._pages.brand(call, subject.entry.event.organizer, subject.entry.event.id)
        return subject

    async def _page(self, call: Call, subject: Subject, problem: Problem | None = None) -> Answer:
        event, registration = self._pages.translated(call, subject.entry.event), subject.registration
        language, due = self._pages.language(call), due_minor(subject.registration)
        online, opened = (
            await self._online_sales.takes_money(event),
            await self._payments.opened(event.organizer, registration),
        )
        if online and opened is not None and opened.value.one_mail:  # the button leads to this one
            due = opened.value.amount_minor or due
        answer = self._pages.page(
            call,
            "door_pay.html",
            title=event.spec.title.best(language),
            here=_here(call),
            key=self._pages.new_key(),
            due=amount(due, registration.seats[0].currency, language) if due else "",
            valid=registration.status is RegistrationStatus.CONFIRMED,
            online=online,
            problem=None if problem is None else problem.body(language, call.trace_id),
        )
        if problem is not None:
            answer.status = problem.status
        return answer


def _here(call: Call) -> str:
    return f"/pay/{call.params['payer']}"
