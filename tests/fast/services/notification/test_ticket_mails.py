"""Tests for the mails about add-ons, payments, refunds, ticket transfers and guests, produced by running real
commands in memory.

The contact places the order, and a guest holds one of its tickets. A booking is an order for several dates.
Ticket codes start with "T1", and a negative payment records a refund.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from types import SimpleNamespace
from typing import Any

import pytest

from tests.support.notification.harness import (
    ORGANIZER,
    SENDER,
    SIGNER,
    TEXTS,
    NotificationHarness,
    address_of,
    event_spec,
    person_of,
    text,
)
from tests.support.notification.mails import ParsedMail, notice_data, parse_mail, render_notice
from tests.support.platform import running_platform
from veltrix.adapters.memory import MemoryNotificationSettings
from veltrix.domain.accounts.account import RefundStatus
from veltrix.domain.codes import find_code
from veltrix.domain.commands import (
    Actor,
    AttributeKey,
    BeginRefund,
    Cancel,
    CancelEvent,
    ChooseAddOn,
    ChosenAddOn,
    ConfirmHold,
    EndRefund,
    ErasePerson,
    ExpireHold,
    ExtendHold,
    Guest,
    MarkRestored,
    RecordPayment,
    Register,
    ReturnMoney,
    Transfer,
)
from veltrix.domain.events.event import (
    AccessCode,
    BankTransfer,
    Discount,
    DiscountKind,
    OnlinePayment,
    PaymentTerms,
    PoolSpec,
    RefundStep,
    TicketType,
    Waitlist,
)
from veltrix.domain.identifiers import received_id
from veltrix.domain.limits import PAYMENT_REQUEST_DELAY_MS
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.money.payment_reference import payment_reference, transfer_code
from veltrix.domain.money.vat import history_after
from veltrix.domain.orders.registration import MoneySource, PaymentMethod, Registration
from veltrix.domain.values import replace
from veltrix.formats.encoding.encryption import Person
from veltrix.formats.formatting.qr_codes import qr_code
from veltrix.ports.notification.admin_actions import AdminAction, AdminActionKind
from veltrix.ports.notification.notices import NoticeFilter, NoticeStatus
from veltrix.ports.notification.previews import Draft
from veltrix.services.notification.admin_actions import AdminActionRunner
from veltrix.services.notification.mail.custom_texts import CustomText
from veltrix.services.notification.mail.renderer import Renderer

DAY_MS = 24 * 3_600_000
BANK_ACCOUNT = BankTransfer(
    "Friends of Autumn",
    "DE02120300000000202051",
    days=14,
    remind_days=3,
    bic="BYLADEM1001",
    instructions=text("Thank you.", "Danke."),
)
CONFERENCE_SPEC = event_spec(
    pools=(PoolSpec("main", capacity=10), PoolSpec("rust", capacity=1), PoolSpec("dinner", capacity=10)),
    ticket_types=(
        TicketType("std", text("Conference", "Tagung"), ("main",), price_minor=4900, tax_bp=1900),
        TicketType("rust", text("Workshop Rust"), ("rust",), price_minor=2000, addon_to=(), tax_bp=750),
        TicketType("dinner", text("Dinner", "Abendessen"), ("dinner",), addon_to=()),
    ),
    waitlist=Waitlist(size=50),
    payment=PaymentTerms(at_door=True, transfer=BANK_ACCOUNT),
    codes_by_ticket_type=True,
    access_codes=(AccessCode("c" * 32, locks=False, discount=Discount(DiscountKind.PERCENT, value=2000)),),
)
"""A conference with ten €49 tickets, two add-ons and a code for 20% off.

