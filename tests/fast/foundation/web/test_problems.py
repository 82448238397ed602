"""Tests that every API problem (error response) can be triggered, and has the required fields.

For each problem code, the function of the same name provokes the problem on an in-memory platform and returns
the response. `TRIGGERS`, near the end, collects these functions for one parametrized test.

A refusal is a problem that the business rules decide. Problem codes use the API's terms: a "seat" is a
ticket, a "category" a ticket type, a "spot" a reserved seat, a "card" a pass, and "practice" test mode. The
default event has three seats and allows ten tickets per order.
"""

from __future__ import annotations

import asyncio
from datetime import UTC, datetime, timedelta
from typing import Any

import httpx
import msgspec
import pytest

from tests.support.clock import wall_clock
from tests.support.draws import open_draw
from tests.support.followers import mailed_proof, turn_on
from tests.support.invoices.business import SELLER, TAXED_EVENT, request_invoice
from tests.support.payments.refund_files import IBAN, RefundFileClient
from tests.support.payments.transfers import TRANSFER_PAYMENT, begin_bank_refund
from tests.support.platform import (
    EVENT,
    Platform,
    fast_settings,
    new_idempotency_key,
    order_body,
    running_platform,
)
from tests.support.seats import THEATRE, party, seat_change_body
from tests.support.series.bookings import book, booking_body, open_dates
from tests.support.site.camp import CAMP, PDF
from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.limits import NEWEST_RULES
from veltrix.domain.outcomes import Decision, Outcome, Refusal
from veltrix.features.invitations.store import Invitation
from veltrix.features.messaging.message_schemas import Message, MessageIn, MessageStatus
from veltrix.features.payments.online.records import PaymentRecord, Stage
from veltrix.foundation.commands.gateway import DecidedCommand
from veltrix.foundation.records.restores import Restore
from veltrix.foundation.records.store import RecordStore
from veltrix.foundation.web import requests
from veltrix.foundation.web.problem_codes import STATUS, problem_text
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.requests import HttpRequest
from veltrix.lab.simulator.payment_provider import SimulatedProvider
from veltrix.ports.errors import OutcomeUnknown, Unavailable
from veltrix.ports.notification.settings import NoticeTemplate
from veltrix.services.registration.openapi import problem_codes

pytestmark = pytest.mark.extended

PAST_SALES_WINDOW = {"opens_at": "2020-01-01T00:00:00Z", "closes_at": "2020-02-01T00:00:00Z"}
FUTURE_SALES_WINDOW = {"opens_at": "2031-01-01T00:00:00Z"}
HELD_UNTIL_ORGANIZER_CONFIRMS = {"holds": {"ttl_s": 600, "registrant_may_confirm": False}}

REFUSALS = {refusal.value for refusal in Refusal}
# Problems that no API request can cause, or that are tested in the file named.
WITHOUT_TRIGGER = {
    "malformed",
    "unknown_version",
    "oversized",
    "quarantined",
    "invalid_change",
    "not_ended_yet",
    "hold_not_due",
    "date_taken",  # test_rebooking.py
    "dates_updating",  # test_club_changes.py
    "only_together",  # test_booking_actions.py
    "card_used_up",  # test_passes.py
    "card_too_early",
    "invitation_used",  # tests/fast/features/invitations/test_answers.py
    "unknown_invitation",
    "membership_required",  # tests/fast/features/memberships/test_buying.py
    "seats_per_member",
    "unknown_choice",  # test_suppressions.py
    "form_expired",  # tests/fast/pages/console/people/test_people.py
    "single_events_only",  # tests/fast/pages/console/access/test_single_events.py
    "openid_refused",  # tests/fast/pages/console/access/test_openid.py
    "openid_unknown",
    "passkey_refused",  # tests/fast/pages/console/access/test_passkeys.py
    "tickets_link_over",  # test_mail_limit.py
    "too_many_mails",  # test_mail_limit.py
    "too_many_passkeys",
    "unknown_member",  # tests/fast/pages/console/access/test_team.py, as the next three
    "already_member",
    "last_owner",
    "too_many_members",
}


async def register_for_link(platform: Platform, event: str, name: str = "Ada", ticket_count: int = 1) -> str:
    """Register a person, and return the secret token of the order's link."""
    link: str = (await platform.register(event, order_body(name, ticket_count))).json()["link"]
    return link


async def register_for_ticket_code(platform: Platform, event: str, name: str = "Ada") -> str:
    """Register a person, and return the code of the first ticket."""
    ticket: str = (await platform.register(event, order_body(name))).json()["registration"]["seats"][0][
        "ticket"
    ]
    return ticket


def post(client, path, **body):
    return client.post(path, json=body)


async def scan(platform: Platform, event: str, ticket: str, scan_id: str, **fields):
    return await post(
        platform.organizer, f"/v1/events/{event}/check-ins", ticket=ticket, scan_id=scan_id, **fields
    )


