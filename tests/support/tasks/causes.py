"""Triggers each kind of task on the organizer's to-do list.

Each generator is named after a task kind: it creates the cause, yields, and then resolves the cause. `shop`
is the in-memory platform of `running_organization`, and `shop.double` its fake Stripe. Tickets cost 25 EUR.
`advance_to_task_review` skips the given minutes.
"""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

from tests.support.clock import wall_clock
from tests.support.conformance.notice_examples import LEASE_MS, attempt_result, enqueue_notices, notice
from tests.support.draws import open_draw
from tests.support.invitations import ADA, InvitingOrganizer
from tests.support.invoices.business import SELLER
from tests.support.invoices.lost_addresses import (
    COMPANY,
    approve,
)
from tests.support.payments.questions import EventPaymentsClient
from tests.support.payments.refund_files import IBAN, RefundFileClient
from tests.support.payments.transfers import TRANSFER_PAYMENT
from tests.support.payments.unpaid import UNPAID_LIMIT_EVENT, order
from tests.support.platform import new_idempotency_key, order_body
from tests.support.rescheduling import open_event_client, schedule_message, settle, store_inactive_codes
from tests.support.restores import simulate_restore as take_precautions
from tests.support.restores import simulate_restore_and_pause
from tests.support.seats import THEATRE
from tests.support.series import bookings
from tests.support.series.passes import OFFER, book, buy_pass
from tests.support.series.series import add_date, create_weekly_series
from tests.support.site.camp import CAMP, child, family, upload
from tests.support.site.type_changes import change_to_childs_ticket, give_date_of_birth
from tests.support.slots import DAY_TICKETS, EVENING, EXAM, programme_item
from tests.support.tasks.organization import advance_to_task_review, member, tasks_of_kind
from veltrix.domain import limits
from veltrix.domain.circuit_breakers import Target, TargetState
from veltrix.domain.commands import CancelDay, RecordPayment
from veltrix.domain.values import replace
from veltrix.features.upgrades.code_repairs import CODE_REPAIR_SHOWN_MS
from veltrix.features.upgrades.unseen_consents import UNSEEN_CONSENTS_SHOWN_MS
from veltrix.features.upgrades.vat_repair import VAT_REPAIR_SHOWN_MS
from veltrix.foundation.jobs.runner import Job
from veltrix.foundation.records.restores import Pause
from veltrix.foundation.schemas.registration_responses import format_timestamp
from veltrix.ports.documents import Document
from veltrix.ports.members import Role
from veltrix.ports.notification.accounts import AccountFault
from veltrix.ports.notification.channel import Attempt, SendOutcome
from veltrix.ports.notification.notices import (
    EMAIL,
    OVER_BUDGET,
    WRITTEN_TO_FILE,
    Notice,
    NoticeStatus,
    PlannedNotices,
    Result,
    account_target,
)
from veltrix.services.notification.retry import requeue_result

ONE_NOTICE = 1
"""The limit for claiming notices (queued mails) for delivery."""


def starting_in(shop, **delta):
    start = datetime.fromtimestamp(shop.clock.now_ms() / 1000, UTC) + timedelta(**delta)
    times = {"starts_at": start, "ends_at": start + timedelta(hours=2)}
    return {"time_zone": "UTC"} | {name: f"{time:%Y-%m-%dT%H:%M}" for name, time in times.items()}


async def register(shop, event, name="Ada"):
    return (await shop.platform.register(event, order_body(name))).json()["registration"]["id"]


async def _send(shop, method, path, body=None):
    response = await shop.platform.organizer.request(method, path, json=body)
    assert response.is_success, response.text


def _configure(shop, **changes):
    for process in shop.processes:
        process.reconfigure(replace(process.settings, **changes))