The add-ons (`addon_to=()` means for any ticket) are a €20 workshop with one place and a free dinner.
`locks=False` means that the code is not required for buying.
"""


class MailHarness:
    """A helper that runs commands on one event and collects the resulting mails."""

    def __init__(self, harness: NotificationHarness, event: str) -> None:
        self.notifications, self.event = harness, event
        self.process = harness.new_process()
        self._returned_count = 0

    async def register(
        self,
        name: str,
        *addons: str,
        guests: Sequence[str | None] = (),
        payment: PaymentMethod = PaymentMethod.AT_DOOR,
        locale: str = "en",
        code: str | None = None,
    ) -> Registration:
        """Register one ticket with these add-ons, and one for each guest."""
        harness = self.notifications
        encrypted_person = await harness.encrypt_person(self.event, Person(name, address_of(name), locale))
        guest_entries = [
            Guest(
                person_of(guest), await harness.encrypt_person(self.event, Person(guest, address_of(guest)))
            )
            if guest
            else None
            for guest in guests
        ]
        command = Register(
            person_of(name),
            encrypted_person,
            ("std",) * (1 + len(guests)),
            form_version=1,
            access_code=code,
            payment=payment,
        )
        command.addons = tuple(ChosenAddOn(ticket_number=0, ticket_type=addon) for addon in addons)
        command.guests = (None, *guest_entries)
        [numbered] = await harness.submit(command, self.event, actor=Actor.REGISTRANT)
        assert numbered.fact.registration is not None
        return numbered.fact.registration

    async def submit(self, body: Any, **options: Any) -> None:
        """Submit a command for the event."""
        await self.notifications.submit(body, self.event, **options)

    async def mails(self) -> dict[str, ParsedMail]:
        """Return the mails sent since the last call, by recipient name."""
        await self.notifications.publish()
        await self.process.run()
        sent = self.notifications.mails()[self._returned_count :]
        self._returned_count += len(sent)
        by_name = {mail.recipient.partition("@")[0].capitalize(): parse_mail(mail.content) for mail in sent}
        assert len(by_name) == len(sent), "one mail for each change and recipient"
        return by_name


@pytest.fixture
async def mailer():
    """Return a harness for an open event."""
    harness = await NotificationHarness().begin()
    return MailHarness(harness, await harness.event(CONFERENCE_SPEC))


def visible_texts(mail: ParsedMail) -> list[str]:
    """Return the plain text and the visible text of the HTML part."""
    return [" ".join(mail.text.split()), mail.visible_text.replace("\u00a0", " ")]


def has_lines(mail: ParsedMail, *lines: str) -> bool:
    """Return whether the plain text contains these whole lines in this order."""
    remaining = iter(mail.text.splitlines())
    return all(line in remaining for line in lines)


async def test_ticket_and_its_addons_share_one_code(mailer):
    await mailer.register("First", "rust")
    order = await mailer.register("Ada", "rust", "dinner")
    mail = (await mailer.mails())["Ada"]
    assert mail.message["subject"] == "You are registered: Autumn Conference & Fair"
    assert len(mail.pictures) == 1
    for body in visible_texts(mail):
        assert re.search(r"Conference.*\+ Workshop Rust.*on the waitlist.*\+ Dinner.*T1", body)
        assert "We’ll let you know when there’s a place in Workshop Rust" in body
        assert SIGNER.ticket_code(mailer.event, order.items[0].number, holder=1) in body
        assert "To pay at the door €49 " in body.replace(":", "")


async def test_contact_gets_all_tickets_and_a_guest_only_their_own(mailer):
    order = await mailer.register("Ada", guests=["Grace", None])
    mails = await mailer.mails()
    assert mails.keys() == {"Ada", "Grace"}
    codes = [SIGNER.ticket_code(mailer.event, ticket.number, holder=1) for ticket in order.items]
    assert all(code in mails["Ada"].text for code in codes)
    assert "Grace" in mails["Ada"].text
    guest = mails["Grace"]
    assert guest.message["subject"] == "Your ticket: Autumn Conference & Fair"
    link = f"https://tickets.example/r/{SIGNER.ticket_link(order.id, order.items[1].number, holder=1)}"
    assert guest.links == [link]
    for body in visible_texts(guest):
        assert "Ada has a ticket for you" in body
        assert codes[1] in body
        assert codes[0] not in body
        assert "€" not in body
    assert SIGNER.link(order.id, holder=1) not in guest.text


async def test_waitlisted_guest_is_promised_no_ticket(mailer):
    """Eve takes nine of the ten tickets, so Ada's order for two is waitlisted."""
    await mailer.register("Eve", guests=[None] * 8)
    await mailer.register("Ada", guests=["Grace"])
    guest = (await mailer.mails())["Grace"]
    assert guest.message["subject"] == "You are on the waitlist: Autumn Conference & Fair"
    for body in visible_texts(guest):
        assert "Ada has put you on the waitlist" in body
        assert not re.search("ticket for you|Reserved", body)


async def test_guest_gets_a_new_code_when_the_contacts_address_is_corrected(mailer):
    order = await mailer.register("Eda", guests=["Grace"])
    assert "new code" not in (await mailer.mails())["Grace"].text
    encrypted_person = await mailer.notifications.encrypt_person(
        mailer.event, Person("Ada", address_of("Ada"))
    )
    await mailer.submit(Transfer(order.id, person_of("Ada"), encrypted_person, corrects=True))
    mails = await mailer.mails()
    assert mails.keys() == {"Ada", "Grace"}
    assert all(
        SIGNER.ticket_code(mailer.event, order.items[1].number, holder=2) in mail.text
        for mail in mails.values()
    )
    assert all("The earlier code no longer works." in body for body in visible_texts(mails["Grace"]))


async def test_online_payment_request_has_no_bank_details():
    harness = await NotificationHarness().begin()
    spec = replace(CONFERENCE_SPEC, payment=PaymentTerms(transfer=BANK_ACCOUNT, online=OnlinePayment()))
    mailer = MailHarness(harness, await harness.event(spec))
    await mailer.register("Ada", payment=PaymentMethod.ONLINE)
    assert await mailer.mails() == {}, "the buyer may still be paying"
    harness.clock.ms += PAYMENT_REQUEST_DELAY_MS
    mail = (await mailer.mails())["Ada"]
    assert mail.message["subject"] == "Please pay: Autumn Conference & Fair"
    for body in visible_texts(mail):
        assert "Please pay online by then." in body
        assert "Pay now" in body
        assert "IBAN" not in body
        assert "has to confirm" not in body


