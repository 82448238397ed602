"""Every API problem (error response) can be triggered, and has the required fields.

For each problem code, the function of the same name provokes the problem and returns the response.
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
from tests.support.house import EVENT, House, a_house, person, quick, strong_key
from tests.support.invoices.business import SELLER, TAXED, invoiced
from tests.support.payments.refund_files import IBAN, Office
from tests.support.payments.transfers import TERMS, begin_bank_refund
from tests.support.series.bookings import book, booking, open_dates
from tests.support.site.camp import CAMP, PDF
from tests.support.spots import THEATRE, moves, party
from veltrix.commands.gateway import DecidedCommand
from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.outcomes import Decision, Outcome, Refusal
from veltrix.lab.simulator.payment_provider import SimulatedProvider
from veltrix.messaging.message_schemas import Message, MessageIn, MessageStatus
from veltrix.payments.online.records import PaymentRecord, Stage
from veltrix.ports.errors import OutcomeUnknown, Unavailable
from veltrix.ports.notification.settings import NoticeTemplate
from veltrix.records.invitations import Invitation
from veltrix.records.restores import Restore
from veltrix.records.store import RecordStore
from veltrix.server.openapi import problem_codes
from veltrix.web import requests
from veltrix.web.problem_codes import STATUS, problem_text
from veltrix.web.problems import Problem
from veltrix.web.requests import HttpRequest

PAST = {"opens_at": "2020-01-01T00:00:00Z", "closes_at": "2020-02-01T00:00:00Z"}
FUTURE = {"opens_at": "2031-01-01T00:00:00Z"}
HELD = {"holds": {"ttl_s": 600, "registrant_may_confirm": False}}

REFUSALS = {refusal.value for refusal in Refusal}
# Problems that no API request can cause, or that are tested in the file named.
NOT_BY_REQUEST = {
    "malformed",
    "unknown_version",
    "oversized",
    "quarantined",
    "invalid_change",
    "not_ended_yet",
    "hold_not_due",
    "date_taken",  # test_rebooking.py
    "only_together",  # test_booking_actions.py
    "card_used_up",  # test_passes.py
    "card_too_early",
    "invitation_used",  # tests/fast/invitations/test_answers.py
    "unknown_invitation",
    "unknown_choice",  # test_suppressions.py
    "form_expired",  # tests/fast/console/people/test_people.py
    "single_events_only",  # tests/fast/console/access/test_single_events.py
    "openid_refused",  # tests/fast/console/access/test_openid.py
    "openid_unknown",
    "passkey_refused",  # tests/fast/console/access/test_passkeys.py
    "tickets_link_over",  # test_mail_limit.py
    "too_many_mails",  # test_mail_limit.py
    "too_many_passkeys",
    "unknown_member",  # tests/fast/console/access/test_team.py, as the next three
    "already_member",
    "last_owner",
    "too_many_members",
}


async def link_of(house: House, event: str, name: str = "Ada", seats: int = 1) -> str:
    """Return a new registration's link."""
    link: str = (await house.register(event, person(name, seats))).json()["link"]
    return link


async def ticket_of(house: House, event: str, name: str = "Ada") -> str:
    """Return a new registration's ticket."""
    ticket: str = (await house.register(event, person(name))).json()["registration"]["seats"][0]["ticket"]
    return ticket


def post(client, path, **body):
    return client.post(path, json=body)


async def scan(house: House, event: str, ticket: str, scan_id: str, **fields):
    return await post(
        house.organizer, f"/v1/events/{event}/check-ins", ticket=ticket, scan_id=scan_id, **fields
    )


async def transferred(house: House, event: str, seat: int | None = None) -> tuple[str, str]:
    """Register and transfer, and return the old link and the first ticket's old code."""
    created = (await house.register(event, person("Ada", 2))).json()
    seats = created["registration"]["seats"]
    body = {"contact": {"name": "Eve", "email": "eve@example.org"}}
    if seat is not None:
        body["seat"] = seats[seat]["number"]
    response = await house.public.post(f"/v1/registrations/{created['link']}/transfer", json=body)
    assert response.status_code == 200, response.text
    return created["link"], seats[0]["ticket"]


async def unknown_event(house):
    return await house.register("evt_" + "0" * 32)