async def _record_mail_result(shop, channel, status, detail=""):
    """Register a person, and record this delivery status for their confirmation mail."""
    notices = shop.platform.notices
    event = await shop.platform.open_event()
    registration = await shop.platform.ledger.registration(await register(shop, event))
    notice = Notice(
        "ntc_1",
        "acme",
        event,
        partition=0,
        seq=1,
        kind="confirmed",
        registration=registration.id,
        recipient=registration.person,
        channel=channel,
        key_id="",
        created_ms=0,
    )
    after_seq, upto_seq = 0, notice.seq
    await notices.record(notice.partition, after_seq, upto_seq, PlannedNotices([notice]))
    (claimed,) = await notices.claim(await notices.now_ms(), ONE_NOTICE, 1000)  # a lease of 1,000 ms
    await notices.finish([Result(notice.id, claimed.fence, status, detail, at_ms=0, outcome=status.value)])
    return registration.id


async def mail_not_set_up(shop):
    """Let the server write mails to files instead of sending them."""
    _configure(shop, mail_leaves=False)
    yield
    _configure(shop, mail_leaves=True)


async def missing_answers(shop):
    """Change to a child's ticket without a date of birth, and give the date later."""
    _, link, ticket = await change_to_childs_ticket(shop.platform)
    yield
    await give_date_of_birth(shop.platform, link, ticket)


async def missing_files(shop):
    """Register a child for a camp without the consent form, and upload the form later."""
    platform = shop.platform
    event = await platform.open_event(**CAMP)
    order = (await platform.register(event, family(child()))).json()
    yield
    answers = child(consent=await upload(platform, event))["answers"]
    ticket = {"number": order["registration"]["seats"][0]["number"], "answers": answers}
    (
        await platform.public.patch(f"/v1/registrations/{order['link']}", json={"seats": [ticket]})
    ).raise_for_status()


async def postponed(shop):
    event = await open_event_client(shop.platform)
    await event.call("POST", "/postpone", notify=True)
    yield
    await event.call("POST", "/reschedule", starts_at="2032-03-06T19:00")


async def missed_messages(shop):
    event = await open_event_client(shop.platform, **starting_in(shop, days=30))
    message = await schedule_message(event, "Packing list", when="before_start", hours=240)
    await event.call("POST", "/reschedule", starts_at=starting_in(shop, days=5)["starts_at"])
    await settle()
    yield
    await event.call("PUT", f"/messages/{message['id']}", texts=message["texts"], send={"when": "now"})


async def unusable_passes(shop):
    platform = shop.platform
    event = await open_event_client(platform, **starting_in(shop, days=30))
    series = await create_weekly_series(platform, event=event.id, rule="FREQ=WEEKLY;COUNT=1")
    sale = (await platform.organizer.post(f"/v1/series/{series}/cards", json=OFFER)).json()["event"]
    (await book(platform, await buy_pass(platform, sale, begin=True), event.id)).raise_for_status()
    await event.call("POST", "/cancel")
    await settle()
    yield
    await add_date(platform, series, starting_in(shop, days=90)["starts_at"])


async def door_link_ending(shop):
    event = await shop.platform.open_event(**starting_in(shop, days=1))
    await create_weekly_series(shop.platform, event=event, rule="FREQ=WEEKLY;COUNT=4")

    async def create_link(days):
        expires_at = format_timestamp(shop.platform.clock.now_ms() + days * limits.DAY_MS)
        await _send(shop, "POST", f"/v1/events/{event}/doors", {"all_dates": True, "expires_at": expires_at})

    await create_link(days=10)
    yield
    await create_link(days=365)


async def inactive_codes(shop):
    event = await shop.platform.open_event()
    await store_inactive_codes(shop.platform, event, code_batches=[{"key": "guests", "count": 5}])
    yield
    await _send(shop, "POST", f"/v1/events/{event}/activate-codes")


async def repaired_codes(shop):
    batch = {"key": "members", "count": 5, "discount": {"percent": 20}}
    await store_inactive_codes(shop.platform, await shop.platform.open_event(), code_batches=[batch])
    yield
    wall_clock.advance(CODE_REPAIR_SHOWN_MS)


async def repaired_vat(shop):
    """In the snapshot, an event has lost the VAT rate of two orders."""
    yield
    await shop.skip_days(VAT_REPAIR_SHOWN_MS / limits.DAY_MS)


async def unseen_consents(shop):
    """In the snapshot, Ada's booking covers two wordings of a consent. Bo's does not, and is not counted."""
    yield
    assert [task["count"] for task in await tasks_of_kind(shop, "unseen_consents")] == [1]
    await shop.skip_days(UNSEEN_CONSENTS_SHOWN_MS / limits.DAY_MS)