async def test_mail_about_one_booking_date_refers_to_the_total_for_all(mailer):
    encrypted_person = await mailer.notifications.encrypt_person(
        mailer.event, Person("Ada", address_of("Ada"))
    )
    body = Register(
        person_of("Ada"),
        encrypted_person,
        ("std",),
        form_version=1,
        payment=PaymentMethod.AT_DOOR,
        booking="bok_1",
    )
    [held] = await mailer.notifications.submit(body, mailer.event)
    await mailer.submit(ConfirmHold(held.fact.registration.id))
    assert all("to pay for all dates" in body for body in visible_texts((await mailer.mails())["Ada"]))


async def test_bank_transfer_request_has_account_amount_deadline_and_reference(mailer):
    order = await mailer.register("Anna", "rust", payment=PaymentMethod.TRANSFER, locale="de")
    mail = (await mailer.mails())["Anna"]
    assert mail.message["subject"] == "Bitte bezahlen: Herbsttagung & Messe"
    for body in visible_texts(mail):
        assert "Bitte überweisen Sie 69 € bis zum 29. Januar, 09:00 Uhr auf dieses Konto" in body
        account = body.replace(":", "")
        assert "Kontoinhaber Friends of Autumn IBAN DE02 1203 0000 0000 2020 51 BIC BYLADEM1001" in account
        assert f"Verwendungszweck {payment_reference(order)} Danke." in account
        assert "bestätigen Sie" not in body


async def test_bank_transfer_request_has_a_payment_qr_code(mailer):
    order = await mailer.register("Ada", payment=PaymentMethod.TRANSFER)
    mail = (await mailer.mails())["Ada"]
    code = transfer_code(BANK_ACCOUNT, 4900, payment_reference(order))
    assert list(mail.pictures.values()) == [qr_code(code).png()]
    assert [f"<{source.removeprefix('cid:')}>" for source in mail.images] == list(mail.pictures)


async def test_mails_show_the_balance_after_part_payment_overpayment_and_cancellation(mailer):
    order = await mailer.register("Ada", payment=PaymentMethod.TRANSFER)
    await mailer.mails()
    await mailer.submit(RecordPayment(order.id, person_of("Ada"), amount_minor=1900))
    part_paid = (await mailer.mails())["Ada"]
    assert part_paid.message["subject"] == "Payment received: Autumn Conference & Fair"
    assert has_lines(part_paid, "To pay: €30", "Total: €49", "Paid: €19")
    assert "Please transfer €30 " in part_paid.text
    await mailer.submit(RecordPayment(order.id, person_of("Ada"), amount_minor=4000))
    fully_paid = (await mailer.mails())["Ada"]
    assert fully_paid.message["subject"].startswith("You are registered")
    assert has_lines(fully_paid, "To be refunded: €10", "Paid: €59")
    assert "Please transfer" not in fully_paid.text
    assert "check that your order has your bank details" in " ".join(fully_paid.text.split())
    await mailer.submit(Cancel(order.id))
    cancelled = (await mailer.mails())["Ada"]
    assert has_lines(cancelled, "To be refunded: €10", "Paid: €59", "Refund not decided yet: €49")
    cancellation_text = " ".join(cancelled.text.split())
    assert "The organizer will decide on a refund." in cancellation_text
    assert "comes by bank transfer" not in cancellation_text, "an undecided refund is not promised"


async def test_addon_promotion_is_mailed_to_contact_and_attendee(mailer):
    first = await mailer.register("First", "rust")
    order = await mailer.register("Ada", guests=["Grace"])
    await mailer.mails()
    await mailer.submit(ChooseAddOn(order.id, order.items[1].number, "rust"))
    for mail in (await mailer.mails()).values():
        assert mail.message["subject"] == "Workshop Rust on the waitlist: Autumn Conference & Fair"
    await mailer.submit(Cancel(first.id))
    mails = await mailer.mails()
    assert mails.keys() == {"First", "Ada", "Grace"}
    for name in ("Ada", "Grace"):
        subject = mails[name].message["subject"]
        assert subject == "Workshop Rust: you have a place now (Autumn Conference & Fair)"
        assert "+ Workshop Rust" in mails[name].text
        assert "waitlist)" not in mails[name].text


async def test_expired_addon_mail_says_that_the_ticket_stays_valid(mailer):
    order = await mailer.register("Ada", payment=PaymentMethod.TRANSFER)
    await mailer.mails()
    await mailer.submit(RecordPayment(order.id, person_of("Ada"), amount_minor=4900))
    await mailer.mails()
    await mailer.submit(ChooseAddOn(order.id, order.items[0].number, "rust"))
    chosen = (await mailer.mails())["Ada"]
    assert chosen.message["subject"] == "Workshop Rust reserved: Autumn Conference & Fair"
    assert "Workshop Rust, €20 (not paid yet)" in chosen.text
    assert "Please transfer €20 " in chosen.text
    mailer.notifications.clock.ms += 15 * DAY_MS
    await mailer.submit(ExpireHold(order.id, hold_number=2), actor=Actor.SYSTEM)
    expired = (await mailer.mails())["Ada"]
    assert expired.message["subject"] == "Workshop Rust not paid in time: Autumn Conference & Fair"
    assert "(not paid in time)" in expired.text
    assert "Your ticket stays valid" in expired.text