async def register_and_transfer(
    platform: Platform, event: str, ticket_index: int | None = None
) -> tuple[str, str]:
    """Register and transfer, and return the old link and the first ticket's old code."""
    created = (await platform.register(event, order_body("Ada", 2))).json()
    tickets = created["registration"]["seats"]
    body = {"contact": {"name": "Eve", "email": "eve@example.org"}}
    if ticket_index is not None:
        body["seat"] = tickets[ticket_index]["number"]
    response = await platform.public.post(f"/v1/registrations/{created['link']}/transfer", json=body)
    assert response.status_code == 200, response.text
    return created["link"], tickets[0]["ticket"]


async def unknown_event(platform):
    return await platform.register("evt_" + "0" * 32)


async def slug_taken(platform):
    await post(platform.organizer, "/v1/events", **EVENT)
    return await post(platform.organizer, "/v1/events", **EVENT)


async def version_conflict(platform):
    event = await platform.open_event()
    await platform.stop_processing()
    responses = [
        await platform.organizer.patch(
            f"/v1/events/{event}", json={"venue": venue}, headers={"prefer": "respond-async"}
        )
        for venue in ("one", "other")
    ]
    await platform.start_processing()
    return await platform.public.get(responses[1].headers["location"])


async def event_cancelled(platform):
    event = await platform.open_event()
    await post(platform.organizer, f"/v1/events/{event}/cancel")
    return await platform.register(event)


async def event_postponed(platform):
    event = await platform.open_event()
    await platform.organizer.post(f"/v1/events/{event}/postpone", json={})
    return await post(platform.organizer, f"/v1/events/{event}/open")


async def event_ended(platform):
    wall_clock.freeze()
    end = datetime.now(UTC) + timedelta(seconds=1)
    times = {"starts_at": "2026-01-01T10:00", "ends_at": f"{end:%Y-%m-%dT%H:%M:%S}"}
    event = await platform.open_event(time_zone="UTC", **times)
    wall_clock.resume()
    response = await platform.register(event)
    while response.json().get("refusal") != "event_ended":  # the ticker ends it in its next round
        response = await platform.register(event, order_body("Ada", 3))
    return response


async def not_open(platform):
    event = await platform.open_event()
    await post(platform.organizer, f"/v1/events/{event}/close")
    return await platform.register(event)


async def not_deletable(platform):
    return await platform.organizer.delete(f"/v1/events/{await platform.open_event()}")


async def window_not_open_yet(platform):
    return await platform.register(await platform.open_event(windows=[FUTURE_SALES_WINDOW]))


async def window_over(platform):
    return await platform.register(await platform.open_event(windows=[PAST_SALES_WINDOW]))


async def access_code_required(platform):
    return await platform.register(await platform.open_event(access_codes=[{"code": "summer"}]))


async def access_code_invalid(platform):
    event = await platform.open_event(access_codes=[{"code": "summer"}])
    return await platform.register(event, order_body(access_code="winter"))


async def access_code_used_up(platform):
    event = await platform.open_event(access_codes=[{"code": "summer", "uses": 1}])
    await platform.register(event, order_body("Ada", access_code="Summer"))
    return await platform.register(event, order_body("Eve", access_code="summer"))


async def too_many_invitations(platform):
    event = await platform.open_event()
    stored = (await platform.ledger.event(event)).event
    invitations = [Invitation("bob@example.org", "", "en", "bob")]
    await platform.service.foundation.stores.invitations.add(
        stored, limits.INVITATIONS_PER_EVENT_MAX + 1, invitations, ""
    )
    return await platform.organizer.post(
        f"/v1/events/{event}/invitations", json={"addresses": "ada@example.org"}
    )


async def not_invited(platform):
    return await platform.register(await platform.open_event(invited_only=True), order_body())


async def form_version_outdated(platform):
    return await platform.register(await platform.open_event(), order_body(form_version=2))


async def unknown_category(platform):
    return await platform.register(await platform.open_event(), order_body(ticket_type="gold"))


async def category_not_on_sale(platform):
    event = await platform.open_event(categories=[{"key": "std", **FUTURE_SALES_WINDOW}])
    return await platform.register(event)


async def party_too_large(platform):
    return await platform.register(await platform.open_event(), order_body(tickets=11))


WORKSHOP_ADDON = {"key": "rust", "addon_to": [], "pools": ["main"]}


async def slot_not_offered(platform):
    ticket = {"category": "std", "slot": "entry/1"}
    return await platform.register(await platform.open_event(), order_body() | {"seats": [ticket]})


async def spot_not_offered(platform, seat="Z/1"):
    created = await platform.register(await platform.open_event(**THEATRE), party("Ada", "A/1", "A/2"))
    return await platform.public.post(
        f"/v1/registrations/{created.json()['link']}/spots", json=seat_change_body(seat)
    )


async def spot_taken(platform):
    return await spot_not_offered(platform, "A/2")


async def addon_not_allowed(platform):
    event = await platform.open_event(categories=[*EVENT["categories"], WORKSHOP_ADDON])
    return await platform.register(event, order_body(ticket_type="rust"))


async def price_refused(platform):
    event = await platform.open_event()
    ticket = {"category": "std", "price_minor": 5}
    return await platform.register(event, order_body() | {"seats": [ticket]})