async def names_expiring(shop):
    await register(shop, await shop.platform.open_event(**bookings.FREE, **starting_in(shop, days=1)))
    await shop.skip_days(200)
    shop.owner = await member(shop, Role.MANAGER)  # the earlier session has ended
    await _send(shop, "PUT", "/v1/name-expiry", {"months": 6})
    yield
    await shop.skip_days(limits.NAME_EXPIRY_NOTICE_DAYS + 1)


async def lost_addresses(shop):
    """In the snapshot, the invoice address of an application for a postponed event was destroyed."""
    application = shop.recorded["application"]
    await approve(shop.platform, application)
    yield
    path = f"/v1/registrations/{application['id']}/invoices"
    (await shop.platform.organizer.post(path, json={"buyer": COMPANY})).raise_for_status()


async def wrong_invoices(shop):
    """In the snapshot, an order was invoiced after its VAT rate had been lost."""
    yield
    await _send(shop, "POST", f"/v1/events/{shop.recorded['damaged_event']}/reissue-invoices")


async def uploads_full(shop):
    _configure(shop, answer_files_max_bytes=limits.ANSWER_FILE_MAX_BYTES)
    await upload(shop.platform, await shop.platform.open_event(**CAMP))
    yield
    _configure(shop, answer_files_max_bytes=2 * limits.ANSWER_FILE_MAX_BYTES)


async def mail_failing(shop):
    """Open the mail server's circuit breaker, then close it."""
    notices = shop.platform.notices
    assert await notices.change_target(Target(EMAIL, TargetState.OPEN))
    yield
    (target,) = await notices.targets([EMAIL])
    assert await notices.change_target(replace(target, state=TargetState.CLOSED))


async def mail_waiting(shop):
    await _record_mail_result(shop, "spool", NoticeStatus.ACCEPTED, WRITTEN_TO_FILE)
    yield
    await _send(shop, "POST", "/v1/mail-status/catch-ups")


async def returned_mails(shop):
    registration = await _record_mail_result(shop, "smtp", NoticeStatus.REFUSED)
    yield
    await shop.post(f"/v1/registrations/{registration}/cancel")


async def returned_invitations(shop):
    async def refuse(_mail):
        return Attempt(SendOutcome.REFUSED, "550 5.1.1 No such user")

    organizer = InvitingOrganizer(shop.platform, shop.event)
    organizer.mailbox.send = refuse
    await organizer.notification.start()
    await organizer.invite(ADA)
    await organizer.notification.stop()
    yield
    await _send(shop, "DELETE", f"{organizer.event_path}/invitations/1")


async def mail_deferred(shop):
    notices = shop.platform.notices
    now_ms = shop.platform.clock.now_ms()
    await enqueue_notices(notices, replace(notice(1), organizer="acme"))
    (claim,) = await notices.claim(now_ms, ONE_NOTICE, LEASE_MS)
    await notices.finish([requeue_result(claim, "RCPT: 450", now_ms, wait_ms=0)])
    yield
    (claim,) = await notices.claim(now_ms, ONE_NOTICE, LEASE_MS)
    await notices.finish([attempt_result(claim, NoticeStatus.ACCEPTED)])


async def exhaust_sending_limit(shop, **sending_limits):
    """Record ten sent mails for the organizer's account, and defer another as over the limit."""
    account = {"host": "mail.example.org", "sender": "club@example.org", "password": "secret"}
    await _send(shop, "PUT", "/v1/mail-account", account | {"sending_limits": sending_limits})
    notices = shop.platform.notices
    now_ms = shop.platform.clock.now_ms()
    assert await notices.change_mail_usage(account_target("acme"), [(now_ms, 10)], 0)  # at version 0
    await enqueue_notices(notices, replace(notice(1), organizer="acme", own_account=True))
    (claim,) = await notices.claim(now_ms, ONE_NOTICE, LEASE_MS)
    await notices.finish([requeue_result(claim, OVER_BUDGET, now_ms, wait_ms=0)])