async def slug_taken(house):
    await post(house.organizer, "/v1/events", **EVENT)
    return await post(house.organizer, "/v1/events", **EVENT)


async def version_conflict(house):
    event = await house.open_event()
    await house.pause()
    responses = [
        await house.organizer.patch(
            f"/v1/events/{event}", json={"venue": venue}, headers={"prefer": "respond-async"}
        )
        for venue in ("one", "other")
    ]
    await house.decide()
    return await house.public.get(responses[1].headers["location"])


async def event_cancelled(house):
    event = await house.open_event()
    await post(house.organizer, f"/v1/events/{event}/cancel")
    return await house.register(event)


async def event_ended(house):
    wall_clock.freeze()
    end = datetime.now(UTC) + timedelta(seconds=1)
    times = {"starts_at": "2026-01-01T10:00", "ends_at": f"{end:%Y-%m-%dT%H:%M:%S}"}
    event = await house.open_event(time_zone="UTC", **times)
    wall_clock.resume()
    response = await house.register(event)
    while response.json().get("refusal") != "event_ended":  # the ticker ends it in its next round
        response = await house.register(event, person("Ada", 3))
    return response


async def not_open(house):
    event = await house.open_event()
    await post(house.organizer, f"/v1/events/{event}/close")
    return await house.register(event)


async def not_deletable(house):
    return await house.organizer.delete(f"/v1/events/{await house.open_event()}")


async def window_not_open_yet(house):
    return await house.register(await house.open_event(windows=[FUTURE]))


async def window_over(house):
    return await house.register(await house.open_event(windows=[PAST]))


async def access_code_required(house):
    return await house.register(await house.open_event(access_codes=[{"code": "summer"}]))


async def access_code_invalid(house):
    event = await house.open_event(access_codes=[{"code": "summer"}])
    return await house.register(event, person(access_code="winter"))


async def access_code_used_up(house):
    event = await house.open_event(access_codes=[{"code": "summer", "uses": 1}])
    await house.register(event, person("Ada", access_code="Summer"))
    return await house.register(event, person("Eve", access_code="summer"))


async def too_many_invitations(house):
    event = await house.open_event()
    stored = (await house.ledger.event(event)).event
    last = [Invitation("bob@example.org", "", "en", "bob")]
    await house.service.base.stores.invitations.add(stored, limits.INVITATIONS_PER_EVENT_MAX + 1, last, "")
    return await house.organizer.post(
        f"/v1/events/{event}/invitations", json={"addresses": "ada@example.org"}
    )


async def not_invited(house):
    return await house.register(await house.open_event(invited_only=True), person())


async def form_version_outdated(house):
    return await house.register(await house.open_event(), person(form_version=2))


async def unknown_category(house):
    return await house.register(await house.open_event(), person(category="gold"))


async def category_not_on_sale(house):
    event = await house.open_event(categories=[{"key": "std", **FUTURE}])
    return await house.register(event)


async def party_too_large(house):
    return await house.register(await house.open_event(), person(seats=11))


WORKSHOP = {"key": "rust", "addon_to": [], "pools": ["main"]}


async def slot_not_offered(house):
    seat = {"category": "std", "slot": "entry/1"}
    return await house.register(await house.open_event(), person() | {"seats": [seat]})


async def spot_not_offered(house, spot="Z/1"):
    created = await house.register(await house.open_event(**THEATRE), party("Ada", "A/1", "A/2"))
    return await house.public.post(f"/v1/registrations/{created.json()['link']}/spots", json=moves(spot))


async def spot_taken(house):
    return await spot_not_offered(house, "A/2")


async def addon_not_allowed(house):
    event = await house.open_event(categories=[*EVENT["categories"], WORKSHOP])
    return await house.register(event, person(category="rust"))


async def price_refused(house):
    event = await house.open_event()
    seat = {"category": "std", "price_minor": 5}
    return await house.register(event, person() | {"seats": [seat]})


async def payment_refused(house):
    event = await house.open_event(payment={"at_door": True})
    return await house.register(event, person(payment="transfer"))


async def refund_in_progress(house):
    office = Office(house, await house.open_event(**TERMS))
    ada = await office.paid("Ada", amount=3000)
    await begin_bank_refund(house, ada["id"], 500)
    return await house.organizer.post(f"/v1/registrations/{ada['id']}/payments", json={"amount_minor": -500})


