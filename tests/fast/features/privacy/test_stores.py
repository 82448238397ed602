"""Tests that every store of personal data is registered for GDPR export and erasure, and that both are
complete.

The first test requires every SQL table and every kind of record (encrypted document) to be registered or
exempted. The main test gives one person, Zenobia, every kind of data, erases her, and then searches
everything that can still be decrypted. A booking covers several dates of a series, and a "question" is an
unmatched bank payment.
"""

from __future__ import annotations

import hashlib
import re
from contextlib import suppress
from email import message_from_bytes, policy

import msgspec
import pytest

from tests.support.invoices.business import ADDRESS, SELLER, request_invoice
from tests.support.messaging.harness import MessageHarness as MailOffice
from tests.support.payments.questions import StatementImporter, statement
from tests.support.payments.refund_files import RefundFileClient as BankOffice
from tests.support.payments.shop import (
    eventually,
    send_payment_webhook,
    start_online_payment,
    wait_for_status,
)
from tests.support.payments.transfers import TRANSFER_PAYMENT
from tests.support.platform import Platform, new_idempotency_key, running_platform
from tests.support.series.bookings import book as book_dates
from tests.support.series.bookings import booking_body
from tests.support.series.courses import create_course_series
from tests.support.series.passes import book, buy_pass, create_pass_sale, post_as_holder
from tests.support.series.series import fetch_dates
from tests.support.site.my_tickets import wait_for_ticket_mails
from tests.support.stored_kinds import record_kinds, tables
from veltrix.formats.encoding.encryption import DecryptionError, decrypt_secret
from veltrix.formats.encoding.wire import decode_command
from veltrix.foundation.schemas.personal_data import decrypt_payloads
from veltrix.foundation.web.authentication import new_api_key
from veltrix.lab.simulator.payment_provider import SimulatedProvider
from veltrix.pages.site.tickets.wallet_updates import WalletPassSerial
from veltrix.ports.access import Scope
from veltrix.ports.notification.notices import OPEN, NoticeFilter, NoticeStatus
from veltrix.services.registration.wiring.personal_data import person_record_stores, personal_data_stores