async def mail_over_limit(shop):
    await exhaust_sending_limit(shop, per_day=10)
    yield
    (claim,) = await shop.platform.notices.claim(shop.platform.clock.now_ms(), ONE_NOTICE, LEASE_MS)
    await shop.platform.notices.finish([attempt_result(claim, NoticeStatus.ACCEPTED)])


async def inbox_failing(shop):
    async def refuse(_account, _after):
        return AccountFault.LOGIN

    account = {"host": "mail.example.org", "sender": "club@example.org", "password": "secret"}
    await _send(shop, "PUT", "/v1/mail-account", account | {"imap": {"host": "mail.example.org"}})
    servers = shop.platform.notification_ports.mail_servers
    servers.read_reports = refuse
    yield
    del servers.read_reports
    await advance_to_task_review(60)


async def webhooks_disabled(shop):
    created = await shop.platform.organizer.post(
        "/v1/endpoints", json={"url": "https://crm.example.org/hook"}
    )
    endpoint = created.json()["endpoint"]["id"]
    assert await shop.platform.notices.change_target(Target(endpoint, TargetState.DISABLED))
    yield
    await _send(shop, "PATCH", f"/v1/endpoints/{endpoint}", {"enabled": False})


async def stalled(shop):
    """Add a due job while no job runner is active."""
    for process in shop.processes:
        await process.jobs.close()
    jobs = shop.platform.service.jobs.records
    job = Job("all-dates", {}, "key_1", [])
    record = jobs.new("acme", f"job_{1:032d}", job, 1, event=shop.event, due_ms=shop.clock.now_ms())
    await jobs.add(record)
    yield
    await jobs.remove("acme", record.id)


async def applications(shop):
    registration = await register(shop, await shop.platform.open_event(needs_approval=True))
    yield
    await shop.post(f"/v1/registrations/{registration}/approve")


async def suspicious(shop):
    """Place several unpaid orders from aliases of one e-mail address."""
    event = await shop.platform.open_event(**UNPAID_LIMIT_EVENT | {"unpaid_limit": None})
    held = [await order(shop.platform, event, f"g+{number}") for number in range(4)]
    yield
    for response in held:
        await shop.post(f"/v1/registrations/{response.json()['registration']['id']}/cancel")


async def turned_away(shop):
    """Order from one IP address until the limit on unpaid tickets refuses orders."""
    _configure(shop, mail_leaves=False)
    await advance_to_task_review()
    event = await shop.platform.open_event(**UNPAID_LIMIT_EVENT)
    for number in range(30):
        await order(shop.platform, event, f"G{number}")
    yield
    await shop.post(f"/v1/events/{event}/close")


async def beacon_overdue(shop):
    """Let a draw (ticket lottery) wait for an unreachable randomness beacon."""
    draw = await open_draw(shop.platform)
    await draw.enter("Ada")
    shop.platform.beacon.is_down = True
    await advance_to_task_review(15)
    await advance_to_task_review(30)
    yield
    await shop.post(f"/v1/events/{draw.event}/draw/give-up-beacon")


async def no_relays(shop):
    """Open a draw while no server for the randomness beacon is configured."""
    await open_draw(shop.platform)
    shop.platform.beacon.is_down = True
    _configure(shop, has_beacon_relays=False)
    yield
    _configure(shop, has_beacon_relays=True)
    shop.platform.beacon.is_down = False
    await advance_to_task_review(15)


async def refunds(shop):
    shop.event = await shop.platform.open_event(payment={"online": {}})
    ada = await shop.buy("Ada")
    await shop.post(f"/v1/registrations/{ada.id}/cancel")
    yield
    await shop.post(f"/v1/registrations/{ada.id}/money-returns")


async def money_kept(shop):
    ada = await shop.buy("Ada")
    await shop.post(f"/v1/events/{shop.event}/cancel")
    yield
    await shop.post(f"/v1/registrations/{ada.id}/money-returns")


async def _waiting_refund(shop):
    ada = await shop.buy("Ada")
    shop.double.has_balance = False
    await shop.cancel(ada)
    return ada


async def _dismiss(shop, buyer):
    await shop.owner.open(f"/console/events/{shop.event}/payments")
    await shop.owner.send({"action": "dealt_with", "payment": buyer.payment})