async def organizer_must_change(house):
    event = await house.open_event(returning=False)
    return await post(house.public, f"/v1/registrations/{await link_of(house, event)}/cancel")


async def too_many_codes(house):
    event = await house.open_event(access_codes=[{"code": "summer"}])
    for number in range(limits.CODE_GUESSES_MAX):
        await post(house.public, f"/v1/events/{event}/codes", code=f"guess {number}")
    return await post(house.public, f"/v1/events/{event}/codes", code="summer")


async def unknown_batch(house):
    return await house.organizer.get(f"/v1/events/{await house.open_event()}/code-batches/press")


async def offer_over(house):
    link = await link_of(house, await house.open_event())
    seat = (await house.public.get(f"/v1/registrations/{link}")).json()["registration"]["seats"][0]["number"]
    created = (await post(house.public, f"/v1/registrations/{link}/offers", seat=seat)).json()
    await post(house.public, f"/v1/registrations/{link}/cancel")
    return await house.public.get(f"/v1/offers/{created['offer']}")


async def address_link_over(house):
    return await house.public.post(f"/v1/addresses/{'x' * 60}/confirm")


async def upgrade_in_progress(house):
    async with a_house(rules_version=3) as pinned:
        pinned.organizer.headers["accept-language"] = house.organizer.headers["accept-language"]
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(limits, "RULES_ADOPTION_WAIT_S", 0)
            return await post(pinned.organizer, "/v1/events", **EVENT, payment={"at_door": True})


async def already_registered(house):
    event = await house.open_event(one_per_email=True)
    await house.register(event)
    return await house.register(event)


async def seats_per_person(house):
    event = await house.open_event(seats_per_person=1)
    return await house.register(event, person(seats=2))


async def unknown_registration(house):
    forged = Signer(b"not the master key, but as long as it").link("reg_" + "0" * 32, 1)
    return await house.public.get(f"/v1/registrations/{forged}")


async def link_replaced(house):
    link, _ = await transferred(house, await house.open_event())
    return await house.public.get(f"/v1/registrations/{link}")


async def not_active(house):
    event = await house.open_event()
    link = await link_of(house, event)
    await post(house.public, f"/v1/registrations/{link}/cancel")
    return await post(house.public, f"/v1/registrations/{link}/cancel", seat=1)


async def not_applied(house):
    registered = (await house.register(await house.open_event())).json()
    return await house.organizer.post(f"/v1/registrations/{registered['registration']['id']}/approve")


async def draw_not_due(house):
    return await house.organizer.post(f"/v1/events/{(await open_draw(house)).event}/draw/give-up-beacon")


async def entry_locked(house):
    draw = await open_draw(house)
    entry = (await draw.enter())["registration"]["id"]
    await draw.close()
    return await house.organizer.post(f"/v1/registrations/{entry}/seats", json={"category": "std"})


async def already_entered(house):
    draw = await open_draw(house)
    await draw.enter("Ada")
    return await draw.verify(await draw.request("Ada+again"))


async def not_held(house):
    link = await link_of(house, await house.open_event())
    return await post(house.public, f"/v1/registrations/{link}/release")


async def organizer_must_confirm(house):
    link = await link_of(house, await house.open_event(**HELD))
    return await post(house.public, f"/v1/registrations/{link}/confirm")


async def unknown_seat(house):
    link = await link_of(house, await house.open_event())
    return await post(house.public, f"/v1/registrations/{link}/cancel", seat=99)


async def seat_checked_in(house):
    event = await house.open_event()
    created = (await house.register(event)).json()
    await scan(house, event, created["registration"]["seats"][0]["ticket"], "1")
    return await post(house.public, f"/v1/registrations/{created['link']}/cancel")


async def ticket_replaced(house):
    event = await house.open_event()
    _, ticket = await transferred(house, event, 0)
    return await scan(house, event, ticket, "1")


async def practice_ticket(house):
    await house.organizer.put("/v1/payment-account", json={"provider": "practice"})
    event = await house.open_event(payment={"online": {}})
    created = (await house.register(event)).json()
    paying = await post(house.public, f"/v1/registrations/{created['link']}/online-payments")
    await house.public.post(f"/practice-payments/{paying.json()['id']}", data={"do": "pay"})
    await house.public.get(f"/r/{created['link']}/paid")
    return await scan(house, event, house.signer.ticket(event, 1, 1), "1")