async def payment_refused(platform):
    event = await platform.open_event(payment={"at_door": True})
    return await platform.register(event, order_body(payment="transfer"))


async def refund_in_progress(platform):
    refund_client = RefundFileClient(platform, await platform.open_event(**TRANSFER_PAYMENT))
    ada = await refund_client.create_paid_order("Ada", amount=3000)
    await begin_bank_refund(platform, ada["id"], amount_minor=500)
    return await platform.organizer.post(
        f"/v1/registrations/{ada['id']}/payments", json={"amount_minor": -500}
    )


async def organizer_must_change(platform):
    """`returning=False` forbids buyers to cancel their own tickets."""
    event = await platform.open_event(returning=False)
    return await post(platform.public, f"/v1/registrations/{await register_for_link(platform, event)}/cancel")


async def too_many_codes(platform):
    event = await platform.open_event(access_codes=[{"code": "summer"}])
    for number in range(limits.CODE_GUESSES_MAX):
        await post(platform.public, f"/v1/events/{event}/codes", code=f"guess {number}")
    return await post(platform.public, f"/v1/events/{event}/codes", code="summer")


async def unknown_batch(platform):
    return await platform.organizer.get(f"/v1/events/{await platform.open_event()}/code-batches/press")


async def offer_over(platform):
    link = await register_for_link(platform, await platform.open_event())
    ticket_number = (await platform.public.get(f"/v1/registrations/{link}")).json()["registration"]["seats"][
        0
    ]["number"]
    created = (await post(platform.public, f"/v1/registrations/{link}/offers", seat=ticket_number)).json()
    await post(platform.public, f"/v1/registrations/{link}/cancel")
    return await platform.public.get(f"/v1/offers/{created['offer']}")


async def address_link_over(platform):
    return await platform.public.post(f"/v1/addresses/{'x' * 60}/confirm")


async def sign_up_link_over(platform):
    return await platform.public.post(f"/v1/sign-ups/{'x' * 60}/confirm")


async def too_many_sign_ups(platform):
    await turn_on(platform)
    await platform.public.post("/v1/organizers/acme/followers", json={"email": "ada@example.org"})
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("veltrix.domain.limits.SIGN_UPS_MAX", 0)
        return await platform.public.post(f"/v1/sign-ups/{await mailed_proof(platform)}/confirm")


async def upgrade_in_progress(platform):
    """The partition of a new installation has not adopted any rules yet."""
    async with running_platform(deciding=False) as new:
        new.organizer.headers["accept-language"] = platform.organizer.headers["accept-language"]
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr("veltrix.foundation.commands.gateway.RULES_ADOPTION_WAIT_S", 0)
            return await post(new.organizer, "/v1/events", **EVENT)


async def already_registered(platform):
    event = await platform.open_event(one_per_email=True)
    await platform.register(event)
    return await platform.register(event)


async def seats_per_person(platform):
    event = await platform.open_event(seats_per_person=1)
    return await platform.register(event, order_body(tickets=2))


async def unknown_registration(platform):
    forged = Signer(b"not the master key, but as long as it").link("reg_" + "0" * 32, 1)
    return await platform.public.get(f"/v1/registrations/{forged}")


async def link_replaced(platform):
    link, _ = await register_and_transfer(platform, await platform.open_event())
    return await platform.public.get(f"/v1/registrations/{link}")


async def not_active(platform):
    event = await platform.open_event()
    link = await register_for_link(platform, event)
    await post(platform.public, f"/v1/registrations/{link}/cancel")
    return await post(platform.public, f"/v1/registrations/{link}/cancel", seat=1)


async def not_applied(platform):
    registered = (await platform.register(await platform.open_event())).json()
    return await platform.organizer.post(f"/v1/registrations/{registered['registration']['id']}/approve")


async def draw_not_due(platform):
    return await platform.organizer.post(
        f"/v1/events/{(await open_draw(platform)).event}/draw/give-up-beacon"
    )


async def draw_has_priority(platform):
    draw = await open_draw(platform)
    await draw.enter()
    await draw.close()
    guest = order_body("Grace") | {"ahead_of_waitlist": True}
    return await platform.organizer.post(f"/v1/events/{draw.event}/registrations", json=guest)


async def entry_locked(platform):
    draw = await open_draw(platform)
    entry = (await draw.enter())["registration"]["id"]
    await draw.close()
    return await platform.organizer.post(f"/v1/registrations/{entry}/seats", json={"category": "std"})


async def already_entered(platform):
    draw = await open_draw(platform)
    await draw.enter("Ada")
    return await draw.verify(await draw.request("Ada+again"))


async def not_held(platform):
    link = await register_for_link(platform, await platform.open_event())
    return await post(platform.public, f"/v1/registrations/{link}/release")


async def organizer_must_confirm(platform):
    link = await register_for_link(platform, await platform.open_event(**HELD_UNTIL_ORGANIZER_CONFIRMS))
    return await post(platform.public, f"/v1/registrations/{link}/confirm")


async def unknown_seat(platform):
    link = await register_for_link(platform, await platform.open_event())
    return await post(platform.public, f"/v1/registrations/{link}/cancel", seat=99)