async def test_french_colons_have_a_space_before_them(mailer):
    await mailer.register("Ada", payment=PaymentMethod.TRANSFER, locale="fr")
    text = (await mailer.mails())["Ada"].text
    assert re.search(r"IBAN\s: DE02", text)
    assert re.findall(r"\w+:(?!//|\d)", text) == []


async def test_refund_mail_shows_this_refund_and_the_running_total(mailer):
    order = await mailer.register("Ada", payment=PaymentMethod.TRANSFER)
    await mailer.mails()
    await mailer.submit(RecordPayment(order.id, person_of("Ada"), amount_minor=4900))
    await mailer.mails()
    await mailer.submit(RecordPayment(order.id, person_of("Ada"), -1000))
    first = (await mailer.mails())["Ada"]
    assert first.message["subject"] == "€10 refund: Autumn Conference & Fair"
    assert has_lines(first, "€10") and "so far" not in first.text
    await mailer.submit(CancelEvent())
    await mailer.mails()
    mailer.notifications.clock.ms += DAY_MS
    await mailer.submit(RecordPayment(order.id, person_of("Ada"), -3900))
    second = (await mailer.mails())["Ada"]
    assert has_lines(second, "€39", "Refunded so far: €49")
    assert "Ticket code:" not in second.text


@pytest.mark.parametrize("source", [MoneySource.PROVIDER, MoneySource.TRANSFER, MoneySource.BY_HAND])
async def test_old_cancellation_asks_the_new_holder_for_refund_bank_details(source):
    """The snapshot's rules 7 stored no payer, so the payer cannot be contacted after a ticket transfer.

    For each source, a ticket of €49 was paid, transferred to SOURCE@example.org and cancelled. Online
    payments are still refunded to the payer, and are omitted from the holder's mail.
    """
    async with running_platform(snapshot="orders/cancelled-after-transfer-without-payer") as platform:
        await platform.wait_for_rules_adoption()
        await platform.stop_processing()  # marks all facts as published
        harness = NotificationHarness(ledger=platform.ledger, vault=platform.vault)
        await harness.new_process().run()
    *_, mail = (mail for mail in harness.mails() if mail.recipient == address_of(source.value))
    text = " ".join(parse_mail(mail.content).text.split())
    assert "Your order is cancelled" in text
    is_asked = source is not MoneySource.PROVIDER
    assert ("You can already add your bank details" in text) == is_asked
    assert ("Refund not decided yet: €49" in text) == is_asked


async def test_a_previous_holder_is_notified_when_the_hold_expires():
    harness = await NotificationHarness().begin()
    mailer = MailHarness(harness, await harness.event(CONFERENCE_SPEC))
    order = await mailer.register("Ada", payment=PaymentMethod.TRANSFER)
    await mailer.mails()
    await mailer.submit(RecordPayment(order.id, person_of("Ada"), amount_minor=1000))
    await mailer.mails()
    encrypted_person = await harness.encrypt_person(mailer.event, Person("Bob", address_of("Bob")))
    await mailer.submit(Transfer(order.id, person_of("Bob"), encrypted_person, ticket_number=None))
    await mailer.mails()
    harness.clock.ms += 15 * DAY_MS
    await mailer.submit(ExpireHold(order.id, hold_number=1), actor=Actor.SYSTEM)
    mails = await mailer.mails()
    assert "Refund not decided yet: €10" in mails["Ada"].text
    assert "€10" not in mails["Bob"].text


@pytest.mark.parametrize("transfers_whole_order", [True, False])
async def test_an_online_refund_is_announced_to_its_payer_alone(transfers_whole_order):
    """The payer is notified when the refund is sent or fails, but not when it is started."""
    harness = await NotificationHarness().begin()
    mailer = MailHarness(harness, await harness.event(CONFERENCE_SPEC))
    order = await mailer.register("Ada")
    payment = "pay_" + "1" * 32
    await mailer.mails()
    await mailer.submit(
        RecordPayment(
            order.id, person_of("Ada"), amount_minor=4900, reference=payment, source=MoneySource.PROVIDER
        )
    )
    await mailer.mails()
    encrypted_person = await harness.encrypt_person(mailer.event, Person("Bob", address_of("Bob")))
    await mailer.submit(
        Transfer(
            order.id,
            person_of("Bob"),
            encrypted_person,
            None if transfers_whole_order else order.items[0].number,
        )
    )
    await mailer.mails()
    bob_registration = order.id if transfers_whole_order else received_id(order.id, order.items[0].number)
    await mailer.submit(Cancel(bob_registration))
    assert "Refund not decided yet: €49" in (await mailer.mails())["Ada"].text
    await mailer.submit(ReturnMoney(bob_registration))
    refund = {"registration": bob_registration, "person": person_of("Bob"), "refund": "ref_1"}
    refund |= {"amount_minor": 4900, "source": MoneySource.PROVIDER, "reference": payment}
    await mailer.submit(BeginRefund(**refund, payments=(payment,)))
    assert await mailer.mails() == {}
    link = (SIGNER.order_link if transfers_whole_order else SIGNER.link)(order.id, 1)
    for status, line in (
        (RefundStatus.SENT, "Your refund is on its way"),
        (RefundStatus.FAILED, "To be refunded: €49"),
    ):
        await mailer.submit(EndRefund(**refund, status=status))
        ((name, mail),) = (await mailer.mails()).items()
        assert (name, mail.links) == ("Ada", [f"https://tickets.example/r/{link}"])
        assert has_lines(mail, line) and "€49" in mail.text
        assert "Bob" not in mail.text + mail.html