async def not_confirmed(house):
    event = await house.open_event(**HELD)
    await house.register(event)
    ticket = house.signer.ticket(event, 1, 1)
    return await scan(house, event, ticket, "1")


async def not_on_list(house):
    event = await house.open_event(check_in_lists=[{"key": "lounge", "categories": ["vip"]}])
    return await scan(house, event, await ticket_of(house, event), "1", list="lounge")


async def list_not_open(house):
    event = await house.open_event(check_in_lists=[{"key": "late", "opens_at": "2031-05-01T20:00:00Z"}])
    return await scan(house, event, await ticket_of(house, event), "1", list="late")


async def already_checked_in(house):
    event = await house.open_event()
    ticket = await ticket_of(house, event)
    await scan(house, event, ticket, "1")
    return await scan(house, event, ticket, "2")


async def not_checked_in(house):
    event = await house.open_event()
    return await scan(house, event, await ticket_of(house, event), "1", undo=True)


async def full(house):
    return await house.register(await house.open_event(waitlist=None), person(seats=4))


async def waitlist_full(house):
    event = await house.open_event(pools=[{"key": "main", "capacity": 1}], waitlist={"size": 1})
    for name in ("Ada", "Eve"):
        await house.register(event, person(name))
    return await house.register(event)


async def further_unpaid_order(house, name):
    event = await house.open_event(
        payment={"at_door": True}, seats_per_registration=1, unpaid_limit={"mailbox_seats": 1}
    )
    for earlier in ("Ada", "Bo"):
        await house.register(event, person(earlier, payment="at_door"))
    return await house.register(event, person(name, payment="at_door"))


async def mailbox_unpaid(house):
    return await further_unpaid_order(house, "Ada")


async def network_unpaid(house):
    return await further_unpaid_order(house, "Eve")


async def malformed_json(house):
    event = await house.open_event()
    return await house.public.post(f"/v1/events/{event}/registrations", content=b"{")


async def invalid_header(house):
    return await house.register(await house.open_event(), idempotency_key='"')


async def invalid_query(house):
    return await house.organizer.get("/v1/events?limit=0")


async def bad_cursor(house):
    return await house.organizer.get("/v1/events?cursor=x")


async def weak_key(house):
    return await house.register(await house.open_event(), idempotency_key="1")


async def unauthorized(house):
    client = house.client("vk_" + "0" * 32 + "_" + "x" * 43, **house.public.headers)
    return await client.get("/v1/events")


async def forbidden(house):
    client = house.client(await house.new_key("check-in"), **house.public.headers)
    return await client.get("/v1/events")


async def organizers_only(house):
    link = await link_of(house, await house.open_event(**HELD))
    return await post(house.public, f"/v1/registrations/{link}/extend", ttl_s=900)


async def not_found(house):
    return await house.public.get("/v2")


async def unknown_message(house):
    return await house.organizer.get(f"/v1/events/{await house.open_event()}/messages/msg_{'0' * 32}")


async def a_message(house, status, number=1):
    """Store messages with this status. Return their path, the first id, and a body for another message."""
    event = await house.open_event()
    body = {"texts": {"en": {"subject": "Hello", "text": "Hello"}}}
    records = RecordStore(house.documents, house.signer, house.entropy, "message", Message)
    message = Message(msgspec.convert(body, MessageIn), 1, status=status)
    ids = [f"msg_{index:032d}" for index in range(number)]
    await records.add(*(records.new("acme", message_id, message, 1, event=event) for message_id in ids))
    return f"/v1/events/{event}/messages", ids[0], body


async def message_sent(house):
    path, message, body = await a_message(house, MessageStatus.SENT)
    return await house.organizer.put(f"{path}/{message}", json=body)


async def too_many_messages(house):
    path, _, body = await a_message(house, MessageStatus.DRAFT, limits.MESSAGES_PER_EVENT_MAX)
    return await house.organizer.post(path, json=body)


async def unknown_file(house):
    job = await post(house.organizer, f"/v1/events/{await house.open_event()}/actions", action="cancel")
    return await house.organizer.get(f"/v1/jobs/{job.json()['id']}/file")