async def failed_refunds(shop):
    ada = await _waiting_refund(shop)
    shop.double.fail_queued_refunds()
    yield
    await _dismiss(shop, ada)


async def disputes(shop):
    ada = await shop.buy("Ada")
    shop.double.dispute(ada.page)
    yield
    shop.double.win_dispute(ada.page)


async def lost_disputes(shop):
    ada = await shop.buy("Ada")
    shop.double.dispute(ada.page)
    shop.double.lose_dispute(ada.page)
    yield
    await shop.post(f"/v1/registrations/{ada.id}/cancel")


async def disputes_unreadable(shop):
    ada = await shop.buy("Ada")
    shop.double.unreadable_resources = ("disputes",)
    shop.double.dispute(ada.page)
    yield
    shop.double.unreadable_resources = ()
    await shop.platform.organizer.put("/v1/payment-account", json=shop.double.account)


async def balance_unreadable(shop):
    shop.double.unreadable_resources = ("balance",)
    await shop.save_account()
    yield
    shop.double.unreadable_resources = ()
    await shop.post("/v1/payment-account/check")


async def top_up(shop):
    await _waiting_refund(shop)
    yield
    shop.double.top_up()


async def stop_refunds(shop):
    shop.double.dispute((await _waiting_refund(shop)).page)
    yield
    shop.double.fail_queued_refunds()


async def transfers_overdue(shop):
    payments = EventPaymentsClient(
        shop.platform, await shop.platform.open_event(**TRANSFER_PAYMENT, transfer_grace_days=7)
    )
    held = await payments.create_held_order("Ada Berg")
    await advance_to_task_review(11 * 24 * 60)
    yield
    await shop.post(f"/v1/registrations/{held['id']}/release")


async def shortfalls(shop):
    """Underpay a reservation. It must not be listed as overdue, or a bulk release would cancel it."""
    payments = EventPaymentsClient(
        shop.platform, await shop.platform.open_event(**TRANSFER_PAYMENT, transfer_grace_days=7)
    )
    reference = (await payments.create_held_order("Ada Berg"))["payment"]["reference"]
    await payments.import_statement(f"{reference};24,00")
    await payments.answer(*await payments.questions())
    await advance_to_task_review(11 * 24 * 60)
    yield
    assert await tasks_of_kind(shop, "transfers_overdue") == []
    await payments.import_statement(f"{reference};1,00")


async def refunds_elsewhere(shop):
    body = order_body("Ada", arrangement="paid_elsewhere")
    path = f"/v1/events/{shop.event}/registrations"
    order = (await shop.platform.organizer.post(path, json=body)).json()["registration"]["id"]
    await shop.post(f"/v1/registrations/{order}/cancel")
    yield
    await shop.post(f"/v1/registrations/{order}/money-returns", elsewhere=True)


async def missing_slots(shop):
    order = await register(shop, await shop.platform.open_event(**EXAM))
    yield
    await shop.post(f"/v1/registrations/{order}/addons", seat=1, category="tour", slot="oral/1")


async def cancelled_day_tickets(shop):
    """Cancel a day without its follow-up job, to mimic tickets that rules version 12 sold for such days."""
    event = await shop.platform.open_event(**DAY_TICKETS)
    await shop.platform.register(event, order_body("Ada") | {"seats": [{"category": "fri"}]})
    sold = await shop.platform.register(event, order_body("Bo") | {"seats": [{"category": "sat"}]})
    base = shop.platform.service.foundation
    await base.system_commands.submit_one(await base.event_cache.find(event), CancelDay("day-2", refund=True))
    yield
    await shop.post(f"/v1/registrations/{sold.json()['registration']['id']}/cancel")


async def unsupported_pair(shop):
    """Combine day tickets with a seating plan."""
    event = await shop.platform.open_event(**DAY_TICKETS, hall="A: 1-2")
    yield
    await _send(shop, "PATCH", f"/v1/events/{event}", {"hall": None})


async def unsellable_slots(shop):
    event = await shop.platform.open_event(**EXAM | {"pools": [{"key": "main", "capacity": 2}]})
    yield
    await _send(shop, "PATCH", f"/v1/events/{event}", {"pools": EXAM["pools"]})


