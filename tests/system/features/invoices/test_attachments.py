"""Tests the background rendering of the invoice PDFs that are attached to mails.

PDFs are rendered in isolated child processes (`Processes`), which the `…Isolation` classes here replace. If
rendering fails or is too slow, the mail gets a download link, represented by an attachment without content.

`find` takes the id of a mail (`ntc_…`), starts the rendering, and returns the attachments once they exist.
"""

import asyncio
from io import BytesIO

from tests.support.invoices.attachments import invoice_attachments, wait_for_attachments
from tests.support.invoices.bookings import book_dates_payable_at_door, invoices
from tests.support.invoices.business import (
    COMPANY,
    invoicing_platform,
    register_buyer,
    request_invoice,
    text_of_pdf,
)
from tests.support.notification.harness import SENDER, SIGNER, TEXTS
from tests.support.notification.mails import notice_data, parse_mail
from tests.support.payments.shop import online_shop
from tests.support.series.date_changes import link_of
from tests.support.series.priced_series import accepted, change_event
from veltrix.adapters.isolation import Processes
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.values import replace
from veltrix.features.invoices import attachments
from veltrix.features.invoices.content import read_texts
from veltrix.ports.errors import Unavailable
from veltrix.ports.isolation import Limit, TaskFailed
from veltrix.services.notification.mail.renderer import Renderer


def is_rendering(find_result: object) -> bool:
    """Return whether `find` gave the seconds to wait instead of the attachments."""
    return isinstance(find_result, float)


class FailingIsolation:
    """A task runner whose tasks always exceed the memory limit."""

    async def run(self, task, content, task_limits):
        raise TaskFailed(Limit.MEMORY)


async def test_mail_gets_the_pdf_or_a_link_if_rendering_fails():
    async with invoicing_platform() as (platform, event):
        registration_id, order_link = await register_buyer(platform, event)
        await request_invoice(platform, order_link)
        registration = await platform.service.foundation.ports.queries.registration(registration_id)
        cached_event = await platform.service.foundation.event_cache.find(event)
        find_args = "ntc_1", cached_event.event, registration, registration.invoices, "en"
        working = await invoice_attachments(platform, Processes(max_concurrent=1))
        failing = await invoice_attachments(platform, FailingIsolation())
        assert is_rendering(working.find(*find_args))
        [file] = await wait_for_attachments(working, *find_args)
        assert (file.title, file.name, file.number) == ("Invoice PARTY-0001", "PARTY-0001.pdf", 1)
        assert "PARTY-0001" in text_of_pdf(file.content)
        [download_link] = await wait_for_attachments(failing, *find_args)
        assert (download_link.title, download_link.content) == ("Invoice PARTY-0001", b"")
        [german] = await wait_for_attachments(failing, *find_args[:-1], "de")
        assert german.title == "Rechnung PARTY-0001", "in the language of the mail"
        for attachment_source in (working, failing):
            await attachment_source.close()


async def test_mail_gets_a_link_when_the_rendering_backlog_is_too_long(monkeypatch):
    """Tickets are more urgent than their invoices."""
    monkeypatch.setattr("veltrix.features.invoices.attachments.INVOICES_MAILED_S", 1.0)
    async with invoicing_platform() as (platform, event):
        registration_id, order_link = await register_buyer(platform, event)
        await request_invoice(platform, order_link)
        registration = await platform.service.foundation.ports.queries.registration(registration_id)
        cached_event = await platform.service.foundation.event_cache.find(event)
        attachment_source = await invoice_attachments(platform, Processes(max_concurrent=1))
        invoice_args = cached_event.event, registration, registration.invoices, "en"
        assert is_rendering(attachment_source.find("ntc_1", *invoice_args))
        [download_link] = attachment_source.find("ntc_2", *invoice_args)
        assert (download_link.title, download_link.content) == ("PARTY-0001", b"")
        await attachment_source.close()