async def no_uploads(house):
    return await house.public.post(f"/v1/events/{await house.open_event()}/answer-files", content=PDF)


async def uploads_full(house):
    return await house.public.post(f"/v1/events/{await house.open_event(**CAMP)}/answer-files", content=PDF)


async def unknown_payment(house):
    path = f"/v1/events/{await house.open_event()}/payment-questions/pay_{'0' * 32}/dismiss"
    return await house.organizer.post(path)


async def unknown_order(house):
    return await house.organizer.get(f"/v1/orders/ord_{'0' * 32}")


async def unknown_series(house):
    return await house.organizer.get(f"/v1/series/srs_{'0' * 32}")


async def no_card(house):
    link = await link_of(house, await house.open_event())
    return await house.public.get(f"/v1/registrations/{link}/visits")


async def unknown_job(house):
    return await house.organizer.get("/v1/jobs/job_" + "0" * 32)


async def unknown_suppression(house):
    return await house.organizer.delete("/v1/suppressions/ada@example.org")


async def unknown_decision(house):
    return await house.public.get("/v1/decisions/d1x")


async def method_not_allowed(house):
    return await house.public.delete("/v1/events")


async def stalled(house: House, path: str) -> httpx.Response:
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
    await house.service.app(scope, receive, send)
    request = house.public.build_request("POST", path)
    return httpx.Response(
        sent[0]["status"], headers=sent[0]["headers"], content=sent[1]["body"], request=request
    )


async def request_timeout(house):
    event = await house.open_event()
    timeout: float = requests.BODY_TIMEOUT_S
    requests.BODY_TIMEOUT_S = 0.01  # type: ignore[misc]  # shorten the timeout
    try:
        return await stalled(house, f"/v1/events/{event}/registrations")
    finally:
        requests.BODY_TIMEOUT_S = timeout  # type: ignore[misc]  # restore the timeout


async def wrong_mail_code(house):
    link = (await house.register(await house.open_event())).json()["link"]
    return await house.public.post(f"/v1/registrations/{link}/confirm", json={"mail_code": "guessed"})


async def person_erased(house):
    event = await house.open_event()
    created = (await house.register(event)).json()
    await house.vault.destroy([(await house.ledger.registration(created["registration"]["id"])).box.key_id])
    return await house.public.patch(f"/v1/registrations/{created['link']}", json={"contact": {"name": "Eve"}})


async def precondition_failed(house):
    event = await house.open_event()
    return await house.organizer.patch(f"/v1/events/{event}", json={}, headers={"if-match": '"7"'})


async def body_too_large(house):
    event = await house.open_event()
    return await house.public.post(f"/v1/events/{event}/registrations", content=b" " * 65_537)


async def unsupported_media_type(house):
    event = await house.open_event()
    headers = {"content-type": "text/plain"}
    return await house.public.post(f"/v1/events/{event}/registrations", content=b"{}", headers=headers)


async def invalid_body(house):
    return await house.register(await house.open_event(), {"seats": []})


async def invalid_ticket(house):
    return await scan(house, await house.open_event(), "T1" + "A" * 23, "1")


async def scan_reused(house):
    event = await house.open_event()
    await scan(house, event, await ticket_of(house, event), "1")
    return await scan(house, event, await ticket_of(house, event, "Eve"), "1")


async def key_reused(house):
    event, key = await house.open_event(), strong_key()
    await house.register(event, person("Ada"), idempotency_key=key)
    return await house.register(event, person("Eve"), idempotency_key=key)


async def too_many_requests(house):
    house.service._middleware.rates.set_limits(0.001, 1.0)
    await house.public.get("/")
    return await house.public.get("/v1/events")


async def internal(house):
    house.service.base.ports.queries.events = None
    return await house.organizer.get("/v1/events")


async def event_busy(house):
    event = await house.open_event()
    await house.pause()
    for _ in range(5):
        await house.register(event, prefer="respond-async")
    return await house.register(event)


async def imports_busy(house):
    event = await house.open_event()
    house.service.reconfigure(quick(imports_at_once=0))
    headers = {"content-type": "application/x-ndjson"}
    return await house.organizer.post(f"/v1/events/{event}/imports", content=b"", headers=headers)


async def outcome_unknown(house):
    event = await house.open_event()
    house.log.fault = OutcomeUnknown("lost")
    return await house.register(event, prefer="wait=0")