REASON_ONLY_IDS = "has only ids, amounts, times and states"
REASON_ORGANIZER_DATA = "is about organizers, their members, or what they offer"
REASON_IN_LEDGER = "is encrypted with the keys that an erasure destroys, and exported from the ledger"
EXEMPT_STORES_BY_REASON = {
    REASON_ONLY_IDS: """
        provider_row provider_senders provider_statement account_check payment_account_ids
        another_date answers-deleted booking card_visit closed_month door_conflict event_settlement
        vat_correction vat_repair postponement_repair repaired_vat wrong_invoice
        series_archive
        series_repair series-owner pass_sale consent_check unseen_consents name_expiry expiry_entries
        file-erasures invoice_check job-people job-report payment-answer payment_problem practice_payment
        invitation-quota invitation-review mail_catch_up waiting_refund reaction_backlog reaction_cursor
        membership-upload expiry_erasure change consent_review provider_comparison settled_payment
        awaited_sale mail_deletion sale-alerts-sent sign-up-usage
        refund-unsent stall statement_time task_review task_snapshots order_mails turn event-with-pins
        coordinator.terms journal.journal_rows journal.journal_cursors journal.journal_states
        journal.journal_totals journal.journal_balances journal.order_invoices log.identity ledger.spots
        journal.order_cursors journal.order_events journal.order_movements journal.order_totals
        ledger.partitions ledger.counters ledger.pools ledger.published outreach.revisions notices.positions
        ledger.seals
        notices.jobs notices.holds notices.mail_usage notices.targets notices.progress
    """,
    REASON_ORGANIZER_DATA: """
        announced_problems membership-list follow-settings
        attempts audit blank_form branding code-repair creator outdated-translation
        door_device door_link draft identity identity-member image invoice_details
        invoice_prefix passkey passkey-answer payment_account preview print-design series short-address
        bounce_inbox legal_text mail_account presentation series-slug sponsors website
        access.api_keys ledger.events members.members members.sign_ins members.sessions outreach.endpoints
        outreach.secrets outreach.templates vault.master_key
    """,
    REASON_IN_LEDGER: """
        log.records ledger.registrations ledger.seats ledger.guests ledger.decisions ledger.facts vault.keys
        ledger.decisions_by_command ledger.decisions_by_person log.sealed_batches log.seals
    """,
    "has a keyed hash of the address at most, is exported, and stays as proof or to keep mail away": """
        notices.notices notices.recipients notices.listed notices.attempts notices.bounces
        outreach.suppressions
    """,
    "has a keyed hash of the address, to keep mail away after a restore, and expires": "lifted_suppression",
    "has a keyed hash of the address, to repeat an erasure after a restore, and expires": "erased_address",
    "repeats the ledger's keyed hash of the address while an order is active": "journal.order_rows",
    "has keyed hashes for a day, to protect the owner of the address": "mail-count withheld-receipt",
    "has keyed hashes for 30 days, for the same purpose": "combined-mail lifted-mail-limit",
    "has ids and a keyed hash that only the sender of the key can reproduce, and expires": "idempotency-key",
    "has keyed hashes of a message's recipients, like its notices, and expires": """
        message-pin message-recipient
    """,
    # The payer's name and IBAN are stored only as short digests, to recognize a repeated import.
    "has digests of three bytes, which identify nobody": "bank-payment",
    "has only the versions of events": "message-barrier",
    "loses its search terms when it ends": "job",
    "holds the kinds of records": "documents.documents",
}
"""The record kinds and tables that need no export or erasure of their own, by reason."""
PAYING_IBAN, ENTERED_IBAN, BOB_IBAN = (
    "DE78370400440000000111",
    "DE31370400440000000666",
    "FR1420041010050500013M02606",
)
EMAIL, NEW_EMAIL, WALLET_DEVICE = "zenobia@example.org", "palmyra@example.net", "phone-of-the-queen"
ZENOBIA_MARKERS = ("zenobia", "palmyra", PAYING_IBAN.lower(), ENTERED_IBAN.lower(), WALLET_DEVICE)
"""Strings that reveal Zenobia's data wherever they occur."""
RETAINED_PAYMENT_REFERENCE = "cash from Zenobia"
"""A payment reference typed by the organizer. An erasure keeps it, and reports that it did."""


def test_every_kind_of_record_and_every_table_is_accounted_for():
    """A new record kind or table needs a `PersonalDataStore`, or an entry in `EXEMPT_STORES_BY_REASON`."""
    service = Platform().service
    stores = personal_data_stores(service.foundation, service.features)
    record_stores = person_record_stores(service.foundation, service.features)
    registered = [kind for store in (*stores, *record_stores) for kind in store.kinds]
    declared = " ".join(EXEMPT_STORES_BY_REASON.values()).split()
    assert sorted([*registered, *declared]) == sorted({*record_kinds(), *tables()})


def plaintexts_in(content, keys, owners):
    """Yield a record's content and every nested value that the keys can decrypt."""
    yield content
    for encoded in re.findall(rb'"([A-Za-z0-9+/=]{40,})"', content):
        with suppress(msgspec.ValidationError):
            decoded = msgspec.json.decode(b'"%s"' % encoded, type=bytes)
            yield from (decoded, *decrypt_layers(decoded, keys, owners))


def decrypt_layers(ciphertext, keys, owners):
    """Decrypt recursively, trying every key with every (owner, name) pair that the data may be bound to."""
    for key in keys:
        for owner, name in owners:
            with suppress(DecryptionError):
                plaintext = decrypt_secret(ciphertext, key, owner, name)
                yield plaintext
                yield from decrypt_layers(plaintext, keys, owners)


def mail_text(content):
    message = message_from_bytes(content, policy=policy.default)
    parts = [part.get_content() for part in message.walk() if part.get_content_maintype() == "text"]
    return " ".join([*map(str, message.values()), *parts])