async def seat_checked_in(platform):
    event = await platform.open_event()
    created = (await platform.register(event)).json()
    await scan(platform, event, created["registration"]["seats"][0]["ticket"], "1")
    return await post(platform.public, f"/v1/registrations/{created['link']}/cancel")


async def ticket_replaced(platform):
    event = await platform.open_event()
    _, ticket = await register_and_transfer(platform, event, ticket_index=0)
    return await scan(platform, event, ticket, "1")


async def practice_ticket(platform):
    await platform.organizer.put("/v1/payment-account", json={"provider": "practice"})
    event = await platform.open_event(payment={"online": {}})
    created = (await platform.register(event)).json()
    paying = await post(platform.public, f"/v1/registrations/{created['link']}/online-payments")
    await platform.public.post(f"/practice-payments/{paying.json()['id']}", data={"do": "pay"})
    await platform.public.get(f"/r/{created['link']}/paid")
    return await scan(platform, event, platform.signer.ticket_code(event, ticket_number=1, holder=1), "1")


async def not_confirmed(platform):
    event = await platform.open_event(**HELD_UNTIL_ORGANIZER_CONFIRMS)
    await platform.register(event)
    ticket = platform.signer.ticket_code(event, ticket_number=1, holder=1)
    return await scan(platform, event, ticket, "1")


async def not_on_list(platform):
    event = await platform.open_event(check_in_lists=[{"key": "lounge", "categories": ["vip"]}])
    return await scan(platform, event, await register_for_ticket_code(platform, event), "1", list="lounge")


async def list_not_open(platform):
    event = await platform.open_event(check_in_lists=[{"key": "late", "opens_at": "2031-05-01T20:00:00Z"}])
    return await scan(platform, event, await register_for_ticket_code(platform, event), "1", list="late")


async def already_checked_in(platform):
    event = await platform.open_event()
    ticket = await register_for_ticket_code(platform, event)
    await scan(platform, event, ticket, "1")
    return await scan(platform, event, ticket, "2")


async def not_checked_in(platform):
    event = await platform.open_event()
    return await scan(platform, event, await register_for_ticket_code(platform, event), "1", undo=True)


async def full(platform):
    return await platform.register(await platform.open_event(waitlist=None), order_body(tickets=4))


async def waitlist_full(platform):
    event = await platform.open_event(pools=[{"key": "main", "capacity": 1}], waitlist={"size": 1})
    for name in ("Ada", "Eve"):
        await platform.register(event, order_body(name))
    return await platform.register(event)


async def place_third_unpaid_order(platform, name):
    event = await platform.open_event(
        payment={"at_door": True}, seats_per_registration=1, unpaid_limit={"mailbox_seats": 1}
    )
    for earlier_buyer in ("Ada", "Bo"):
        await platform.register(event, order_body(earlier_buyer, payment="at_door"))
    return await platform.register(event, order_body(name, payment="at_door"))


async def mailbox_unpaid(platform):
    return await place_third_unpaid_order(platform, "Ada")


async def network_unpaid(platform):
    return await place_third_unpaid_order(platform, "Eve")


async def malformed_json(platform):
    event = await platform.open_event()
    return await platform.public.post(f"/v1/events/{event}/registrations", content=b"{")


async def invalid_header(platform):
    return await platform.register(await platform.open_event(), idempotency_key='"')


async def invalid_query(platform):
    return await platform.organizer.get("/v1/events?limit=0")


async def bad_cursor(platform):
    return await platform.organizer.get("/v1/events?cursor=x")


async def weak_key(platform):
    return await platform.register(await platform.open_event(), idempotency_key="1")


async def unauthorized(platform):
    client = platform.client("vk_" + "0" * 32 + "_" + "x" * 43, **platform.public.headers)
    return await client.get("/v1/events")


async def forbidden(platform):
    client = platform.client(await platform.new_key("check-in"), **platform.public.headers)
    return await client.get("/v1/events")


async def access_suspended(platform):
    client = platform.client(await platform.new_key("read"), **platform.public.headers)
    for key in await platform.access.keys():
        await platform.service.foundation.stores.suspensions.add(key.organizer, key.id, now_ms=1)
    return await client.get("/v1/events")


async def organizers_only(platform):
    link = await register_for_link(platform, await platform.open_event(**HELD_UNTIL_ORGANIZER_CONFIRMS))
    return await post(platform.public, f"/v1/registrations/{link}/extend", ttl_s=900)


async def not_found(platform):
    return await platform.public.get("/v2")


async def unknown_message(platform):
    return await platform.organizer.get(f"/v1/events/{await platform.open_event()}/messages/msg_{'0' * 32}")


async def create_messages(platform, status, number=1):
    """Store messages with this status. Return their path, the first id, and a body for another message."""
    event = await platform.open_event()
    body = {"texts": {"en": {"subject": "Hello", "text": "Hello"}}}
    records = RecordStore(platform.documents, platform.signer, platform.entropy, "message", Message)
    message = Message(msgspec.convert(body, MessageIn), changed_ms=1, status=status)
    ids = [f"msg_{index:032d}" for index in range(number)]
    await records.add(
        *(records.new("acme", message_id, message, created_ms=1, event=event) for message_id in ids)
    )
    return f"/v1/events/{event}/messages", ids[0], body