async def overloaded(house):
    events = [await house.open_event() for _ in range(3)]
    await house.pause()
    for number in range(8):
        await house.register(events[number % 2], prefer="respond-async")
    return await house.register(events[2])


async def stopping(house):
    await house.service.stop()
    return await house.public.get("/v1/events")


async def too_many_streams(house):
    event = await house.open_event()
    house.service.base.hub._max_streams = 0
    return await house.public.get(f"/v1/events/{event}/seats/stream")


async def unavailable(house):
    event = await house.open_event()
    house.log.fault = Unavailable("gone")
    return await house.register(event)


async def unknown_door(house):
    event = await house.open_event()
    return await house.organizer.delete(f"/v1/events/{event}/doors/dev_{'0' * 32}")


async def too_many_doors(house):
    event = await house.open_event()
    for _ in range(limits.DOOR_LINKS_MAX):
        await house.organizer.post(f"/v1/events/{event}/doors")
    return await house.organizer.post(f"/v1/events/{event}/doors")


async def unknown_endpoint(house):
    return await house.organizer.get("/v1/endpoints/ep_1")


async def unknown_notice(house):
    return await house.organizer.get("/v1/notices/ntc_1")


async def unknown_template(house):
    return await house.organizer.get("/v1/templates/reminder/en")


async def unknown_api_key(house):
    return await house.organizer.delete("/v1/keys/key_1")


async def too_many_api_keys(house):
    for _ in range(limits.API_KEYS_PER_ORGANIZER_MAX - 1):
        await house.new_key("read")
    return await post(house.organizer, "/v1/keys", scopes=["read"])


async def an_endpoint(house, number=0):
    """Create a webhook endpoint, and return the response and the endpoint's path."""
    created = await house.organizer.post("/v1/endpoints", json={"url": f"https://crm.example.org/{number}"})
    return created, f"/v1/endpoints/{created.json()['endpoint']['id']}" if created.status_code == 201 else ""


async def unknown_secret(house):
    _, path = await an_endpoint(house)
    return await house.organizer.delete(f"{path}/secrets/sgn_1")


async def last_secret(house):
    created, path = await an_endpoint(house)
    secret_id = created.json()["endpoint"]["secrets"][0]["id"]
    return await house.organizer.delete(f"{path}/secrets/{secret_id}")


async def no_payment_account(house):
    return await house.organizer.get("/v1/payment-account")


async def no_mail_account(house):
    return await house.organizer.get("/v1/mail-account")


async def no_payouts(house):
    await house.organizer.put("/v1/payment-account", json={"provider": "practice"})
    return await house.organizer.get("/v1/payouts/unknown")


async def dates_refused(house):
    event = await house.open_event()
    await house.organizer.post(f"/v1/events/{event}/close")
    body = {"contact": person()["contact"], "dates": [{"event": event, "seats": [{"category": "std"}]}]}
    return await house.public.post("/v1/bookings", json=body)


async def no_bank_account(house):
    event = await house.open_event()
    return await house.organizer.post(f"/v1/events/{event}/refund-files")


async def no_refund_by_file(house):
    event = await house.open_event(**TERMS)
    return await house.organizer.post(f"/v1/events/{event}/refund-files")


async def a_refund_file(house):
    """Create a refund file, and return its path and the refunded registration."""
    office = Office(house, await house.open_event(**TERMS))
    ada = await office.paid("Ada", IBAN)
    await office.refund(ada)
    return f"{office.path}/refund-files/{(await office.make())['id']}", ada


async def refund_file_closed(house):
    path, _ = await a_refund_file(house)
    await house.organizer.delete(path)
    return await house.organizer.get(path)


async def refund_in_file(house):
    _, ada = await a_refund_file(house)
    account = {"account_holder": "Ada", "iban": IBAN}
    return await house.organizer.put(f"/v1/registrations/{ada['id']}/refund-account", json=account)


async def payment_being_recorded(house):
    events = await open_dates(house, [3, 3], categories=EVENT["categories"], payment={"at_door": True})
    assert (await book(house, booking(events, payment="at_door"))).is_success
    (booked,) = (await house.organizer.get(f"/v1/events/{events[0]}/registrations")).json()["items"]
    path, appended = f"/v1/registrations/{booked['id']}/dates/payments", await house.appended()
    await house.pause()
    first = asyncio.create_task(house.organizer.post(path, json={"amount_minor": 5000}))
    await house.until_appended(appended + 1)
    second = await house.organizer.post(path, json={"amount_minor": 5000})
    await house.decide()
    await first
    return second