async def readable_data(platform, mailbox, events):
    """Return all readable text by storage location, except invoices, which have their own keys."""
    record_key = hashlib.blake2b(platform.signer.secret, digest_size=32, person=b"veltrix-records").digest()
    records = await platform.log.read(partition=0, offset=0, max_records=10_000, wait_s=0)
    stored = {"log": b" ".join(record.value for record in records).decode()}
    stored["spool"] = " ".join(mail_text(mail.content) for mail in mailbox.sent.values())
    commands = [decode_command(record.value) for record in records]
    for event in events:
        payloads = [
            command.payload
            for command in commands
            if command.event == event and command.kind != "issue_invoice"
        ]
        stored[event] = str(await decrypt_payloads(platform.vault, event, payloads))
    for document in list(platform.documents._documents.values()):
        name = f"{document.kind}\0{document.id}"
        content = decrypt_secret(document.content, record_key, document.organizer, name)
        keys = (await platform.vault.keys(re.findall(r"key_\w+", content.decode("latin-1")))).values()
        names = {document.id, document.about, *re.findall(r"reg_\w+", content.decode("latin-1"))}
        owners = [(owner, name) for owner in {document.organizer, document.event} for name in names]
        plaintext = b" ".join(plaintexts_in(content, list(keys), owners)).decode("latin-1")
        stored[document.kind] = f"{stored.get(document.kind, '')} {document.id} {document.about} {plaintext}"
    for action in await platform.notification_settings.actions(after_seq=0, limit=1_000):
        if action.payload:
            decrypted = decrypt_secret(action.payload, b"t" * 32, action.organizer, action.kind)
            recipient, content = msgspec.msgpack.decode(decrypted)
            stored["direct mails"] = f"{stored.get('direct mails', '')} {recipient} {mail_text(content)}"
    return {place: text.replace(RETAINED_PAYMENT_REFERENCE, "").lower() for place, text in stored.items()}


def places_with(stored, *traces):
    return {place for place, text in stored.items() if any(trace.lower() in text for trace in traces)}


async def successful_json(request):
    response = await request
    assert response.is_success, response.text
    return response.json() if response.content else None


async def register(platform, event, name, payment="transfer"):
    contact = {"name": name, "email": f"{name.lower()}@example.org"}
    body = {"contact": contact, "seats": [{"category": "std"}], "payment": payment}
    registered = await successful_json(platform.register(event, body))
    return registered["registration"], registered["link"]


async def add_phone(platform, registration, device):
    """Register a device for updates of the ticket's wallet pass."""
    wallets = platform.service.features.wallet_updates
    ticket_number = registration["seats"][0]["number"]
    content = await wallets.content(WalletPassSerial(registration["id"], ticket_number, holder=1), "en")
    await wallets.add_phone(content, device, f"token of {device}")


async def create_personal_data(platform, provider, event):
    """Create every kind of personal data for Zenobia, and some for others. Return her links by scenario."""
    bank = BankOffice(platform, event)
    organizer = platform.organizer
    (refunded, refunded_link), (transferred, previous_holder_link) = [
        await register(platform, event, "Zenobia") for _ in range(2)
    ]
    bob, _ = await register(platform, event, "Bob")
    await bank.import_transfer(refunded, PAYING_IBAN, 25, "Zenobia Q")
    await bank.import_transfer(bob, BOB_IBAN, 25, "Bob B")
    await bank.refund(refunded, bob)
    account = {"account_holder": "Zenobia Savings", "iban": ENTERED_IBAN}
    await successful_json(
        platform.public.put(f"/v1/registrations/{refunded_link}/refund-account", json=account)
    )
    assert (await bank.create_file())["id"]

    paid = {"amount_minor": 2500, "reference": RETAINED_PAYMENT_REFERENCE}
    await successful_json(organizer.post(f"/v1/registrations/{transferred['id']}/payments", json=paid))
    await request_invoice(platform, previous_holder_link, ADDRESS)
    await successful_json(
        post_as_holder(
            platform, previous_holder_link, "transfer", contact={"name": "Cleo", "email": "cleo@example.org"}
        )
    )

    online, online_link = await register(platform, event, "Zenobia", "online")
    payment = (await start_online_payment(platform, online_link))["id"]
    provider.pay(payment)
    await send_payment_webhook(platform, payment)
    await wait_for_status(platform, online["id"], "confirmed")
    await add_phone(platform, online, WALLET_DEVICE)
    note = {"text": "Zenobia wants a throne"}
    await successful_json(organizer.patch(f"/v1/registrations/{online['id']}/note", json=note))
    await successful_json(
        platform.public.post(f"/v1/registrations/{online_link}/address", json={"email": NEW_EMAIL})
    )

    dora, _ = await register(platform, event, "Dora", "at_door")
    await add_phone(platform, dora, "phone-of-dora")
    rows = [f"2031-01-03,7.77,Z. Q.,{PAYING_IBAN},gift of Zenobia", f"2031-01-03,8.88,Bob B,{BOB_IBAN},gift"]
    await StatementImporter(platform).import_statement(
        statement(*rows, f"2031-01-04,9.99,Z. Q.,{PAYING_IBAN},rent of Zenobia")
    )
    rent = next(
        question
        for question in await StatementImporter(platform).questions()
        if question["amount_minor"] == 999
    )
    await successful_json(StatementImporter(platform).answer(rent, "dismiss"))
    await successful_json(platform.public.post("/v1/tickets", json={"email": EMAIL}))
    await wait_for_ticket_mails(platform)
    order_link = platform.signer.order_link(transferred["id"], holder=1)
    return {"refunded": refunded_link, "passed on": order_link, "online": online_link}