async def message_sent(platform):
    path, message, body = await create_messages(platform, MessageStatus.SENT)
    return await platform.organizer.put(f"{path}/{message}", json=body)


async def too_many_messages(platform):
    path, _, body = await create_messages(platform, MessageStatus.DRAFT, limits.MESSAGES_PER_EVENT_MAX)
    return await platform.organizer.post(path, json=body)


async def unknown_file(platform):
    job = await post(platform.organizer, f"/v1/events/{await platform.open_event()}/actions", action="cancel")
    return await platform.organizer.get(f"/v1/jobs/{job.json()['id']}/file")


async def no_uploads(platform):
    return await platform.public.post(f"/v1/events/{await platform.open_event()}/answer-files", content=PDF)


async def uploads_full(platform):
    """`LOW_LIMITS` leaves no storage for uploads."""
    return await platform.public.post(
        f"/v1/events/{await platform.open_event(**CAMP)}/answer-files", content=PDF
    )


async def unknown_payment(platform):
    path = f"/v1/payment-questions/pay_{'0' * 32}/dismiss"
    return await platform.organizer.post(path)


async def unknown_order(platform):
    return await platform.organizer.get(f"/v1/orders/ord_{'0' * 32}")


async def unknown_series(platform):
    return await platform.organizer.get(f"/v1/series/srs_{'0' * 32}")


async def no_card(platform):
    link = await register_for_link(platform, await platform.open_event())
    return await platform.public.get(f"/v1/registrations/{link}/visits")


async def unknown_job(platform):
    return await platform.organizer.get("/v1/jobs/job_" + "0" * 32)


async def unknown_suppression(platform):
    return await platform.organizer.delete("/v1/suppressions/ada@example.org")


async def unknown_decision(platform):
    return await platform.public.get("/v1/decisions/d1x")


async def method_not_allowed(platform):
    return await platform.public.delete("/v1/events")


async def send_stalled_body(platform: Platform, path: str) -> httpx.Response:
    """Start a request body without finishing it, and return the response."""
    sent: list[Any] = []
    messages = [{"type": "http.request", "body": b"{", "more_body": True}]

    async def receive() -> Any:
        if messages:
            return messages.pop()
        return await asyncio.Event().wait()

    async def send(message: Any) -> None:
        sent.append(message)

    headers = [(b"accept-language", b"de")]
    scope = {"type": "http", "method": "POST", "path": path, "query_string": b"", "headers": headers}
    await platform.service.app(scope, receive, send)
    request = platform.public.build_request("POST", path)
    return httpx.Response(
        sent[0]["status"], headers=sent[0]["headers"], content=sent[1]["body"], request=request
    )


async def request_timeout(platform):
    event = await platform.open_event()
    timeout: float = requests.BODY_TIMEOUT_S
    requests.BODY_TIMEOUT_S = 0.01  # type: ignore[misc]  # shorten the timeout
    try:
        return await send_stalled_body(platform, f"/v1/events/{event}/registrations")
    finally:
        requests.BODY_TIMEOUT_S = timeout  # type: ignore[misc]  # restore the timeout


async def wrong_mail_code(platform):
    link = (await platform.register(await platform.open_event())).json()["link"]
    return await platform.public.post(f"/v1/registrations/{link}/confirm", json={"mail_code": "guessed"})


async def person_erased(platform):
    event = await platform.open_event()
    created = (await platform.register(event)).json()
    await platform.vault.destroy(
        [(await platform.ledger.registration(created["registration"]["id"])).payload.key_id]
    )
    return await platform.public.patch(
        f"/v1/registrations/{created['link']}", json={"contact": {"name": "Eve"}}
    )


async def precondition_failed(platform):
    event = await platform.open_event()
    return await platform.organizer.patch(f"/v1/events/{event}", json={}, headers={"if-match": '"7"'})


async def body_too_large(platform):
    event = await platform.open_event()
    return await platform.public.post(f"/v1/events/{event}/registrations", content=b" " * 65_537)


async def unsupported_media_type(platform):
    event = await platform.open_event()
    headers = {"content-type": "text/plain"}
    return await platform.public.post(f"/v1/events/{event}/registrations", content=b"{}", headers=headers)


async def invalid_body(platform):
    return await platform.register(await platform.open_event(), {"seats": []})


async def invalid_ticket(platform):
    return await scan(platform, await platform.open_event(), "T1" + "A" * 23, "1")


async def scan_reused(platform):
    event = await platform.open_event()
    await scan(platform, event, await register_for_ticket_code(platform, event), "1")
    return await scan(platform, event, await register_for_ticket_code(platform, event, "Eve"), "1")


async def key_reused(platform):
    event = await platform.open_event()
    key = new_idempotency_key()
    await platform.register(event, order_body("Ada"), idempotency_key=key)
    return await platform.register(event, order_body("Eve"), idempotency_key=key)