class PausedIsolation:
    """A task runner that simulates a 600 s freeze of the process during the first task.

    It also replaces the `asyncio` module in `attachments`, so that the loop's clock jumps.
    """

    def __init__(self, monkeypatch):
        self.paused_s = 0
        time = asyncio.get_running_loop().time
        monkeypatch.setattr(attachments, "asyncio", self)
        self.create_task, self.gather = asyncio.create_task, asyncio.gather
        self.time = lambda: time() + self.paused_s

    def get_running_loop(self):
        return self

    async def run(self, task, content, task_limits):
        if not self.paused_s:
            self.paused_s = 600
            raise TaskFailed(Limit.TIME)
        return BytesIO(b"[4]\n%PDF")  # the list of PDF sizes, then the PDFs


async def test_mails_still_get_their_pdfs_after_the_process_was_paused(monkeypatch):
    async with invoicing_platform() as (platform, event):
        registration_id, order_link = await register_buyer(platform, event)
        await request_invoice(platform, order_link)
        registration = await platform.service.foundation.ports.queries.registration(registration_id)
        cached_event = await platform.service.foundation.event_cache.find(event)
        invoice_args = cached_event.event, registration, registration.invoices, "en"
        attachment_source = await invoice_attachments(platform, PausedIsolation(monkeypatch))
        vault = platform.service.foundation.ports.vault
        failures = [Unavailable("the connection timed out")]

        async def read_after_a_failure(_, registrations):
            if failures:
                raise failures.pop()
            return await read_texts(vault, registrations)

        monkeypatch.setattr(attachments, "read_texts", read_after_a_failure)
        [file] = await wait_for_attachments(attachment_source, "ntc_0", *invoice_args)
        assert file.content == b"%PDF"
        backlog = [attachment_source.find(f"ntc_{number}", *invoice_args) for number in range(1, 200)]
        assert all(is_rendering(result) for result in backlog), "they wait for their PDFs"
        await attachment_source.close()


async def test_mail_with_a_multi_date_invoice_shows_the_total_and_not_the_first_date():
    async with online_shop() as (platform, _, _event):
        events, (first, *_) = await book_dates_payable_at_door(platform)
        registration = await platform.service.foundation.ports.queries.registration(first)
        event = (await platform.service.foundation.event_cache.find(events[0])).event
        attachment_source = await invoice_attachments(platform, FailingIsolation())
        mail_attachments = await wait_for_attachments(
            attachment_source, "ntc_1", event, registration, registration.invoices, "en"
        )
        await attachment_source.close()
    event = replace(event, spec=replace(event.spec, venue=event.spec.title))
    data = notice_data(NoticeKind.INVOICE, about=registration, of=event)
    mail = parse_mail(Renderer(SENDER, SIGNER, TEXTS).mail(data, mail_attachments).content)
    for body in (mail.text, mail.visible_text):
        assert "for €75.00 covers: " in body
        assert [detail for detail in ("€25.00", "10:00", "Standard") if detail in body] == []


async def test_the_mail_with_a_corrected_booking_invoice_does_not_show_the_refund_of_one_date():
    """Three dates of €25 are cancelled. The first refunds 60% (€15) and the others everything.

    The new invoice therefore has only the first date's cancellation fee of €10.
    """
    async with online_shop() as (platform, _, _event):
        events, (first, *_) = await book_dates_payable_at_door(
            platform, returning=True, refund_steps=[{"hours": 0, "percent": 60}]
        )
        await platform.organizer.post(
            f"/v1/registrations/{first}/dates/payments", json={"amount_minor": 7500}
        )
        for event_id in events[1:]:
            await change_event(platform, event_id, refund_steps=[{"hours": 0, "percent": 100}])
        link = await link_of(platform, first)
        accepted(await platform.public.post(f"/v1/registrations/{link}/dates/cancel"))
        accepted(
            await platform.organizer.post(f"/v1/registrations/{first}/invoices", json={"buyer": COMPANY})
        )
        assert (await invoices(platform, first))[-1] == (False, 1000)
        registration = await platform.ledger.registration(first)
        event = (await platform.ledger.event(events[0])).event
        attachment_source = await invoice_attachments(platform, FailingIsolation())
        mail_attachments = await wait_for_attachments(
            attachment_source, "ntc_1", event, registration, registration.invoices[-2:], "en"
        )
        await attachment_source.close()
    data = notice_data(NoticeKind.INVOICE, about=registration, of=event)
    mail = parse_mail(Renderer(SENDER, SIGNER, TEXTS).mail(data, mail_attachments).content)
    assert [amount for amount in ("€15", "€25") if amount in mail.text] == []
