"""The simulator's workload for draws: entrants, their organizer, and a randomness beacon that may fail."""

from __future__ import annotations

import asyncio
from itertools import count
from typing import Any, Final

from veltrix.domain.draws.protocol import ROUND_DELAY_MS
from veltrix.formats.encoding.wire import rfc3339
from veltrix.lab.simulator.chance import LightRandom
from veltrix.lab.simulator.cluster import Cluster
from veltrix.lab.simulator.conference import ONLINE_PAYMENT_SETTINGS, TICKET_PRICE_MINOR
from veltrix.lab.simulator.exchanges import BUYER
from veltrix.lab.simulator.series import OrganizerAsk
from veltrix.lab.simulator.workload import TICKET_TYPES, ask_until_answered

EARLY_ENTRANT_COUNTS: Final = (0, 10, 20, 30)
EARLY_CLOSING_S: Final = 8
"""When the first draw closes, counted from publishing.

Its beacon round appears soon after the faults begin.
"""
FAULTS_BEGIN_S: Final = EARLY_CLOSING_S + ROUND_DELAY_MS // 1000 - 1
LATE_CONFIRMATION_S: Final = 6.0
DOWNLOAD_ATTEMPTS: Final = 10
"""The number of download attempts, since reads can still fail at the end of a run."""
ORGANIZER_REQUESTS: Final = 30
"""The number of organizer requests per draw before the faults begin."""


def _pools(random: LightRandom) -> list[dict[str, Any]]:
    return [
        {"key": "main", "capacity": random.choice([3, 15, 100])},
        {"key": "front", "capacity": random.choice([3, 8])},
    ]


def _event(random: LightRandom, slug: str, draw: dict[str, Any], *, is_paid: bool) -> dict[str, Any]:
    prices = [0, TICKET_PRICE_MINOR] if is_paid else [0]
    return {
        "slug": slug,
        "title": "Final",
        "time_zone": "UTC",
        "starts_at": "2031-10-04T19:00",
        "ends_at": "2031-10-04T22:00",
        "pools": _pools(random),
        "categories": [
            {
                "key": key,
                "title": key,
                "pools": ["main"] if key == TICKET_TYPES[0] else ["main", "front"],
                "price": {"amount_minor": random.choice(prices), "currency": "EUR"},
            }
            for key in TICKET_TYPES
        ],
        "waitlist": {"size": random.choice([3, 1000]), "mode": random.choice(["strict", "skip"])},
        "draw": draw | {"payment_days": 1},
        **({"payment": ONLINE_PAYMENT_SETTINGS} if is_paid else {}),
    }


def _organizer_requests(
    random: LightRandom, event: str, entry: Any, number: int
) -> list[tuple[str, str, Any]]:
    """Return the (method, path, body) of the requests that an organizer could make during a draw."""
    event_path = f"/v1/events/{event}"
    order_path = f"/v1/registrations/{entry['id']}"
    ticket_number = {"seat": entry["seats"][0]["number"]}
    ticket_type = {"category": random.choice(TICKET_TYPES)}
    friend = {"contact": {"name": "Flo", "email": f"friend{number}@example.org"}}
    status_action = "cancel" if random.random() < 0.05 else random.choice(["open", "open", "close"])
    actions_without_body = (
        "cancel",
        "confirm",
        "release",
        "approve",
        "decline",
        "withdraw",
        "money-returns",
        "invoices",
    )
    return [
        ("PATCH", event_path, {"pools": _pools(random)}),
        ("PATCH", event_path, {"waitlist": {"mode": random.choice(["strict", "skip"])}}),
        ("POST", f"{event_path}/{status_action}", None),
        ("DELETE", event_path, None),
        ("POST", f"{event_path}/registrations", friend | {"seats": [ticket_type]}),
        ("POST", f"{event_path}/door-sales", {"scan_id": f"walk-in-{number}", "seats": [ticket_type]}),
        ("PATCH", order_path, friend),
        ("PATCH", order_path, {"contact": {"name": "Flo"}}),
        ("POST", f"{order_path}/transfer", friend),
        ("POST", f"{order_path}/move", ticket_number | ticket_type),
        ("POST", f"{order_path}/addons", ticket_number | ticket_type),
        ("POST", f"{order_path}/seats", ticket_type),
        ("POST", f"{order_path}/cancel", ticket_number),
        ("POST", f"{order_path}/extend", {"ttl_s": 600}),
        ("POST", f"{order_path}/payments", {"amount_minor": TICKET_PRICE_MINOR}),
        *(("POST", f"{order_path}/{action}", {}) for action in actions_without_body),
    ]


async def download(cluster: Cluster, event: str, file: str) -> str:
    """Download a published file of a draw. Return "" if it is not served."""
    random = cluster.chance.dice(f"{file} of {event}")
    path = f"/v1/events/{event}/draw/{file}"
    for _ in range(DOWNLOAD_ATTEMPTS):
        if content := await ask_until_answered(cluster, random, BUYER, "GET", path, None, {}):
            return str(content)
    return ""


