"""The simulator's workload for courses: multi-day events with approvals, invitations, a join link and a
limit on unpaid tickets.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from datetime import UTC, datetime
from itertools import count
from typing import Any, Final

from veltrix.features.invitations.store import Invitation, InvitationStore
from veltrix.lab.invariants.admission import Invitee
from veltrix.lab.simulator.chance import LightRandom
from veltrix.lab.simulator.cluster import SIMULATION_START_MS, Cluster
from veltrix.lab.simulator.conference import (
    BANK_TRANSFER_SETTINGS,
    ONLINE_PAYMENT_SETTINGS,
    REFUND_POLICIES,
    TICKET_PRICE_MINOR,
)
from veltrix.lab.simulator.exchanges import BUYER, Exchange
from veltrix.lab.simulator.series import OrganizerAsk
from veltrix.lab.simulator.workload import TICKET_TYPES, ask_until_answered

COURSES: Final = 2
DAYS: Final = 4
INVITATIONS: Final = 8
MAILBOXES: Final = 4
"""Buyers share this many mailboxes, so that they reach the limit of unpaid tickets per mailbox."""
BANK_TRANSFER_MAX_S: Final = 8.0
REMINDER_LEAD_S: Final = 5.0
"""Clients begin this long before a full minute, at which a reminder is due."""
_GUEST_PAYMENT_OPTIONS: Final[Sequence[dict[str, Any]]] = (
    {"arrangement": "free"},
    {"arrangement": "paid_elsewhere"},
    {"arrangement": "pay_later"},
    {"paid": True},
)


def _day_times(minute: int) -> dict[str, str]:
    """Return the times of a one-minute course day that starts `minute` minutes into the simulation."""
    starts, ends = (
        datetime.fromtimestamp(SIMULATION_START_MS // 1000 + 60 * at, UTC) for at in (minute, minute + 1)
    )
    return {"starts_at": f"{starts:%Y-%m-%dT%H:%M}", "ends_at": f"{ends:%Y-%m-%dT%H:%M}"}


def _course_body(random: LightRandom, slug: str, minute: int) -> dict[str, Any]:
    """Return a random course whose first day ends at `minute`, or starts an hour after it.

    `minute` counts from the start of the simulation. Reminders are due one hour before a day starts, so at
    `minute` either the first day's reminder is due, or the second day becomes the next day.
    """
    first_start_minute = random.choice([minute + 60, minute - 1])
    # If the first day ends at `minute`, the second is less than an hour away by then. Otherwise its reminder
    # is not due yet. The remaining days are ten hours apart.
    later_start_minutes = [
        minute + (50 if first_start_minute < minute else 100),
        *(minute + 600 * day for day in range(2, DAYS)),
    ]
    # With "approval of dining", only the ticket type "dining" needs approval.
    admission = random.choice(["anybody", "approval", "approval of dining", "invitation"])
    return {
        "slug": slug,
        "title": "Course",
        "time_zone": "UTC",
        "days": [_day_times(start) for start in (first_start_minute, *later_start_minutes)],
        "reminders": [1],  # hours before each day
        "venue": "Studio",
        "join_url": f"https://meet.example.org/{slug}",
        "pools": [{"key": "main", "capacity": random.choice([6, 25, 100])}],
        "categories": [
            {
                "key": key,
                "title": key,
                "pools": ["main"],
                "price": {
                    "amount_minor": random.choice([0, TICKET_PRICE_MINOR, TICKET_PRICE_MINOR]),
                    "currency": "EUR",
                },
                "needs_approval": admission == f"approval of {key}",
            }
            for key in TICKET_TYPES
        ],
        "waitlist": {"size": random.choice([3, 1000]), "mode": random.choice(["strict", "skip"])},
        "payment": ONLINE_PAYMENT_SETTINGS
        | {"transfer": BANK_TRANSFER_SETTINGS | {"remind_days": 0}, "at_door": True},
        "refund_steps": random.choice(REFUND_POLICIES),
        "needs_approval": admission == "approval",
        "approval_days": 1,
        "invited_only": admission == "invitation",
        "unpaid_limit": {
            "network_percent": random.choice([30, 100]),
            "mailbox_seats": random.choice([3, 50]),
        },
        "seats_per_registration": 3,
    }


class Courses:
    """Simulates the participants and the organizer of courses.

    `headers` carry the organizer's key. `recent` has the latest requests that created a registration.
    With `has_office`, the organizer also ends tickets early.
    """

    def __init__(
        self, cluster: Cluster, headers: dict[str, str], recent: Sequence[Exchange], *, has_office: bool
    ) -> None:
        self._has_office = has_office
        self._cluster = cluster
        self._headers = headers
        self._recent_registrations = recent
        self._numbers = count(1)
        self._events: list[str] = []

    async def publish(self, random: LightRandom, ask: OrganizerAsk) -> None:
        """Publish the courses while everything is healthy, and wait until a reminder is nearly due."""
        loop = self._cluster.loop
        minute = int(loop.time() + 2 * REMINDER_LEAD_S) // 60 + 1
        for number in range(COURSES):
            spec = _course_body(random, f"course-{number}", minute)
            event = (await ask("POST", "/v1/events", spec, self._headers))["id"]
            await ask("POST", f"/v1/events/{event}/open", None, self._headers)
            await self._invite(random, event)
            self._events.append(event)
        await asyncio.sleep(max(0.0, 60 * minute - REMINDER_LEAD_S - loop.time()))

    async def _invite(self, random: LightRandom, event: str) -> None:
        """Store invitations directly, so that the checks know each invitee's number."""
        cluster = self._cluster
        host = next(host for host in cluster.hosts.values() if host.kind == "registration")
        cached_event = await cluster.loop.spawn(
            cluster.ensure_running(host), host.service.foundation.event_cache.find(event)
        )
        invitations = []
        for number in range(1, INVITATIONS + 1):
            email = f"invitee{number}@example.org"
            invitee = Invitee(cached_event.hashes.person(email), companions=random.randrange(3))
            cluster.invitees[event, number] = invitee
            invitations.append(Invitation(email, "Ida", "en", invitee.person, companions=invitee.companions))
        store = InvitationStore(cluster.shop.stored_documents, cluster.signer, cluster.chance.of(event))
        await store.add(cached_event.event, first=1, invitations=invitations, message="")

    async def visit(self, random: LightRandom) -> None:
        """Perform one random action as a member of the public, an invitee or the organizer."""
        if self._has_office and random.random() < 0.2:
            await self._end_ticket(random)
            return
        event = random.choice(self._events)
        roll = random.random()
        if roll < 0.4:
            mailbox = random.randrange(MAILBOXES)
            orders = range(random.choice([1, 1, 3]))
            emails = [f"pupil{mailbox}+{next(self._numbers)}@example.org" for _ in orders]
            choices = self._random_payment_method(random)
            await asyncio.gather(*(self._register(random, event, email, choices) for email in emails))
        elif roll < 0.57:
            await self._answer_invitation(random, event)
        elif roll < 0.67:
            email = f"guest{next(self._numbers)}@example.org"
            await self._register(random, event, email, random.choice(_GUEST_PAYMENT_OPTIONS), self._headers)
        elif roll < 0.88:
            await self._answer_application(random)
        elif roll < 0.9:
            body = {"action": random.choice(["approve", "decline"]), "at_once": True}
            await self._post(random, f"/v1/events/{event}/actions", body, self._headers)
        else:
            await self._change_day(random, event)

    def _random_payment_method(self, random: LightRandom) -> dict[str, Any]:
        return {"payment": random.choice(["online", "transfer", "at_door"])}

    async def _register(
        self,
        random: LightRandom,
        event: str,
        email: str,
        choices: dict[str, Any],
        headers: dict[str, str] | None = None,
    ) -> None:
        tickets = [{"category": random.choice(TICKET_TYPES)} for _ in range(random.choice([1, 1, 2, 3]))]
        body = {"contact": {"name": "Paula", "email": email}, "seats": tickets, **choices}
        response = await self._post(random, f"/v1/events/{event}/registrations", body, headers)
        if response is not None and choices.get("payment") == "transfer":
            await self._pay(random, response["registration"])

    async def _pay(self, random: LightRandom, registration: dict[str, Any]) -> None:
        """Record a bank transfer, which may come after the hold has ended."""
        await asyncio.sleep(random.uniform(0, BANK_TRANSFER_MAX_S))
        if price_minor := sum(ticket["price"]["amount_minor"] for ticket in registration["seats"]):
            body = {"amount_minor": price_minor, "source": "transfer"}
            await self._post(random, f"/v1/registrations/{registration['id']}/payments", body, self._headers)

    async def _answer_invitation(self, random: LightRandom, event: str) -> None:
        """Decline an invitation, or accept it once or twice concurrently, sometimes as the wrong person."""
        number = 1 + random.randrange(INVITATIONS)
        link = self._cluster.signer.invitation(event, number, self._cluster.invitees[event, number].person)
        if random.random() < 0.2:
            await self._post(random, f"/v1/invitations/{link}/decline", {})
            return
        email = f"invitee{number if random.random() < 0.9 else 0}@example.org"
        choices = {"invitation": link, **self._random_payment_method(random)}
        concurrent_requests = range(random.choice([1, 2]))
        await asyncio.gather(*(self._register(random, event, email, choices) for _ in concurrent_requests))

    async def _answer_application(self, random: LightRandom) -> None:
        """Approve or decline an application, sometimes twice at once or while the applicant withdraws."""
        applications = [
            exchange.answer
            for exchange in self._recent_registrations
            if exchange.answer["registration"]["status"] == "applied"
        ]
        if not applications:
            return
        application = random.choice(applications)
        path = f"/v1/registrations/{application['registration']['id']}"
        requests = [
            self._post(
                random, f"{path}/{random.choice(['approve', 'approve', 'decline'])}", {}, self._headers
            )
            for _ in range(random.choice([1, 1, 2]))
        ]
        if random.random() < 0.1:
            requests.append(self._post(random, f"/v1/registrations/{application['link']}/cancel", {}))
        await asyncio.gather(*requests)

    async def _end_ticket(self, random: LightRandom) -> None:
        """End a ticket from any day but the first, sometimes twice at once."""
        orders = [exchange.answer["registration"] for exchange in self._recent_registrations]
        students = [
            order for order in orders if order["event"] in self._events and order["status"] == "confirmed"
        ]
        if not students:
            return
        order = random.choice(students)
        path, number = f"/v1/registrations/{order['id']}/end-ticket", random.choice(order["seats"])["number"]
        days = [f"day-{2 + random.randrange(DAYS - 1)}" for _ in range(random.choice([1, 2]))]
        await asyncio.gather(
            *(self._post(random, path, {"seat": number, "from_day": day}, self._headers) for day in days)
        )

    async def _change_day(self, random: LightRandom, event: str) -> None:
        """Move or cancel a day, sometimes twice at once. The last day is spared, so the event continues."""
        path = f"/v1/events/{event}/days/day-{1 + random.randrange(DAYS - 1)}"
        if random.random() < 0.5:
            await self._post(random, f"{path}/move", _day_times(random.choice([30, 62, 300])), self._headers)
            return
        body = {"refund": random.random() < 0.8}
        concurrent_requests = range(random.choice([1, 2]))
        await asyncio.gather(
            *(self._post(random, f"{path}/cancel", body, self._headers) for _ in concurrent_requests)
        )

    async def _post(
        self, random: LightRandom, path: str, body: Any, headers: dict[str, str] | None = None
    ) -> Any:
        key = {"idempotency-key": f"course-{next(self._numbers):026d}", "prefer": "wait=3"}
        return await ask_until_answered(
            self._cluster, random, BUYER, "POST", path, body, (headers or {}) | key
        )
