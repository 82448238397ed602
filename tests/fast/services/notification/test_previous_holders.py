"""End-to-end tests that a payer is notified of payments and refunds even after transferring the tickets.

Ada buys a €40 ticket and transfers to Bo either that ticket (`way="seat"`) or the whole registration
(`way="all"`). A link is a person's secret token for their order page. `harness.mails()` returns the new mails
by recipient. Rebooking moves a registration to another date of a series, here from 18 to 25 March.
"""

import pytest

from tests.support.console.browsing import mails
from tests.support.notification.mails import parse_mail
from tests.support.payments.shop import eventually
from tests.support.platform import new_idempotency_key
from tests.support.series.changes import series_mails
from tests.support.series.date_changes import create_rebookable_series, submit_date_change
from tests.support.series.passes import buy_pass, create_pass_sale
from tests.support.series.series import wait_for_series
from tests.support.site.my_tickets import wait_for_ticket_mails
from tests.support.site.passing_on import ADA, BO, EVENT, link_in, transfer_harness
from veltrix.features.invoices.content import title_of

pytestmark = [pytest.mark.extended, pytest.mark.usefixtures("nothing_is_cached")]
TICKET_OR_WHOLE_ORDER = pytest.mark.parametrize("way", ["seat", "all"])
PAYER_REFUND_TEXT = "What someone else paid is refunded to them."


async def buy_and_transfer(harness, way, paid_minor=4000, *, invoice=False):
    """Let Ada buy a ticket and transfer it, and return Bo's registration id, Ada's link and Bo's link."""
    registration, link = await harness.register("std", invoice=invoice)
    if paid_minor:
        await harness.pay(registration, paid_minor)
    return await harness.pass_on(way, link)


async def mail_to_ada(harness, ada_link):
    """Return Ada's mail, asserting that it has her link and does not name Bo."""
    mail = (await harness.mails())["ada"]
    assert link_in(mail) == ada_link
    assert BO["name"] not in mail
    return mail


@TICKET_OR_WHOLE_ORDER
async def test_payer_is_notified_of_cancellation_refund_and_rebooking(way):
    async with transfer_harness() as harness:
        _, (harness.event, other_date, *_) = await create_rebookable_series(harness.platform, **EVENT)
        _, ada_link, bo_link = await buy_and_transfer(harness, way)
        assert (await harness.platform.organizer.post(f"/v1/events/{harness.event}/cancel")).is_success
        assert "A date you paid for is cancelled" in await mail_to_ada(harness, ada_link)
        body = {"action": "return_money", "at_once": True}
        path = f"/v1/events/{harness.event}/actions"
        headers = {"idempotency-key": new_idempotency_key()}
        assert (await harness.platform.organizer.post(path, json=body, headers=headers)).is_success

        async def is_owed():
            return "You get €40 back" in await harness.page("ada", ada_link)

        await eventually(is_owed)
        assert "To be refunded: €40" in await mail_to_ada(harness, ada_link)
        await submit_date_change(harness.platform, bo_link, other_date)
        sent = await harness.mails()
        assert "This date replaces the one on" in sent["bo"]
        assert "now covers other tickets" in sent["ada"]
        assert link_in(sent["ada"]) == ada_link


@TICKET_OR_WHOLE_ORDER
async def test_the_payer_is_notified_when_all_later_occurrences_are_cancelled(way):
    async with transfer_harness() as harness:
        series, (harness.event, *_) = await create_rebookable_series(harness.platform, **EVENT)
        _, ada_link, _ = await buy_and_transfer(harness, way)
        body = {"event": harness.event, "what": "cancel"}
        assert (await harness.platform.organizer.post(f"/v1/series/{series}/changes", json=body)).is_success
        await wait_for_series(harness.platform, series)
        (text,) = [text for to, _, text in series_mails(harness.platform) if to == ADA["email"]]
        assert link_in(text) == ada_link
        assert "another date" not in text