async def refund_file_outdated(house):
    path, ada = await a_refund_file(house)
    await house.organizer.post(f"/v1/events/{ada['event']}/erasures", json={"email": "ada@example.org"})
    return await house.organizer.get(path)


async def refunds_unconfirmed(house):
    path, _ = await a_refund_file(house)
    await house.service.base.stores.restores.save(Restore(0, house.clock.now_ms() + 1))
    return await house.organizer.get(path)


async def no_invoice_details(house):
    return await house.organizer.get("/v1/invoice-details")


async def a_receipt(house, **event):
    """Register and request a receipt. Return the invoices path and the response."""
    await house.organizer.put("/v1/invoice-details", json={"name": "River Trust", "receipts": True})
    gala = {"key": "std", "title": "Gala", "price": {"amount_minor": 2500}}
    event = await house.open_event(categories=[gala], **event)
    registration = (await house.register(event, person("Ada"))).json()["registration"]["id"]
    path = f"/v1/registrations/{registration}/invoices"
    return path, await house.organizer.post(path, json={})


async def no_electronic_invoice(house):
    path, _ = await a_receipt(house)
    return await house.organizer.get(f"{path}/1/xml")


async def receipt_unpaid(house):
    return (await a_receipt(house, payment={"at_door": True}))[1]


async def too_many_invoices(house):
    """A buyer rewrites their invoice five times; after that only the organizer can."""
    await house.organizer.put("/v1/invoice-details", json=SELLER)
    created = (await house.register(await house.open_event(**TAXED))).json()
    for number in range(6):
        await invoiced(house, created["link"], {"name": f"Company {number}"})
    await invoiced(house, created["registration"]["id"], {"name": "Company by the organizer"})
    path, headers = f"/v1/registrations/{created['link']}/invoices", {"idempotency-key": strong_key()}
    return await house.public.post(path, json={"buyer": {"name": "Company 7"}}, headers=headers)


async def practice_invoice(house):
    await house.organizer.put("/v1/invoice-details", json={"name": "Acme", "receipts": True})
    await house.organizer.put("/v1/payment-account", json={"provider": "practice"})
    event = await house.open_event(payment={"online": {}})
    registration = (await house.register(event)).json()["registration"]["id"]
    return await house.organizer.post(f"/v1/registrations/{registration}/invoices", json={})


async def real_payment(house):
    event, payment = await house.open_event(), "pay_" + "1" * 32
    record = PaymentRecord("reg_1", "stripe", "en", 0, Stage.PAID, account="stripe")
    await house.service.base.stores.payments.put("acme", payment, None, record, 1, event=event)
    return await house.organizer.post(f"/v1/events/{event}/online-payments/{payment}/mark-as-test")


async def payment_provider_unavailable(house):
    account = {"provider": "stripe", "secret": "rk_live_1"}
    return await house.organizer.put("/v1/payment-account", json=account)


async def too_many_secrets(house):
    _, path = await an_endpoint(house)
    for _ in range(limits.WEBHOOK_SECRETS_MAX - 1):
        await house.organizer.post(f"{path}/secrets")
    return await house.organizer.post(f"{path}/secrets")


async def too_many_endpoints(house):
    for number in range(limits.ENDPOINTS_PER_ORGANIZER_MAX):
        await an_endpoint(house, number)
    return (await an_endpoint(house))[0]


async def too_many_templates(house):
    for number in range(limits.TEMPLATES_PER_ORGANIZER_MAX):
        template = NoticeTemplate("acme", "reminder", f"x-{number}", 1, "Soon", "Soon", "", 1)
        await house.notification_settings.save_template(template)
    return await house.organizer.put("/v1/templates/reminder/en", json={"subject": "Soon", "text": "Soon"})


WAYS = {code: globals()[code] for code in STATUS if code not in NOT_BY_REQUEST}
FEW = quick(undecided_max=10, answer_files_max_bytes=0)
OTHER_STATUS = {"version_conflict": 409}  # without If-Match