async def too_many_requests(platform):
    platform.service._middleware.rates.set_limits(rate_per_s=0.001, burst=1.0)
    await platform.public.get("/")
    return await platform.public.get("/v1/events")


async def internal(platform):
    platform.service.foundation.ports.queries.events = None
    return await platform.organizer.get("/v1/events")


async def event_busy(platform):
    """Five unprocessed commands fill one event's share of the backlog that `LOW_LIMITS` allows."""
    event = await platform.open_event()
    await platform.stop_processing()
    for _ in range(5):
        await platform.register(event, prefer="respond-async")
    return await platform.register(event)


async def imports_busy(platform):
    event = await platform.open_event()
    platform.service.reconfigure(fast_settings(concurrent_imports_max=0))
    headers = {"content-type": "application/x-ndjson"}
    return await platform.organizer.post(f"/v1/events/{event}/imports", content=b"", headers=headers)


async def outcome_unknown(platform):
    event = await platform.open_event()
    platform.log.fault = OutcomeUnknown("lost")
    return await platform.register(event, prefer="wait=0")


async def overloaded(platform):
    """With `LOW_LIMITS`, eight unprocessed commands block registrations for all events."""
    events = [await platform.open_event() for _ in range(3)]
    await platform.stop_processing()
    for number in range(8):
        await platform.register(events[number % 2], prefer="respond-async")
    return await platform.register(events[2])


async def stopping(platform):
    await platform.service.stop()
    return await platform.public.get("/v1/events")


async def too_many_streams(platform):
    event = await platform.open_event()
    platform.service.foundation.stream_hub._max_streams = 0
    return await platform.public.get(f"/v1/events/{event}/seats/stream")


async def unavailable(platform):
    event = await platform.open_event()
    platform.log.fault = Unavailable("gone")
    return await platform.register(event)


async def unknown_door(platform):
    event = await platform.open_event()
    return await platform.organizer.delete(f"/v1/events/{event}/doors/dev_{'0' * 32}")


async def too_many_doors(platform):
    event = await platform.open_event()
    for _ in range(limits.DOOR_LINKS_MAX):
        await platform.organizer.post(f"/v1/events/{event}/doors")
    return await platform.organizer.post(f"/v1/events/{event}/doors")


async def unknown_endpoint(platform):
    return await platform.organizer.get("/v1/endpoints/ep_1")


async def unknown_notice(platform):
    return await platform.organizer.get("/v1/notices/ntc_1")


async def unknown_template(platform):
    return await platform.organizer.get("/v1/templates/reminder/en")


async def unknown_api_key(platform):
    return await platform.organizer.delete("/v1/keys/key_1")


async def too_many_api_keys(platform):
    for _ in range(limits.API_KEYS_PER_ORGANIZER_MAX - 1):
        await platform.new_key("read")
    return await post(platform.organizer, "/v1/keys", scopes=["read"])


async def create_endpoint(platform, number=0):
    """Create a webhook endpoint, and return the response and the endpoint's path."""
    created = await platform.organizer.post(
        "/v1/endpoints", json={"url": f"https://crm.example.org/{number}"}
    )
    return created, f"/v1/endpoints/{created.json()['endpoint']['id']}" if created.status_code == 201 else ""


async def unknown_secret(platform):
    _, path = await create_endpoint(platform)
    return await platform.organizer.delete(f"{path}/secrets/sgn_1")


async def last_secret(platform):
    created, path = await create_endpoint(platform)
    secret_id = created.json()["endpoint"]["secrets"][0]["id"]
    return await platform.organizer.delete(f"{path}/secrets/{secret_id}")


async def no_payment_account(platform):
    return await platform.organizer.get("/v1/payment-account")


async def no_mail_account(platform):
    return await platform.organizer.get("/v1/mail-account")


async def no_payouts(platform):
    await platform.organizer.put("/v1/payment-account", json={"provider": "practice"})
    return await platform.organizer.get("/v1/payouts/unknown")


async def dates_refused(platform):
    event = await platform.open_event()
    await platform.organizer.post(f"/v1/events/{event}/close")
    body = {"contact": order_body()["contact"], "dates": [{"event": event, "seats": [{"category": "std"}]}]}
    return await platform.public.post("/v1/bookings", json=body)


async def no_bank_account(platform):
    event = await platform.open_event()
    return await platform.organizer.post(f"/v1/events/{event}/refund-files")


async def no_refund_by_file(platform):
    event = await platform.open_event(**TRANSFER_PAYMENT)
    return await platform.organizer.post(f"/v1/events/{event}/refund-files")


async def create_refund_file(platform):
    """Create a refund file, and return its path and the refunded registration."""
    refund_client = RefundFileClient(platform, await platform.open_event(**TRANSFER_PAYMENT))
    ada = await refund_client.create_paid_order("Ada", IBAN)
    await refund_client.refund(ada)
    return f"{refund_client.path}/refund-files/{(await refund_client.create_file())['id']}", ada


async def refund_file_closed(platform):
    path, _ = await create_refund_file(platform)
    await platform.organizer.delete(path)
    return await platform.organizer.get(path)