async def test_a_buyer_who_kept_a_ticket_gets_only_the_holders_mail_about_a_cancelled_event():
    """A previous holder who never paid gets no mail."""
    async with transfer_harness() as harness:
        await buy_and_transfer(harness, "all")
        await harness.register("std", invoice=False)
        await harness.platform.organizer.post(f"/v1/events/{harness.event}/cancel")
        assert "Your tickets are no longer valid" in (await harness.mails())["ada"]
    async with transfer_harness() as harness:
        await buy_and_transfer(harness, "all", paid_minor=0)
        await harness.platform.organizer.post(f"/v1/events/{harness.event}/cancel")
        assert (await harness.mails()).keys() == {"bo"}


@TICKET_OR_WHOLE_ORDER
async def test_payer_is_told_of_an_undecided_refund_and_holder_that_it_goes_to_the_payer(way):
    """Without refund terms, the organizer decides on the refund."""
    async with transfer_harness(refund_steps=[]) as harness:
        _, ada_link, bo_link = await buy_and_transfer(harness, way)
        await harness.post(bo_link, "cancel")
        sent = await harness.mails()
        assert "Refund not decided yet: €40" in sent["ada"]
        assert link_in(sent["ada"]) == ada_link
        assert PAYER_REFUND_TEXT in sent["bo"]
        assert PAYER_REFUND_TEXT not in sent["ada"]
        assert PAYER_REFUND_TEXT in await harness.page("bo", bo_link)


@TICKET_OR_WHOLE_ORDER
async def test_the_payer_is_notified_of_their_later_payment(way):
    async with transfer_harness() as harness:
        registration, link = await harness.register("std")
        _, ada_link, _ = await harness.pass_on(way, link)
        await harness.post(registration, "payments", {"amount_minor": 4000})
        assert "We’ve received a payment" in await mail_to_ada(harness, ada_link)


@TICKET_OR_WHOLE_ORDER
async def test_payers_order_page_shows_the_rebooked_date(way):
    async with transfer_harness() as harness:
        _, (harness.event, other_date, *_) = await create_rebookable_series(harness.platform, **EVENT)
        _, ada_link, bo_link = await buy_and_transfer(harness, way)
        await submit_date_change(harness.platform, bo_link, other_date)
        page = await harness.page("ada", ada_link)
        assert "25 March 2031" in page
        if way == "all":  # otherwise Ada still has her own registration for the original date
            assert "18 March 2031" not in page


@pytest.mark.parametrize(("refund_percent", "subject"), [(50, "Your invoice"), (100, "Your credit note")])
async def test_credit_note_mail_links_to_the_rebooked_registration(refund_percent, subject):
    """Documents 1 to 3 are the invoice, its credit note and the invoice for the new date.

    Document 4 follows the cancellation, together with an invoice if a fee is kept.
    """
    async with transfer_harness() as harness:
        event = EVENT | {"refund_steps": [{"hours": 24, "percent": refund_percent}]}
        _, (harness.event, other_date, *_) = await create_rebookable_series(harness.platform, **event)
        registration, link = await harness.register("std")
        await harness.pay(registration, 4000)
        rebooked_link = link_in(
            (await submit_date_change(harness.platform, link, other_date)).headers["location"]
        )
        await harness.wait_for_document_mail(link, 3)
        await harness.post(rebooked_link, "cancel")
        await harness.wait_for_document_mail(link, 4)
        mail = next(mail for mail in harness.seen["ada"] if "/invoices/4/" in mail)
        assert link_in(mail) == rebooked_link
        assert "18 March" not in mail
        sent = [parse_mail(mail.content) for mail in harness.mailbox.sent.values()]
        assert {mail.message["subject"] for mail in sent if "/invoices/4/" in mail.text} == {
            f"{subject}: Party"
        }
        assert "/invoices/4/" in (await harness.platform.public.get(f"/r/{rebooked_link}/invoice")).text