async def test_full_refund_mail_shows_no_total(mailer):
    order = await mailer.register("Ada", guests=[None], payment=PaymentMethod.TRANSFER)
    for command in (RecordPayment(order.id, person_of("Ada"), amount_minor=9800), CancelEvent()):
        await mailer.mails()
        await mailer.submit(command)
    await mailer.mails()
    await mailer.submit(RecordPayment(order.id, person_of("Ada"), -9800))
    refund = (await mailer.mails())["Ada"].text
    assert "€98" in refund
    assert "Total" not in refund


async def test_cancellation_mail_shows_the_fee_and_the_refund_method():
    harness = await NotificationHarness().begin()
    spec = replace(CONFERENCE_SPEC, returning=True, refund_steps=(RefundStep(hours=0, percent=50),))
    mailer = MailHarness(harness, await harness.event(spec))
    order = await mailer.register("Ada", guests=[None], payment=PaymentMethod.TRANSFER)
    await mailer.mails()
    await mailer.submit(RecordPayment(order.id, person_of("Ada"), amount_minor=9800))
    await mailer.mails()
    for ticket_number, lines in (
        (
            order.items[0].number,
            ("Total: €73.50", "Including a fee of: €24.50", "Paid: €98"),
        ),
        (None, ("To be refunded: €49", "Fee: €49", "Paid: €98")),
    ):
        await mailer.submit(Cancel(order.id, ticket_number), actor=Actor.REGISTRANT)
        mail = (await mailer.mails())["Ada"]
        assert has_lines(mail, *lines)
        for part in visible_texts(mail):
            assert "The refund comes by bank transfer." in part


@pytest.mark.parametrize("cancels_event", [True, False])
async def test_refund_mail_after_cancellation_links_to_the_order_instead_of_tickets(cancels_event):
    harness = await NotificationHarness().begin()
    mailer = MailHarness(harness, await harness.event(CONFERENCE_SPEC))
    order = await mailer.register("Ada", payment=PaymentMethod.TRANSFER)
    await mailer.mails()
    ending = CancelEvent() if cancels_event else Cancel(order.id)
    for command in (
        RecordPayment(order.id, person_of("Ada"), amount_minor=4900),
        ending,
        ReturnMoney(order.id),
    ):
        await mailer.submit(command)
        mail = (await mailer.mails())["Ada"]
    for part in visible_texts(mail):
        assert "You’re getting a refund" in part
        assert "Show your order" in part
        assert "Show your ticket" not in part


async def test_date_listed_in_a_booking_mail_gets_no_confirmation_but_later_mails(mailer):
    harness = mailer.notifications
    name = "Ada"
    encrypted_person = await harness.encrypt_person(mailer.event, Person(name, address_of(name), listed=True))
    command = Register(
        person_of(name), encrypted_person, ("std",), form_version=1, payment=PaymentMethod.AT_DOOR
    )
    [numbered] = await harness.submit(command, mailer.event, actor=Actor.REGISTRANT)
    assert await mailer.mails() == {}
    await mailer.submit(Cancel(numbered.fact.registration.id))
    assert (await mailer.mails()).keys() == {name}


async def test_ticket_paid_in_test_mode_is_marked(mailer):
    order = await mailer.register("Ada", payment=PaymentMethod.TRANSFER)
    await mailer.mails()
    await mailer.submit(RecordPayment(order.id, person_of("Ada"), amount_minor=4900, test_mode=True))
    mail = (await mailer.mails())["Ada"]
    for part in (mail.text, mail.visible_text):
        assert "test ticket" in " ".join(part.split()), part


async def test_mail_shows_the_discounted_price(mailer):
    assert find_code(CONFERENCE_SPEC, "c" * 32) is not None
    await mailer.register("Ada", code="c" * 32, guests=["Grace"])
    mails = await mailer.mails()
    assert all("€39.20" in part and "€49" not in part for part in visible_texts(mails["Ada"]))
    assert "€" not in mails["Grace"].text