async def book_course_and_visit(platform):
    """Book a course and a pass visit. Return the course's events and the events of the pass and visit."""
    _, course = await create_course_series(platform)
    await successful_json(book_dates(platform, booking_body(course, "Zenobia", payment="at_door")))
    series, sale = await create_pass_sale(platform)
    visited = (await fetch_dates(platform, series))[1]["event"]
    await successful_json(book(platform, await buy_pass(platform, sale, "Zenobia"), visited))
    return course, [sale, visited]


async def wait_until_all_sent(platform):
    async def is_idle():
        counts = await platform.notices.counts()
        head = await platform.ledger.head(0)
        actions = (await platform.notification_settings.counts())["orders"]
        return (
            await platform.notices.position(0) == head.next_seq - 1
            and (await platform.notices.progress()).seq == actions
            and not await platform.notices.search(
                NoticeFilter(statuses=OPEN, kind="letter"), before=None, limit=1
            )
            and not counts.get(NoticeStatus.ATTEMPTING)
        )

    await eventually(is_idle)


async def erase(platform, event, email=EMAIL):
    return await successful_json(
        platform.organizer.post(f"/v1/events/{event}/erasures", json={"email": email})
    )


async def test_all_data_of_a_person_is_exported_and_erased():
    provider = SimulatedProvider()
    async with running_platform(payment_providers={"stripe": provider}) as platform:
        await platform.wait_for_rules_adoption()
        await successful_json(platform.organizer.put("/v1/invoice-details", json=SELLER))
        await successful_json(
            platform.organizer.put("/v1/payment-account", json={"provider": "stripe", "secret": "rk_live_1"})
        )
        terms = TRANSFER_PAYMENT["payment"] | {"online": {"minutes": 30}}
        event = await platform.open_event(
            payment=terms, pools=[{"key": "main", "capacity": 9}], passing_on=True
        )
        mail_harness = MailOffice(platform, event)
        await mail_harness.notification.start()
        try:
            links = await create_personal_data(platform, provider, event)
            course, pass_events = await book_course_and_visit(platform)
            events = [event, *course, *pass_events]
            await check_exports(platform, events, links)
            await wait_until_all_sent(platform)
            assert places_with(
                await readable_data(platform, mail_harness.mailbox, events), *ZENOBIA_MARKERS
            ) >= {
                *events,
                "spool",
                "direct mails",
                "note",
                "paying-account",
                "entered-account",
                "refund-file",
                "payment-question",
                "payment-dismissed",
                "wallet-pass",
                "wallet-phone",
            }

            erased = await erase(platform, event)
            assert len(erased["kept_invoices"]) == 1
            assert [kept["reference"] for kept in erased["kept_references"]] == [RETAINED_PAYMENT_REFERENCE]
            assert {*(await erase(platform, course[1]))["other_events"]} == {*course} - {course[1]}
            assert (await erase(platform, pass_events[1]))["other_events"] == pass_events[:1]
            await wait_until_all_sent(platform)
            stored = await readable_data(platform, mail_harness.mailbox, events)
        finally:
            await mail_harness.notification.stop()
        assert places_with(stored, *ZENOBIA_MARKERS) == set()
        assert places_with(stored, BOB_IBAN) >= {"paying-account", "refund-file", "payment-question"}
        assert places_with(stored, "phone-of-dora") == {"wallet-pass", "wallet-phone"}
        assert event in places_with(stored, "cleo@")
        assert sorted(
            question["amount_minor"] for question in await StatementImporter(platform).questions()
        ) == [
            777,
            888,
        ]