async def refund_in_file(platform):
    _, ada = await create_refund_file(platform)
    account = {"account_holder": "Ada", "iban": IBAN}
    return await platform.organizer.put(f"/v1/registrations/{ada['id']}/refund-account", json=account)


async def payment_being_recorded(platform):
    events = await open_dates(platform, [3, 3], categories=EVENT["categories"], payment={"at_door": True})
    assert (await book(platform, booking_body(events, payment="at_door"))).is_success
    (booked,) = (await platform.organizer.get(f"/v1/events/{events[0]}/registrations")).json()["items"]
    path = f"/v1/registrations/{booked['id']}/dates/payments"
    appended = await platform.log_length()
    await platform.stop_processing()
    first = asyncio.create_task(platform.organizer.post(path, json={"amount_minor": 5000}))
    await platform.until_appended(appended + 1)
    second = await platform.organizer.post(path, json={"amount_minor": 5000})
    await platform.start_processing()
    await first
    return second


async def refund_file_outdated(platform):
    path, ada = await create_refund_file(platform)
    await platform.organizer.post(f"/v1/events/{ada['event']}/erasures", json={"email": "ada@example.org"})
    return await platform.organizer.get(path)


async def refunds_unconfirmed(platform):
    path, _ = await create_refund_file(platform)
    await platform.service.foundation.stores.restores.save(
        Restore(backup_ms=0, restored_ms=platform.clock.now_ms() + 1)
    )
    return await platform.organizer.get(path)


async def no_invoice_details(platform):
    return await platform.organizer.get("/v1/invoice-details")


async def request_receipt(platform, **event):
    """Register and request a receipt. Return the invoices path and the response."""
    await platform.organizer.put("/v1/invoice-details", json={"name": "River Trust", "receipts": True})
    gala = {"key": "std", "title": "Gala", "price": {"amount_minor": 2500}}
    event = await platform.open_event(categories=[gala], **event)
    registration = (await platform.register(event, order_body("Ada"))).json()["registration"]["id"]
    path = f"/v1/registrations/{registration}/invoices"
    return path, await platform.organizer.post(path, json={})


async def no_electronic_invoice(platform):
    path, _ = await request_receipt(platform)
    return await platform.organizer.get(f"{path}/1/xml")


async def receipt_unpaid(platform):
    return (await request_receipt(platform, payment={"at_door": True}))[1]


async def too_many_invoices(platform):
    """A buyer rewrites their invoice five times; after that only the organizer can."""
    await platform.organizer.put("/v1/invoice-details", json=SELLER)
    created = (await platform.register(await platform.open_event(**TAXED_EVENT))).json()
    for number in range(6):
        await request_invoice(platform, created["link"], {"name": f"Company {number}"})
    await request_invoice(platform, created["registration"]["id"], {"name": "Company by the organizer"})
    path = f"/v1/registrations/{created['link']}/invoices"
    headers = {"idempotency-key": new_idempotency_key()}
    return await platform.public.post(path, json={"buyer": {"name": "Company 7"}}, headers=headers)


async def practice_invoice(platform):
    await platform.organizer.put("/v1/invoice-details", json={"name": "Acme", "receipts": True})
    await platform.organizer.put("/v1/payment-account", json={"provider": "practice"})
    event = await platform.open_event(payment={"online": {}})
    registration = (await platform.register(event)).json()["registration"]["id"]
    return await platform.organizer.post(f"/v1/registrations/{registration}/invoices", json={})


async def real_payment(platform):
    event = await platform.open_event()
    payment = "pay_" + "1" * 32
    record = PaymentRecord("reg_1", "stripe", "en", closes_ms=0, stage=Stage.PAID, account="stripe")
    await platform.service.foundation.stores.payments.put("acme", payment, None, record, 1, event=event)
    return await platform.organizer.post(f"/v1/events/{event}/online-payments/{payment}/mark-as-test")


async def payment_provider_unavailable(platform):
    """The test makes the simulated provider reject its first request as busy."""
    account = {"provider": "stripe", "secret": "rk_live_1"}
    return await platform.organizer.put("/v1/payment-account", json=account)


async def too_many_secrets(platform):
    _, path = await create_endpoint(platform)
    for _ in range(limits.WEBHOOK_SECRETS_MAX - 1):
        await platform.organizer.post(f"{path}/secrets")
    return await platform.organizer.post(f"{path}/secrets")


async def too_many_endpoints(platform):
    for number in range(limits.ENDPOINTS_PER_ORGANIZER_MAX):
        await create_endpoint(platform, number)
    return (await create_endpoint(platform))[0]


async def too_many_templates(platform):
    for number in range(limits.TEMPLATES_PER_ORGANIZER_MAX):
        template = NoticeTemplate(
            "acme",
            kind="reminder",
            locale=f"x-{number}",
            version=1,
            subject="Soon",
            text="Soon",
            html="",
            created_ms=1,
        )
        await platform.notification_settings.save_template(template)
    return await platform.organizer.put("/v1/templates/reminder/en", json={"subject": "Soon", "text": "Soon"})