async def test_custom_template_gets_full_ticket_tax_and_payment_details(mailer):
    source = "{{ when }} ({{ zone }}) {{ deadline }} {{ registration }}\n{{ seats }}"
    custom = CustomText(Draft("held", "en", "{{ title }}", source))
    mailer.event = await mailer.notifications.event(
        replace(CONFERENCE_SPEC, slug="b", returning=True, refund_steps=(RefundStep(hours=0, percent=50),))
    )
    order = await mailer.register(
        "Ada", "dinner", guests=[None], code="c" * 32, payment=PaymentMethod.TRANSFER
    )
    renderer = Renderer(SENDER, SIGNER, TEXTS, SimpleNamespace(find=lambda *_: custom))
    mail = render_notice(
        notice_data(NoticeKind.HELD, about=order, of=await mailer.notifications.view(mailer.event)), renderer
    )
    assert has_lines(
        mail,
        "Friday, 1 October 2027, 10:00–18:00 (Europe/Berlin, UTC+02:00) "
        f"Friday, 29 January 2027, 09:00 (UTC+01:00) {order.id}",
        "- Ticket 1: Conference, €39.20 (instead of €49.00, incl. 19% VAT)",
        "  + Dinner, free",
        "Total: €78.40",
        "  IBAN: DE02 1203 0000 0000 2020 51",
    )
    assert all("50%" in part and "instead of €49.00, incl. 19% VAT" in part for part in visible_texts(mail))
    assert "50%" not in (await mailer.mails())["Ada"].text


async def test_a_mail_names_the_vat_that_a_sold_ticket_has_kept(mailer):
    order = await mailer.register("Ada", payment=PaymentMethod.TRANSFER)
    event = await mailer.notifications.view(mailer.event)
    spec = replace(
        event.spec, ticket_types=tuple(replace(kind, tax_bp=700) for kind in event.spec.ticket_types)
    )
    event = replace(event, spec=spec, vat=history_after(event, spec, 1, keeps_sold=True))
    custom = CustomText(Draft("held", "en", "{{ title }}", "{{ seats }}"))
    renderer = Renderer(SENDER, SIGNER, TEXTS, SimpleNamespace(find=lambda *_: custom))
    assert "19% VAT" in render_notice(notice_data(NoticeKind.HELD, about=order, of=event), renderer).text


async def test_confirmation_is_short_with_one_button_before_the_codes(mailer):
    order = await mailer.register("Ada", guests=["Grace"], payment=PaymentMethod.TRANSFER)
    await mailer.mails()
    await mailer.submit(RecordPayment(order.id, person_of("Ada"), amount_minor=9800))
    mail = (await mailer.mails())["Ada"]
    assert len(f"{mail.message['subject']} {mail.visible_text}".split()) <= 57
    assert mail.html.count('<a class="fill"') == 1
    assert mail.html.index("Show 2 tickets") < mail.html.index("cid:")
    assert not re.search("reg_|UTC|http", mail.visible_text)


async def test_transfer_mails_name_the_sender_and_share_no_links_or_codes(mailer):
    order = await mailer.register("Ada", "dinner", guests=[None])
    await mailer.mails()
    encrypted_person = await mailer.notifications.encrypt_person(
        mailer.event, Person("Bob", address_of("Bob"))
    )
    await mailer.submit(Transfer(order.id, person_of("Bob"), encrypted_person, order.items[0].number))
    mails = await mailer.mails()
    assert mails.keys() == {"Ada", "Bob"}
    assert "Ada has passed a ticket on to you" in mails["Bob"].text
    assert "+ Dinner" in mails["Bob"].text
    assert len(mails["Bob"].pictures) == 1
    assert mails["Ada"].message["subject"] == "Ticket passed on: Autumn Conference & Fair"
    assert "(passed on)" in mails["Ada"].text
    (code,) = re.findall(r"T1\w+", mails["Bob"].text)
    assert code not in mails["Ada"].text + mails["Ada"].html
    assert not set(mails["Ada"].links) & set(mails["Bob"].links)


async def test_transfer_by_a_guest_notifies_guest_contact_and_new_holder(mailer):
    order = await mailer.register("Ada", guests=["Grace"])
    await mailer.mails()
    encrypted_person = await mailer.notifications.encrypt_person(
        mailer.event, Person("Bob", address_of("Bob"))
    )
    await mailer.submit(Transfer(order.id, person_of("Bob"), encrypted_person, order.items[1].number))
    mails = await mailer.mails()
    assert {name: mail.message["subject"].partition(":")[0] for name, mail in mails.items()} == {
        "Bob": "A ticket for you",
        "Ada": "Ticket passed on",
        "Grace": "Ticket passed on",
    }
    assert "Grace has passed a ticket on to you" in mails["Bob"].text


async def test_transfer_of_a_guests_ticket_by_the_contact_names_the_contact(mailer):
    order = await mailer.register("Ada", guests=["Grace"])
    await mailer.mails()
    encrypted_person = await mailer.notifications.encrypt_person(
        mailer.event, Person("Bob", address_of("Bob"), of_contact=True)
    )
    await mailer.submit(Transfer(order.id, person_of("Bob"), encrypted_person, order.items[1].number))
    assert "Ada has passed a ticket on to you" in (await mailer.mails())["Bob"].text