class Draws:
    """Simulates the entrants and the organizer of two draws. `headers` carry the organizer's key."""

    def __init__(self, cluster: Cluster, headers: dict[str, str]) -> None:
        self._cluster = cluster
        self._headers = headers
        self._numbers = count(1)
        self._entries: dict[str, list[tuple[str, Any]]] = {}
        """The address and the response of each request to enter, by event."""

    async def publish(self, random: LightRandom, ask: OrganizerAsk) -> None:
        """Publish two draws, and let the first people enter before any faults are injected.

        The fault phase is shorter than the delay between closing a draw and its beacon round. To cover both
        steps, the first draw closes before the fault phase and is revealed in it. The second draw closes in
        the fault phase, and is drawn at once unless it uses the beacon.
        """
        cluster = self._cluster
        cluster.beacon.late_s = random.choice([0, 0, 2, 120])
        faults_begin_s = cluster.clock.monotonic_s() + FAULTS_BEGIN_S
        closings = (
            self._timestamp_in(EARLY_CLOSING_S),
            self._timestamp_in(FAULTS_BEGIN_S + random.uniform(2, 7)),
        )
        for number, closes_at in enumerate(closings):
            draw_settings = {"closes_at": closes_at, "beacon": number == 0 or random.random() < 0.25}
            spec = _event(random, f"draw-{number}", draw_settings, is_paid=cluster.shop is not None)
            event = (await ask("POST", "/v1/events", spec, self._headers))["id"]
            await ask("POST", f"/v1/events/{event}/open", None, self._headers)
            self._entries[event] = []
            await asyncio.gather(
                *(self._enter(random, event) for _ in range(random.choice(EARLY_ENTRANT_COUNTS)))
            )
        await asyncio.gather(
            *(
                self._send_organizer_request(
                    random, event, random.uniform(0, faults_begin_s - cluster.clock.monotonic_s() - 1)
                )
                for event in self._entries
                for _ in range(ORGANIZER_REQUESTS)
            )
        )
        await asyncio.sleep(max(0.0, faults_begin_s - cluster.clock.monotonic_s()))

    def _timestamp_in(self, seconds: float) -> str:
        return rfc3339(round(self._cluster.clock.now_ms() / 1000 + seconds) * 1000)

    async def visit(self, random: LightRandom) -> None:
        """Perform one random action as an entrant, a reader of the published draw, or the organizer."""
        event = random.choice(list(self._entries))
        roll = random.random()
        path = f"/v1/events/{event}"
        entries = self._entries[event]
        if random.random() < 0.2:
            await self._send_organizer_request(random, event)
            return
        if roll < 0.5 or not entries:
            await self._enter(random, event, random.choice([0, 0, LATE_CONFIRMATION_S]))
            return
        email, response = random.choice(entries)
        if roll < 0.62:
            await self._confirm(random, response)
        elif roll < 0.74:
            await self._request(random, "POST", f"/v1/registrations/{response['link']}/cancel", {})
        elif roll < 0.79:
            await self._request(random, "POST", f"{path}/erasures", {"email": email}, self._headers)
        elif roll < 0.87:
            await self._request(random, "POST", f"{path}/draw/give-up-beacon", None, self._headers)
        elif roll < 0.88:
            await self._request(
                random, "PATCH", path, {"draw": {"closes_at": self._timestamp_in(4)}}, self._headers
            )
        else:
            published = random.choice([f"{path}/draw", f"{path}/draw/entries"])
            await ask_until_answered(self._cluster, random, BUYER, "GET", published, None, {})

    async def _send_organizer_request(self, random: LightRandom, event: str, delay_s: float = 0.0) -> None:
        """Send a random organizer request. Guests that it adds can be targets of later requests."""
        await asyncio.sleep(delay_s)
        if entries := self._entries[event]:
            entry = random.choice(entries)[1]["registration"]
            method, path, body = random.choice(_organizer_requests(random, event, entry, next(self._numbers)))
            response = await self._request(random, method, path, body, self._headers)
            if response is not None and path.endswith("/registrations"):
                entries.append((body["contact"]["email"], response))

    async def _enter(self, random: LightRandom, event: str, delay_s: float = 0.0) -> None:
        """Enter a draw, sometimes reusing a mailbox, and confirm the entry zero to two times."""
        number = next(self._numbers)
        mailbox = f"fan{number}" if random.random() < 0.8 else f"twin{random.randrange(2)}+{number}"
        email = f"{mailbox}@example.org"
        tickets = [{"category": random.choice(TICKET_TYPES)} for _ in range(random.choice([1, 1, 2, 3]))]
        body = {"contact": {"name": "Fay", "email": email}, "seats": tickets}
        response = await self._request(random, "POST", f"/v1/events/{event}/registrations", body)
        if response is None:
            return
        self._entries[event].append((email, response))
        if response["registration"]["status"] == "unverified":
            await asyncio.sleep(random.uniform(0, delay_s))
            confirmations = range(random.choice([0, 1, 1, 1, 1, 2]))
            await asyncio.gather(*(self._confirm(random, response) for _ in confirmations))

    async def _confirm(self, random: LightRandom, response: Any) -> None:
        """Confirm an entry, computing the mail code instead of waiting for the mail."""
        stored = await self._cluster.engines.ledger.registration(response["registration"]["id"])
        if stored is not None:
            body = {"mail_code": self._cluster.signer.mail_code(stored.id, stored.holder, stored.person)}
            await self._request(random, "POST", f"/v1/registrations/{response['link']}/confirm", body)

    async def _request(
        self, random: LightRandom, method: str, path: str, body: Any, headers: dict[str, str] | None = None
    ) -> Any:
        key = {"idempotency-key": f"draw-{next(self._numbers):028d}", "prefer": "wait=3"}
        return await ask_until_answered(
            self._cluster, random, BUYER, method, path, body, (headers or {}) | key
        )