@pytest.mark.parametrize("code", WAYS)
async def test_problem_response_is_well_formed_localized_and_documented(code):
    provider = SimulatedProvider()
    provider.busy = 1
    async with a_house(FEW, payment_providers={"stripe": provider}) as house:
        house.public.headers["accept-language"] = house.organizer.headers["accept-language"] = "de"
        response = await WAYS[code](house)
        problem = response.json()
        assert problem["type"] == f"urn:veltrix:problem:{code}"
        assert response.status_code == problem["status"] == OTHER_STATUS.get(code, STATUS[code])
        assert response.headers["content-type"] == "application/problem+json"
        assert response.headers["cache-control"] == "no-store"
        assert response.headers["content-language"] == "de"
        assert len(response.headers["x-trace-id"]) == 32
        assert problem["title"] == problem_text(code, "de").title
        assert (code in REFUSALS) == ("refusal" in problem and "decision" in problem) or code in EDGE_TOO
        if response.status_code in (429, 503):
            assert int(response.headers["retry-after"]) >= 1
        described(house, response.request, code)


def a_call() -> HttpRequest:

    async def receive() -> Any:
        return {"type": "http.disconnect"}

    return HttpRequest({"method": "GET", "headers": []}, receive, {}, "0" * 32)


# The web layer also raises these after reading the ledger. Such a response has no decision.
EDGE_TOO = {"unknown_event", "unknown_registration", "link_replaced"}


def described(house: House, request: httpx.Request, code: str) -> None:
    """Assert that the operation's OpenAPI description lists the problem."""
    if code in ("not_found", "method_not_allowed"):
        return
    endpoint, _ = house.service.app.paths.find(request.url.path)
    assert code in problem_codes(endpoint.operations[request.method])


@pytest.mark.parametrize("code", sorted(NOT_BY_REQUEST & REFUSALS))
async def test_refusal_without_a_trigger_still_maps_to_a_problem(code):
    async with a_house() as house:
        decision = Decision(0, 1, Outcome.REFUSED, 0, 1, refusal=Refusal(code))
        request = a_call()
        problem = house.service.base.submitter.refused(request, DecidedCommand(decision, None, False))
        assert problem.body("en", "").type.endswith(code)
        assert problem.status == STATUS[code]


async def test_quarantined_command_raises_a_problem():
    async with a_house() as house:
        decision = Decision(0, 1, Outcome.QUARANTINED, 0, 1)
        request = a_call()
        with pytest.raises(Problem, match="quarantined"):
            await house.service.base.submitter.decided(request, DecidedCommand(decision, None, False))


async def test_body_that_expands_to_an_oversized_command_is_refused():
    async with a_house() as house:
        choices = {f"c{number}": "x" for number in range(50)}
        questions = [
            {"key": f"q{number}", "label": "x", "kind": "choice", "choices": choices} for number in range(50)
        ]
        response = await post(house.organizer, "/v1/events", **EVENT, form={"questions": questions})
        assert response.json()["type"].endswith("body_too_large")


@pytest.mark.parametrize(
    ("body", "byte"), [(b'{"contact": {"name": "Ada",}}', 27), (b'{"contact": {"name": "Ada"', 26)]
)
async def test_malformed_json_reports_the_byte_offset(body: bytes, byte: int):
    async with a_house() as house:
        path = f"/v1/events/{await house.open_event()}/registrations"
        response = await house.public.post(path, content=body, headers={"content-type": "application/json"})
        assert response.status_code == 400
        assert response.json()["errors"][0]["fault"] == f"cannot be read from byte {byte} on"


async def test_second_check_in_reports_the_time_of_the_first():
    async with a_house() as house:
        event = await house.open_event()
        ticket = await ticket_of(house, event)
        first = (await scan(house, event, ticket, "1")).json()
        second = (await scan(house, event, ticket, "2")).json()
        assert second["explanation"] == f"checked in at {first['checked_in_at']}"


async def test_only_organizers_get_the_technical_explanation_of_a_refusal():
    async with a_house() as house:
        event = await house.open_event()
        path = f"/v1/events/{event}/registrations"
        public_response = await house.public.post(path, json=person(seats=11))
        organizer_response = await house.organizer.post(path, json=person(seats=11))
        assert "explanation" not in public_response.json()
        assert "11 seats" in organizer_response.json()["explanation"]