async def test_transfer_mail_does_not_name_an_erased_sender(mailer):
    order = await mailer.register("Ada", guests=[None])
    await mailer.mails()
    encrypted_person = await mailer.notifications.encrypt_person(
        mailer.event, Person("Bob", address_of("Bob"))
    )
    await mailer.submit(Transfer(order.id, person_of("Bob"), encrypted_person, order.items[0].number))
    await mailer.notifications.vault.destroy([order.payload.key_id])
    assert "Someone has passed a ticket on to you" in (await mailer.mails())["Bob"].text


async def test_unpaid_order_gets_one_reminder_with_the_remaining_amount(mailer):
    """The reminder is due on day 11, three days before the 14-day deadline. €19 of €69 are paid."""
    order = await mailer.register("Ada", "rust", "dinner", payment=PaymentMethod.TRANSFER)
    await mailer.register("Bob", payment=PaymentMethod.AT_DOOR)
    await mailer.mails()
    await mailer.submit(RecordPayment(order.id, person_of("Ada"), amount_minor=1900))
    await mailer.mails()
    mailer.notifications.clock.ms += 11 * DAY_MS - 1
    assert await mailer.mails() == {}
    mailer.notifications.clock.ms += 1
    mails = await mailer.mails()
    assert mails.keys() == {"Ada"}
    assert mails["Ada"].message["subject"] == "Please pay soon: Autumn Conference & Fair"
    assert "Please transfer €50 by 29 January, 09:00 to this account" in mails["Ada"].text
    mailer.notifications.clock.ms += DAY_MS
    assert await mailer.mails() == {}


async def test_reminder_is_dropped_by_payment_or_cancellation_and_delayed_by_extension(mailer):
    """Eve's deadline moves to day 20, so her reminder moves from day 11 to day 17."""
    paid = await mailer.register("Ada", payment=PaymentMethod.TRANSFER)
    cancelled = await mailer.register("Bob", payment=PaymentMethod.TRANSFER)
    extended = await mailer.register("Eve", payment=PaymentMethod.TRANSFER)
    await mailer.mails()
    await mailer.submit(RecordPayment(paid.id, person_of("Ada"), amount_minor=4900))
    await mailer.submit(Cancel(cancelled.id))
    await mailer.submit(ExtendHold(extended.id, 20 * 24 * 3600))
    await mailer.mails()
    mailer.notifications.clock.ms += 12 * DAY_MS
    assert await mailer.mails() == {}
    mailer.notifications.clock.ms += 5 * DAY_MS
    assert (await mailer.mails()).keys() == {"Eve"}


async def test_resend_mails_a_persons_active_tickets_as_contact_and_guest(mailer):
    ada_order = await mailer.register("Ada")
    bob_order = await mailer.register("Bob", guests=["Ada"])
    cancelled = await mailer.register("Ada")
    await mailer.submit(Cancel(cancelled.id))
    await mailer.notifications.publish()
    await mailer.process.run()
    stores = MemoryNotificationSettings()
    runner = AdminActionRunner(
        stores,
        mailer.notifications.notices,
        mailer.process.dispatcher.clock,
        lambda: None,
        ("email",),
        mailer.notifications.ledger,
    )
    people = person_of("Ada"), person_of("Nobody")
    await stores.add_action(
        AdminAction(
            AdminActionKind.TICKETS,
            ORGANIZER,
            mailer.notifications.clock.ms,
            wanted=NoticeFilter(event=mailer.event),
            addresses=people,
        )
    )
    sent_before = len(mailer.notifications.mails())
    assert await runner.step()
    assert not await runner.step()
    await mailer.process.dispatch()
    sent = mailer.notifications.mails()[sent_before:]
    assert {mail.recipient for mail in sent} == {address_of("Ada")}
    texts = [parse_mail(mail.content).text for mail in sent]
    codes = [
        SIGNER.ticket_code(mailer.event, ticket.number, holder=1)
        for ticket in (ada_order.items[0], bob_order.items[1])
    ]
    assert [re.findall(r"T1\w+", body) for body in texts] == [[code] for code in codes]
    assert all("/u/org_1/reminder/u1" in body for body in texts)


async def test_second_confirmation_links_to_an_earlier_active_order(mailer):
    first = await mailer.register("Ada")
    assert "already have an order" not in (await mailer.mails())["Ada"].text
    await mailer.register("Ada", guests=["Grace"])
    mails = await mailer.mails()
    link = f"https://tickets.example/r/{SIGNER.link(first.id, holder=1)}"
    assert f"please cancel one.\r\n{link}" in mails["Ada"].text
    assert link in mails["Ada"].links
    assert link not in mails["Grace"].text
    await mailer.submit(Cancel(first.id))
    await mailer.mails()
    await mailer.register("Ada")
    assert link not in (await mailer.mails())["Ada"].text


