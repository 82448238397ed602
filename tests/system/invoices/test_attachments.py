"""Invoice PDFs for mails are rendered in the background.

If that fails or takes too long, the mail gets a link.

`find` returns the attachments, or a number of seconds to wait while they are being rendered.
"""

import asyncio
from dataclasses import replace
from io import BytesIO

from tests.support.invoices.attachments import files_of, found
from tests.support.invoices.bookings import at_the_door, invoices
from tests.support.invoices.business import COMPANY, a_business, invoiced, registered, words
from tests.support.notification.mails import notice_data, opened
from tests.support.notification.stage import SENDER, SIGNER, TEXTS
from tests.support.payments.shop import a_shop
from tests.support.series.date_changes import link_of
from tests.support.series.priced_series import accepted, change_event
from veltrix.adapters.isolation import Processes
from veltrix.domain import limits
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.invoices import attachments
from veltrix.invoices.content import read_texts
from veltrix.notification.mail.renderer import Renderer
from veltrix.ports.errors import Unavailable
from veltrix.ports.isolation import Limit, TaskFailed


class Broken:
    """A task runner whose tasks always exceed the memory limit."""

    async def run(self, task, content, most):
        raise TaskFailed(Limit.MEMORY)


async def test_mail_gets_the_pdf_or_a_link_if_rendering_fails():
    async with a_business() as (house, event):
        registration, link = await registered(house, event)
        await invoiced(house, link)
        registration = await house.service.base.ports.queries.registration(registration)
        entry = await house.service.base.event_cache.find(event)
        notice = "ntc_1", entry.event, registration, registration.invoices, "en"
        working, failing = await files_of(house, Processes(1)), await files_of(house, Broken())
        assert isinstance(working.find(*notice), float)
        [file] = await found(working, *notice)
        assert (file.title, file.name, file.number) == ("Invoice PARTY-0001", "PARTY-0001.pdf", 1)
        assert "PARTY-0001" in words(file.content)
        [link] = await found(failing, *notice)
        assert (link.title, link.content) == ("Invoice PARTY-0001", b"")
        [german] = await found(failing, *notice[:-1], "de")
        assert german.title == "Rechnung PARTY-0001", "in the language of the mail"
        for files in (working, failing):
            await files.close()


async def test_mail_gets_a_link_when_the_rendering_backlog_is_too_long(monkeypatch):
    """Tickets are more urgent than their invoices."""
    monkeypatch.setattr(limits, "INVOICES_MAILED_S", 1.0)
    async with a_business() as (house, event):
        registration, link = await registered(house, event)
        await invoiced(house, link)
        registration = await house.service.base.ports.queries.registration(registration)
        entry = await house.service.base.event_cache.find(event)
        files = await files_of(house, Processes(1))
        invoice_args = entry.event, registration, registration.invoices, "en"
        assert isinstance(files.find("ntc_1", *invoice_args), float)
        [link] = files.find("ntc_2", *invoice_args)
        assert (link.title, link.content) == ("PARTY-0001", b"")
        await files.close()


class Paused:
    """A task runner that simulates a 600 s freeze of the process during the first task.

    It also replaces the `asyncio` module in `attachments`, so that the loop's clock jumps.
    """

    def __init__(self, monkeypatch):
        self.paused_s, time = 0, asyncio.get_running_loop().time
        monkeypatch.setattr(attachments, "asyncio", self)
        self.create_task, self.gather = asyncio.create_task, asyncio.gather
        self.time = lambda: time() + self.paused_s

    def get_running_loop(self):
        return self

    async def run(self, task, content, most):
        if not self.paused_s:
            self.paused_s = 600
            raise TaskFailed(Limit.TIME)
        return BytesIO(b"[4]\n%PDF")


async def test_mails_still_get_their_pdfs_after_the_process_was_paused(monkeypatch):
    async with a_business() as (house, event):
        registration, link = await registered(house, event)
        await invoiced(house, link)
        registration = await house.service.base.ports.queries.registration(registration)
        entry = await house.service.base.event_cache.find(event)
        invoice_args = entry.event, registration, registration.invoices, "en"
        files = await files_of(house, Paused(monkeypatch))
        vault, failures = house.service.base.ports.vault, [Unavailable("the connection timed out")]

        async def read_after_a_failure(_, registrations):
            if failures:
                raise failures.pop()
            return await read_texts(vault, registrations)

        monkeypatch.setattr(attachments, "read_texts", read_after_a_failure)
        [file] = await found(files, "ntc_0", *invoice_args)
        assert file.content == b"%PDF"
        backlog = [files.find(f"ntc_{number}", *invoice_args) for number in range(1, 200)]
        assert all(isinstance(result, float) for result in backlog), "they wait for their PDFs"
        await files.close()


async def test_mail_with_a_multi_date_invoice_shows_the_total_and_not_the_first_date():
    async with a_shop() as (house, _, _event):
        events, (first, *_) = await at_the_door(house)
        registration = await house.service.base.ports.queries.registration(first)
        event = (await house.service.base.event_cache.find(events[0])).event
        files = await files_of(house, Broken())
        attached = await found(files, "ntc_1", event, registration, registration.invoices, "en")
        await files.close()
    event = replace(event, spec=replace(event.spec, venue=event.spec.title))
    data = notice_data(NoticeKind.INVOICE, about=registration, of=event)
    mail = opened(Renderer(SENDER, SIGNER, TEXTS).mail(data, attached).content)
    for body in (mail.text, mail.seen):
        assert "for €75.00 covers: " in body
        assert [detail for detail in ("€25.00", "10:00", "Standard") if detail in body] == []


async def test_the_mail_with_a_corrected_booking_invoice_does_not_show_the_refund_of_one_date():
    """Of €75, €65 is refunded. The new invoice has only the first date's fee; that date refunds €15."""
    async with a_shop() as (house, _, _event):
        events, (first, *_) = await at_the_door(
            house, returning=True, refund_steps=[{"hours": 0, "percent": 60}]
        )
        await house.organizer.post(f"/v1/registrations/{first}/dates/payments", json={"amount_minor": 7500})
        for event_id in events[1:]:
            await change_event(house, event_id, refund_steps=[{"hours": 0, "percent": 100}])
        link = await link_of(house, first)
        accepted(await house.public.post(f"/v1/registrations/{link}/dates/cancel"))
        accepted(await house.organizer.post(f"/v1/registrations/{first}/invoices", json={"buyer": COMPANY}))
        assert (await invoices(house, first))[-1] == (False, 1000)
        registration = await house.ledger.registration(first)
        event = (await house.ledger.event(events[0])).event
        files = await files_of(house, Broken())
        attached = await found(files, "ntc_1", event, registration, registration.invoices[-2:], "en")
        await files.close()
    data = notice_data(NoticeKind.INVOICE, about=registration, of=event)
    mail = opened(Renderer(SENDER, SIGNER, TEXTS).mail(data, attached).content)
    assert [amount for amount in ("€15", "€25") if amount in mail.text] == []