async def check_exports(platform, events, links):
    export = await successful_json(platform.organizer.get("/v1/people/export", params={"email": EMAIL}))
    by_event = {event_data["event"]: event_data for event_data in export["events"]}
    assert by_event.keys() == {*events}
    assert [invoice["buyer"]["name"] for invoice in by_event[events[0]]["invoices"]] == [ADDRESS["name"]]
    assert [note["text"] for note in by_event[events[0]]["notes"]] == ["Zenobia wants a throne"]
    assert sorted((payment["source"], payment["amount_minor"]) for payment in export["payments"]) == [
        ("by_hand", 2500), ("by_hand", 3000), ("provider", 2500), ("transfer", -2500), ("transfer", 2500),
    ]  # fmt: skip
    accounts = [("payment", PAYING_IBAN), ("entered", ENTERED_IBAN), ("refund_file", ENTERED_IBAN)]
    assert [(account["origin"], account["iban"]) for account in export["bank_accounts"]] == accounts
    assert sorted(payment["amount_minor"] for payment in export["unmatched_payments"]) == [777, 999]
    assert [phone["device"] for phone in export["wallet_devices"]] == [WALLET_DEVICE]
    assert sorted(mail["email"] for mail in export["mails"]) == [NEW_EMAIL, EMAIL, EMAIL]
    assert not [link for link in links.values() if link in str(export)]

    link_exports = {
        name: await successful_json(platform.public.get(f"/v1/registrations/{link}/export"))
        for name, link in links.items()
    }
    assert link_exports["refunded"]["bank_accounts"] == export["bank_accounts"]
    assert link_exports["refunded"]["unmatched_payments"] == export["unmatched_payments"]
    assert link_exports["online"]["wallet_devices"] == export["wallet_devices"]
    assert [payment["reference"] for payment in link_exports["passed on"]["payments"]] == [
        RETAINED_PAYMENT_REFERENCE
    ]
    assert link_exports["passed on"]["events"][0]["invoices"] == by_event[events[0]]["invoices"]
    assert not re.search(
        f"{PAYING_IBAN}|{NEW_EMAIL}|throne|{RETAINED_PAYMENT_REFERENCE}", str(link_exports["online"])
    )
    assert not re.search(f"Bob|Cleo|Dora|phone-of-dora|{BOB_IBAN}", str([export, link_exports]))
    for link in links.values():
        page = await platform.public.get(f"/r/{link}/details", follow_redirects=True)
        assert f'href="/v1/registrations/{link}/export"' in page.text

    holder = await successful_json(
        platform.organizer.get("/v1/people/export", params={"email": "cleo@example.org"})
    )
    assert not re.search(f"(?i)zenobia|{ADDRESS['name']}", str(holder))
    reader = platform.client(await platform.new_key("read"))
    assert PAYING_IBAN not in str(
        await successful_json(reader.get("/v1/people/export", params={"email": EMAIL}))
    )


@pytest.mark.parametrize("snapshot", ["", "privacy/paying-account"])
async def test_the_account_that_paid_is_in_both_exports(snapshot):
    """In the snapshot, the account is stored in the format of release 0.7.0."""
    async with running_platform(snapshot=snapshot) as platform:
        if snapshot:
            event, link = platform.recorded["event"], platform.recorded["link"]
        else:
            event = await platform.open_event(**TRANSFER_PAYMENT)
            registration, link = await register(platform, event, "Zenobia")
            await BankOffice(platform, event).import_transfer(registration, PAYING_IBAN, 25, "Zenobia Q")
            await BankOffice(platform, event).refund(registration)
        for path in (f"/v1/people/export?email={EMAIL}", f"/v1/registrations/{link}/export"):
            (account,) = (await successful_json(platform.organizer.get(path)))["bank_accounts"]
            assert (account["holder"], account["iban"]) == ("Zenobia Q", PAYING_IBAN)
        assert [refund["amount_minor"] for refund in (await erase(platform, event))["not_returned"]] == [2500]