async def erase_person(mailer: MailHarness, order: Registration, name: str) -> set[str]:
    """Erase a person as the registration service does, and return the recipients of the remaining mails."""
    for ticket in order.items:
        if ticket.payload is not None and ticket.person == person_of(name):
            await mailer.submit(
                AttributeKey(person_of(name), ticket.payload.key_id, order.id, whole=True), actor=Actor.SYSTEM
            )
    await mailer.submit(ErasePerson(person_of(name)))
    await mailer.notifications.publish()
    await mailer.process.plan()
    return {mail.recipient.partition("@")[0] for mail in mailer.notifications.mails()}


@pytest.mark.parametrize(("name", "remaining"), [("Grace", {"hugo"}), ("Ada", set())])
async def test_mails_that_name_an_erased_person_are_deleted(mailer, name, remaining):
    """A contact's mail names the guests, and each guest's mail only the contact."""
    order = await mailer.register("Ada", guests=["Grace", "Hugo"])
    assert (await mailer.mails()).keys() == {"Ada", "Grace", "Hugo"}
    assert await erase_person(mailer, order, name) == remaining


async def test_erasing_the_sender_deletes_the_transfer_mails_that_name_them(mailer):
    order = await mailer.register("Ada", guests=[None])
    await mailer.mails()
    encrypted_person = await mailer.notifications.encrypt_person(
        mailer.event, Person("Bob", address_of("Bob"))
    )
    await mailer.submit(Transfer(order.id, person_of("Bob"), encrypted_person, order.items[1].number))
    assert "Ada" in (await mailer.mails())["Bob"].text
    await mailer.register("Bob")
    assert (await mailer.mails()).keys() == {"Bob"}
    assert len(mailer.notifications.mails()) == 4
    assert await erase_person(mailer, order, "Ada") == {"bob"}
    assert len(mailer.notifications.mails()) == 1


async def test_cancelled_event_sends_no_payment_request_or_reminder(mailer):
    order = await mailer.register("Ada", payment=PaymentMethod.TRANSFER)
    await mailer.register("Bob")
    await mailer.mails()
    await mailer.submit(CancelEvent())
    mails = await mailer.mails()
    assert mails.keys() == {"Ada", "Bob"}
    for mail in mails.values():
        assert mail.message["subject"].startswith("Cancelled")
        assert not re.search("Please (transfer|pay)|To pay|To be refunded", mail.text)
        assert mail.pictures == {}
    mailer.notifications.clock.ms += 12 * DAY_MS
    assert await mailer.mails() == {}
    notices = await mailer.notifications.notices_of(order)
    assert [status for kind, _, status in notices if kind == "payment_due"] == [NoticeStatus.SUPPRESSED]


async def test_event_cancellation_mail_shows_the_reduced_price_and_asks_for_bank_details(mailer):
    order = await mailer.register("Ada", payment=PaymentMethod.TRANSFER)
    await mailer.mails()
    await mailer.submit(RecordPayment(order.id, person_of("Ada"), amount_minor=4900))
    await mailer.mails()
    await mailer.submit(ReturnMoney(order.id, percent=20))
    await mailer.mails()
    await mailer.submit(CancelEvent())
    mail = (await mailer.mails())["Ada"]
    assert has_lines(mail, "To be refunded: €9.80", "Total: €39.20", "Paid: €49")
    assert "check that your order has your bank details" in mail.text
    assert "need to do anything" not in mail.text


async def test_mail_in_test_mode_says_that_codes_are_invalid_at_the_door(mailer):
    order = await mailer.register("Ada", payment=PaymentMethod.TRANSFER)
    await mailer.mails()
    await mailer.submit(RecordPayment(order.id, person_of("Ada"), amount_minor=4900, test_mode=True))
    text = " ".join((await mailer.mails())["Ada"].text.split())
    assert "This is a test order" in text
    assert "aren’t valid at the door" in text


async def test_calendar_sequence_keeps_rising_after_a_restore():
    """Facts lost in the restore had higher sequence numbers than the next ones."""
    harness = await NotificationHarness().begin()
    event = await harness.event()
    await harness.submit(MarkRestored(harness.clock.ms, skip_tickets=10_000), event, actor=Actor.SYSTEM)
    await harness.register(event)
    await harness.publish()
    await harness.new_process().run()
    (mail,) = harness.mails()
    assert parse_mail(mail.content).calendar.sequence > 10_000


async def test_an_unpaid_booking_gets_one_reminder(mailer):
    """The booking has three dates.

    `listed` omits each date's own confirmation, and `quiet` marks the later dates.
    """
    for is_later in False, True, True:
        encrypted_person = await mailer.notifications.encrypt_person(
            mailer.event, Person("Ada", address_of("Ada"), quiet=is_later, listed=True)
        )
        command = Register(
            person_of("Ada"),
            encrypted_person,
            ("std",),
            form_version=1,
            payment=PaymentMethod.TRANSFER,
            booking="bok_1",
        )
        await mailer.notifications.submit(command, mailer.event, actor=Actor.REGISTRANT)
    assert await mailer.mails() == {}
    mailer.notifications.clock.ms += 12 * DAY_MS
    assert "left to pay for all dates" in (await mailer.mails())["Ada"].text
    assert len(mailer.notifications.mails()) == 1
