"""Runs a draw (a ticket lottery) on real processes, using only HTTP and the entrants' mails.

A test calls `Entrants.enter`, `close` and `check_results` in turn. The draw's "proof" is the public document
with which anybody can recompute the result. The result depends on the list of entries, on a secret that the
server reveals afterwards, and on the signature that a randomness beacon publishes for an agreed round.
"""

from __future__ import annotations

import asyncio
import re
import time
from collections import defaultdict
from email import message_from_bytes, policy
from email.message import EmailMessage
from pathlib import Path
from typing import Any

import httpx

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.drand import sign
from tests.support.e2e.running import key_of, person, until
from veltrix.domain.draws.protocol import entry_id
from veltrix.formats.encoding.wire import rfc3339
from veltrix.lab.invariants.draws import expected_order

ENTRANTS = 16
SEATS = 12
ENTRY_PERIOD_S = 20
EVENT_CHANGES = {"pools": [{"key": "main", "capacity": SEATS}], "draw": {"closes_at": "2031-01-01T00:00:00Z"}}
SHORT_LEASES = {"VELTRIX_NOTIFICATION_LEASE": "3s", "VELTRIX_SMTP_TIMEOUT": "2s"}
"""Settings under which mails that a killed process had claimed are retried within seconds."""


def kill_during_draw_environment(marker_file: Path) -> dict[str, str]:
    """Return environment variables that kill the first process to reach the middle of a draw."""
    marker_file.touch()
    return {"PYTHONPATH": str(Path(__file__).with_name("dying_draw")), "DYING_DRAW_FILE": str(marker_file)}


class Entrants:
    """The people in the draw of an event with `EVENT_CHANGES`. `url` changes when the server is restarted."""

    def __init__(self, url: str, key: str, event: str, spool: Path) -> None:
        self.url = url
        self._organizer = {"authorization": f"Bearer {key}"}
        self._event_path = f"/v1/events/{event}"
        self._spool = spool
        self._links: dict[str, str] = {}

    async def enter(self) -> None:
        """Submit an entry for every person, and verify it with the mailed code.

        The closing time is set first, because it can only be postponed once there are entries.
        """
        change = {"draw": {"closes_at": rfc3339((int(time.time()) + ENTRY_PERIOD_S) * 1000)}}
        await self._request("PATCH", self._event_path, json=change, headers=self._organizer)
        for number in range(ENTRANTS):
            body = person(number)
            headers = {"idempotency-key": key_of(number)}
            response = await self._request(
                "POST", f"{self._event_path}/registrations", json=body, headers=headers
            )
            self._links[body["contact"]["email"]] = response.json()["link"]
        await until(lambda: len(self._mails("Please confirm")) == ENTRANTS, "the mails with the codes")
        for email, (mail,) in self._mails("Please confirm").items():
            body = {"mail_code": re.search(r"\?code=(\w+)", mail.get_body(("plain",)).get_content())[1]}
            await self._request("POST", f"/v1/registrations/{self._links[email]}/confirm", json=body)

    async def close(self) -> dict[str, Any]:
        """Wait until entries have closed and the list is published, and return the proof."""
        return await self._proof_when(lambda proof: proof["published_at"] is not None)

    async def check_results(self, closing_proof: dict[str, Any]) -> None:
        """Wait for the draw, and assert that results and mails match a proof that extends `closing_proof`."""
        proof = await self._proof_when(lambda proof: proof["phase"] == "done")
        assert closing_proof["secret"] is None
        assert proof == closing_proof | {
            "phase": "done",
            "secret": proof["secret"],
            "results_hash": proof["results_hash"],
            "signature": sign(closing_proof["round"]),  # as the fake beacon signs it
        }
        emails, results = {}, {}
        for email, link in self._links.items():
            registration = (await self._request("GET", f"/v1/registrations/{link}")).json()["registration"]
            emails[registration["id"]] = email
            results[email] = (
                registration["entry"]["place"],
                registration["status"],
                registration["waitlist_ahead"],
                registration["version"],
            )
        # Rebuild the published list of entries. Its header counts the removed entries (for each of four
        # reasons), the free seats, and the seats taken outside the draw. Each entry then asks for 1 seat.
        entry_list = f"removed 0,0,0,0\nseats {SEATS}\noutside 0\n" + "".join(
            sorted(f"{entry_id(id_)} 1\n" for id_ in emails)
        )
        assert (await self._request("GET", f"{self._event_path}/draw/entries")).text == entry_list
        drawn_emails = [
            emails[registration_id]
            for registration_id in expected_order(emails, entry_list, proof["secret"], proof["signature"])
        ]
        winners, others = drawn_emails[:SEATS], drawn_emails[SEATS:]
        version = 3  # requested, confirmed, and decided once
        assert [results[email] for email in drawn_emails] == [
            *((1 + index, "confirmed", None, version) for index in range(len(winners))),
            *((1 + SEATS + index, "waitlisted", index, version) for index in range(len(others))),
        ]
        await until(lambda: len(self._mails("You won", "Draw result")) == ENTRANTS, "the results' mails")
        for subject, recipients in ("You won", winners), ("Draw result", others):
            counts = {email: len(mails) for email, mails in self._mails(subject).items()}
            assert counts == dict.fromkeys(recipients, 1)

    async def _proof_when(self, condition: Any) -> dict[str, Any]:
        async with asyncio.timeout(HANG_TIMEOUT_S):
            while True:
                proof = (await self._request("GET", f"{self._event_path}/draw")).json()
                if condition(proof):
                    return proof
                await asyncio.sleep(0.2)

    async def _request(self, method: str, path: str, **options: Any) -> httpx.Response:
        async with httpx.AsyncClient(base_url=self.url, timeout=30, trust_env=False, verify=False) as client:
            response = await client.request(method, path, **options)
        assert response.status_code in (200, 201), response.text
        return response

    def _mails(self, *subjects: str) -> dict[str, list[EmailMessage]]:
        """Return the spooled mails whose subject starts with one of `subjects`, by recipient."""
        mails = defaultdict(list)
        for file in self._spool.rglob("*.eml"):
            mail = message_from_bytes(file.read_bytes(), policy=policy.default)
            if mail["subject"].startswith(subjects):
                mails[mail["to"].addresses[0].addr_spec].append(mail)
        return mails