async def test_an_entered_iban_shows_nobody_elses_payments():
    """Anybody can type another person's IBAN as their refund account."""
    async with running_platform() as platform:
        event = await platform.open_event(**TRANSFER_PAYMENT)
        bank = BankOffice(platform, event)
        registration, link = await register(platform, event, "Zenobia")
        await bank.pay(registration, 2500)
        await bank.refund(registration)
        account = {"account_holder": "Zenobia", "iban": BOB_IBAN}
        await successful_json(platform.public.put(f"/v1/registrations/{link}/refund-account", json=account))
        await StatementImporter(platform).import_statement(
            statement(f"2031-01-03,8.88,Bob B,{BOB_IBAN},gift")
        )
        for path in (f"/v1/people/export?email={EMAIL}", f"/v1/registrations/{link}/export"):
            assert (await successful_json(platform.organizer.get(path)))["unmatched_payments"] == []


async def count_zenobia_mentions(platform, events):
    """Return how often Zenobia's address occurs in each event's registrations."""
    rows = [
        (await platform.organizer.get(f"/v1/events/{event}/registrations")).json()["items"]
        for event in events
    ]
    return [str(items).lower().count("zenobia@") for items in rows]


async def test_a_guest_is_erased_on_all_dates_of_the_booking():
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        _, course = await create_course_series(platform)
        body = booking_body(course, payment="at_door")
        for date in body["dates"]:
            date["seats"] = [{"category": "std", "attendee": {"name": "Zenobia", "email": EMAIL}}]
        await successful_json(book_dates(platform, body))
        assert all(await count_zenobia_mentions(platform, course))
        await erase(platform, course[0])

        async def is_erased():
            return not any(await count_zenobia_mentions(platform, course))

        await eventually(is_erased)
        assert "ada@" in (await platform.organizer.get(f"/v1/events/{course[-1]}/registrations")).text


async def test_erasure_spares_a_separate_order_in_the_series_and_is_idempotent():
    async with running_platform() as platform:
        series, _ = await create_pass_sale(platform)
        events = [date["event"] for date in (await fetch_dates(platform, series))[:3]]
        await successful_json(book_dates(platform, booking_body(events[:2], "Zenobia", payment="at_door")))
        await register(platform, events[2], "Zenobia", "at_door")
        path = f"/v1/events/{events[0]}/erasures"
        headers = {"idempotency-key": new_idempotency_key()}
        first, again = [
            await successful_json(platform.organizer.post(path, json={"email": EMAIL}, headers=headers))
            for _ in range(2)
        ]
        assert (first["other_events"], again) == ([events[1]], first)

        async def only_the_last_is_left():
            return [bool(count) for count in await count_zenobia_mentions(platform, events)] == [
                False,
                False,
                True,
            ]

        await eventually(only_the_last_is_left)


async def test_erasure_neither_covers_nor_reveals_dates_that_the_caller_cannot_access():
    async with running_platform() as platform:
        _, course = await create_course_series(platform)
        await successful_json(book_dates(platform, booking_body(course, "Zenobia", payment="at_door")))
        key, secret = new_api_key("acme", [Scope.READ, Scope.WRITE], platform.entropy, platform.clock)
        platform.add_member_key(key, course[:2])
        path = f"/v1/events/{course[0]}/erasures"
        client, person = platform.client(secret), {"email": EMAIL}
        refunds = await successful_json(client.get(f"/v1/events/{course[0]}/refunds-due", params=person))
        erased = await successful_json(client.post(path, json=person))
        assert refunds["other_events"] == erased["other_events"] == [course[1]]
        assert "inaccessible_events" not in refunds | erased
        assert all(await count_zenobia_mentions(platform, course[2:]))