async def test_transferred_pass_is_called_a_pass_and_is_refunded_to_the_payer():
    """A pass has neither a code for the door nor a date."""
    async with transfer_harness() as harness:
        _, harness.event = await create_pass_sale(harness.platform)
        link = await buy_pass(harness.platform, harness.event)
        await eventually(harness.has_sent_all)
        harness.mailbox.sent.clear()
        _, ada_link, bo_link = await harness.pass_on(
            "all", harness.platform.signer.read_link(link).registration
        )
        assert "has given you a pass" in harness.seen["bo"][-1]
        assert "QR code" not in harness.seen["bo"][-1] + harness.seen["ada"][-1]
        page = await harness.page("ada", ada_link)
        assert "2031" not in page
        assert "ickets" not in page  # "tickets" or "Tickets"
        assert PAYER_REFUND_TEXT in (await harness.platform.public.get(f"/r/{bo_link}/withdraw?lang=en")).text
        await harness.platform.public.post(f"/r/{bo_link}/withdraw", data=BO | {"key": new_idempotency_key()})
        assert PAYER_REFUND_TEXT in (await harness.mails())["bo"]


async def request_my_tickets_mail(platform, person):
    await platform.public.post("/v1/tickets", json={"email": person["email"]})
    await wait_for_ticket_mails(platform)
    return [mail.get_body(("plain",)).get_content() for to, mail in mails(platform) if to == person["email"]]


@TICKET_OR_WHOLE_ORDER
@pytest.mark.parametrize(("paid_minor", "invoice"), [(4000, False), (0, True), (0, False)])
async def test_my_tickets_mail_lists_a_transferred_order_only_if_paid_or_invoiced(way, paid_minor, invoice):
    async with transfer_harness() as harness:
        _, ada_link, _ = await buy_and_transfer(harness, way, paid_minor, invoice=invoice)
        links = [link_in(text) for text in await request_my_tickets_mail(harness.platform, ADA)]
        assert links == ([ada_link] if paid_minor or invoice else [])


@TICKET_OR_WHOLE_ORDER
async def test_my_tickets_mail_lists_the_order_of_an_intermediate_holder_who_paid(way):
    async with transfer_harness() as harness:
        bo_registration, _, bo_link = await buy_and_transfer(harness, way, paid_minor=0)
        await harness.pay(bo_registration, 4000)
        await harness.post(bo_link, "transfer", {"contact": {"name": "Cy", "email": "cy@example.org"}})
        order_link = link_in((await harness.mails())["bo"])
        assert [link_in(text) for text in await request_my_tickets_mail(harness.platform, BO)] == [order_link]


async def test_invoice_distinguishes_a_downgrade_fee_from_a_cancellation_fee():
    """Changing from a €74 box ticket to a €40 ticket costs half of the difference, €17."""
    async with transfer_harness() as harness:
        registration, link = await harness.register("box")
        await harness.pay(registration, 7400)

        async def titles():
            invoice = (await harness.platform.ledger.registration(registration)).invoices[-1]
            return [title_of(line, None, "en") for line in invoice.lines]

        await harness.post(link, "move", {"seat": 1, "category": "std"})
        assert "Including a fee of: €17" in (await harness.mails())["ada"]
        assert await titles() == ["Standard", "Standard (fee for changing to a cheaper ticket)"]
        await harness.post(link, "cancel")
        assert await titles() == ["Standard (cancelled, amount kept)"]


async def test_a_corrected_address_gets_no_request_to_pay_for_a_cancelled_occurrence():
    """After the rebooking, the original registration is still held."""
    async with transfer_harness() as harness:
        _, (harness.event, other_date, *_) = await create_rebookable_series(harness.platform, **EVENT)
        _, link = await harness.register("std", invoice=False)
        await harness.platform.organizer.post(f"/v1/events/{harness.event}/cancel")
        await harness.mails()
        rebooked_id = (await harness.post(link, "other-dates", {"event": other_date}))["registration"]
        await harness.mails()
        await harness.pay(rebooked_id, 4000)
        await harness.platform.organizer.patch(f"/v1/registrations/{rebooked_id}", json={"contact": BO})
        assert "25 March 2031" in (await harness.mails())["bo"]