async def oversized_tickets(shop):
    small, large = ([programme_item("lab", "19:00", "team", capacity=people)] for people in (1, 6))
    event = await shop.platform.open_event(
        **EVENING | {"categories": [{"key": "team", "admits": 6}]}, programme=small
    )
    yield
    await _send(shop, "PATCH", f"/v1/events/{event}", {"programme": large})


async def unbookable_rooms(shop):
    room = programme_item("lab", "19:00", "std", capacity=12, exclusive=True, min_people=8)
    event = await shop.platform.open_event(**EVENING, programme=[room], seats_per_registration=6)
    yield
    await _send(shop, "PATCH", f"/v1/events/{event}", {"seats_per_registration": 8})


async def no_entrance(shop):
    dinner = {"key": "dinner", "title": "Dinner", "categories": ["vip"]}
    event = await shop.platform.open_event(
        categories=[{"key": "std"}, {"key": "vip"}], check_in_lists=[dinner]
    )
    yield
    lists = [dinner, {"key": "entrance", "title": "Entrance"}]
    await _send(shop, "PATCH", f"/v1/events/{event}", {"check_in_lists": lists})


async def unsellable_seats(shop):
    front = {"key": "std", "pools": ["main"]}
    rear = {"key": "rear", "pools": ["rear"]}
    event = await shop.platform.open_event(hall="[main]\nA: 1-2\n[rear]\nB: 1-2", categories=[front])
    yield
    await _send(shop, "PATCH", f"/v1/events/{event}", {"categories": [front, rear]})


async def transfers_due(shop):
    payments = EventPaymentsClient(shop.platform, await shop.platform.open_event(**TRANSFER_PAYMENT))
    held = await shop.platform.ledger.registration((await payments.create_held_order("Ada Berg"))["id"])
    await advance_to_task_review((held.hold_deadline_ms - shop.clock.now_ms()) / 60_000 - 23 * 60)
    yield
    await payments.import_statement("Rent;1,00")


async def no_reference(shop):
    payments = EventPaymentsClient(shop.platform, await shop.platform.open_event(**TRANSFER_PAYMENT))
    await payments.create_held_order("Ada Berg")
    await payments.import_statement("Ticket Ada Berg;25,00")
    yield
    await payments.answer((await payments.questions())[0], "dismiss")


async def unclear_payments(shop):
    payments = EventPaymentsClient(shop.platform, await shop.platform.open_event(**TRANSFER_PAYMENT))
    await payments.import_statement(
        f"{(await payments.create_held_order('Ada Berg'))['payment']['reference']};90,00"
    )
    yield
    await payments.answer((await payments.questions())[0], "dismiss")


async def unaccounted(shop):
    ada = await shop.buy("Ada")
    shop.double.refund_in_dashboard(ada.page, 2500)
    yield
    await shop.post(f"/v1/registrations/{ada.id}/cancel")


async def no_account(shop):
    await _send(shop, "DELETE", "/v1/payment-account")
    yield
    await _send(shop, "PUT", "/v1/payment-account", shop.double.account)


async def refused_webhooks(shop):
    now_ms = shop.clock.now_ms()
    refusal = Document(
        "acme", "refused_webhook", "1", b"", now_ms, due_ms=now_ms, expires_ms=now_ms + 3_600_000
    )
    await shop.platform.documents.add([refusal])
    yield
    await advance_to_task_review(60)


async def not_opened(shop):
    """Make a checkout fail to open, because the provider no longer accepts the API key."""
    secret, shop.double.secret = shop.double.secret, "rk_live_replaced"
    ada = await shop.order("Ada")
    await shop.platform.public.post(f"/r/{ada.link}/pay", data={"key": new_idempotency_key()})
    yield
    shop.double.secret = secret
    await shop.buy("Bo")


async def refused_price(shop):
    def priced(minor):
        return {"categories": [{"key": "std", "price": {"amount_minor": minor, "currency": "EUR"}}]}

    event = await shop.platform.open_event(payment={"online": {}}, **priced(10))
    yield
    await _send(shop, "PATCH", f"/v1/events/{event}", priced(1000))