TRIGGERS = {code: globals()[code] for code in STATUS if code not in WITHOUT_TRIGGER}
LOW_LIMITS = fast_settings(undecided_max=10, answer_files_max_bytes=0)
OTHER_STATUS = {"version_conflict": 409}  # without If-Match


@pytest.mark.parametrize("code", TRIGGERS)
async def test_problem_response_is_well_formed_localized_and_documented(code):
    provider = SimulatedProvider()
    provider.busy = 1
    async with running_platform(LOW_LIMITS, payment_providers={"stripe": provider}) as platform:
        platform.public.headers["accept-language"] = platform.organizer.headers["accept-language"] = "de"
        response = await TRIGGERS[code](platform)
        problem = response.json()
        assert problem["type"] == f"urn:veltrix:problem:{code}"
        assert response.status_code == problem["status"] == OTHER_STATUS.get(code, STATUS[code])
        assert response.headers["content-type"] == "application/problem+json"
        assert response.headers["cache-control"] == "no-store"
        assert response.headers["content-language"] == "de"
        assert len(response.headers["x-trace-id"]) == 32
        assert problem["title"] == problem_text(code, "de").title
        assert (code in REFUSALS) == (
            "refusal" in problem and "decision" in problem
        ) or code in ALSO_REFUSED_BY_WEB_LAYER
        if response.status_code in (429, 503):
            assert int(response.headers["retry-after"]) >= 1
        assert_documented(platform, response.request, code)


def anonymous_request() -> HttpRequest:

    async def receive() -> Any:
        return {"type": "http.disconnect"}

    return HttpRequest({"method": "GET", "headers": []}, receive, {}, "0" * 32)


# The web layer also raises these after reading the ledger. Such a response has no decision.
ALSO_REFUSED_BY_WEB_LAYER = {"unknown_event", "unknown_registration", "link_replaced"}


def assert_documented(platform: Platform, request: httpx.Request, code: str) -> None:
    """Assert that the operation's OpenAPI description lists the problem."""
    if code in ("not_found", "method_not_allowed"):
        return
    endpoint, _ = platform.service.app.paths.find(request.url.path)
    assert code in problem_codes(endpoint.operations[request.method])


@pytest.mark.parametrize("code", sorted(WITHOUT_TRIGGER & REFUSALS))
async def test_refusal_without_a_trigger_still_maps_to_a_problem(code):
    async with running_platform() as platform:
        decision = Decision(
            partition=0,
            offset=1,
            outcome=Outcome.REFUSED,
            log_time_ms=0,
            rules_version=NEWEST_RULES,
            refusal=Refusal(code),
        )
        request = anonymous_request()
        problem = platform.service.foundation.submitter.refusal_problem(
            request, DecidedCommand(decision, result_fact=None, replayed=False)
        )
        assert problem.body("en", "").type.endswith(code)
        assert problem.status == STATUS[code]


async def test_quarantined_command_raises_a_problem():
    async with running_platform() as platform:
        decision = Decision(
            partition=0, offset=1, outcome=Outcome.QUARANTINED, log_time_ms=0, rules_version=NEWEST_RULES
        )
        request = anonymous_request()
        with pytest.raises(Problem, match="quarantined"):
            await platform.service.foundation.submitter.decided_response(
                request, DecidedCommand(decision, result_fact=None, replayed=False)
            )


async def test_body_that_expands_to_an_oversized_command_is_refused():
    async with running_platform() as platform:
        choices = {f"c{number}": "x" for number in range(50)}
        questions = [
            {"key": f"q{number}", "label": "x", "kind": "choice", "choices": choices} for number in range(50)
        ]
        response = await post(platform.organizer, "/v1/events", **EVENT, form={"questions": questions})
        assert response.json()["type"].endswith("body_too_large")


@pytest.mark.parametrize(
    ("body", "byte"), [(b'{"contact": {"name": "Ada",}}', 27), (b'{"contact": {"name": "Ada"', 26)]
)
async def test_malformed_json_reports_the_byte_offset(body: bytes, byte: int):
    async with running_platform() as platform:
        path = f"/v1/events/{await platform.open_event()}/registrations"
        response = await platform.public.post(
            path, content=body, headers={"content-type": "application/json"}
        )
        assert response.status_code == 400
        assert response.json()["errors"][0]["fault"] == f"cannot be read from byte {byte} on"


async def test_second_check_in_reports_the_time_of_the_first():
    async with running_platform() as platform:
        event = await platform.open_event()
        ticket = await register_for_ticket_code(platform, event)
        first = (await scan(platform, event, ticket, "1")).json()
        second = (await scan(platform, event, ticket, "2")).json()
        assert second["explanation"] == f"checked in at {first['checked_in_at']}"


async def test_only_organizers_get_the_technical_explanation_of_a_refusal():
    async with running_platform() as platform:
        event = await platform.open_event()
        path = f"/v1/events/{event}/registrations"
        public_response = await platform.public.post(path, json=order_body(tickets=11))
        organizer_response = await platform.organizer.post(path, json=order_body(tickets=11))
        assert "explanation" not in public_response.json()
        assert "11 seats" in organizer_response.json()["explanation"]