async def transfers_ended(shop):
    transfer = TRANSFER_PAYMENT["payment"]["transfer"] | {"ends_days": 5}
    event = await shop.platform.open_event(payment={"transfer": transfer}, **starting_in(shop, days=1))
    yield
    await _send(shop, "PATCH", f"/v1/events/{event}", {"payment": {"at_door": True}})


async def codes_expired(shop):
    code = {"code": "MEMBERS", "closes_at": "2020-01-01T00:00:00Z"}
    event = await shop.platform.open_event(access_codes=[code])
    yield
    await _send(shop, "PATCH", f"/v1/events/{event}", {"access_codes": [code, {"code": "FRIENDS"}]})


async def no_vat(shop):
    await _send(shop, "PUT", "/v1/invoice-details", SELLER | {"exempt": ""})
    yield
    await _send(shop, "PUT", "/v1/invoice-details", SELLER | {"exempt": "Small business"})


async def practice(shop):
    """Switch payments to test mode."""
    await _send(shop, "PUT", "/v1/payment-account", {"provider": "practice"})
    yield
    await _send(shop, "PUT", "/v1/payment-account", shop.double.account)


async def test_account(shop):
    """The organizer saves a test key."""
    await shop.connect("rk_test_1")
    yield
    await _send(shop, "DELETE", "/v1/payment-account")


async def mixed_money(shop):
    await shop.connect("rk_test_1")
    ada = await shop.buy("Ada")
    await shop.post(f"/v1/registrations/{ada.id}/payments", amount_minor=2500, source="transfer")
    yield
    await shop.refund(ada, 2500)


async def withheld_invoices(shop):
    await _send(shop, "PUT", "/v1/invoice-details", SELLER)
    response = await shop.platform.register(shop.event, order_body("Ada", invoice={}))
    ada = await shop.platform.ledger.registration(response.json()["registration"]["id"])
    await take_precautions(shop.platform)
    base = shop.platform.service.foundation
    payment = RecordPayment(ada.id, ada.person, 2500, recovered=True)
    assert await base.system_commands.submit_one(await base.event_cache.find(shop.event), payment)
    yield
    await shop.post(f"/v1/registrations/{ada.id}/invoices")


async def restored(shop):
    await simulate_restore_and_pause(shop.platform)
    yield
    await _send(shop, "POST", "/v1/restore/resolve", {"acknowledge": True})


async def resold_seats(shop):
    await shop.platform.open_event(**THEATRE)
    await simulate_restore_and_pause(shop.platform)
    yield
    await _send(shop, "POST", "/v1/restore/resolve", {"acknowledge": True})


async def paused_sales(shop):
    await simulate_restore_and_pause(shop.platform, all_sales=True)
    yield
    await _send(shop, "POST", "/v1/restore/resolve", {"resume_sales": [shop.event]})


async def paused_draw(shop):
    draw = await open_draw(shop.platform)
    base = shop.platform.service.foundation
    await take_precautions(shop.platform)
    event = (await base.ports.queries.event(draw.event)).event
    await base.stores.restores.pause(event, Pause.DRAW, await base.stores.restores.last())
    yield
    await _send(shop, "POST", "/v1/restore/resolve", {"run_draws": [draw.event]})


async def statements_due(shop):
    payments = EventPaymentsClient(shop.platform, await shop.platform.open_event(**TRANSFER_PAYMENT))
    await shop.settle()
    await take_precautions(shop.platform)
    yield
    await payments.import_statement("Rent;1,00")


async def invoices_lost(shop):
    await _send(shop, "PUT", "/v1/invoice-details", SELLER)
    await take_precautions(shop.platform)
    yield
    await advance_to_task_review(limits.HOLD_AFTER_RESTORE_DAYS * 24 * 60)


async def unconfirmed_refunds(shop):
    refund_client = RefundFileClient(shop.platform, await shop.platform.open_event(**TRANSFER_PAYMENT))
    await refund_client.refund(await refund_client.create_paid_order("Ada", IBAN))
    await shop.settle()
    await take_precautions(shop.platform)
    yield
    await _send(shop, "POST", f"{refund_client.path}/transfer-refunds/confirm", {"sent": True})
