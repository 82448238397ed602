"""Tests how often notices (mails and webhooks) are duplicated after kill -9 of a real server.

An interrupted delivery attempt is recorded as "unknown" and retried when its lease expires, so there must be
no more duplicates than unknown attempts. A notice's `fact` identifies the change that caused it. Mails go to
a local SMTP server with STARTTLS and a login, and webhooks to a local receiver.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from email import message_from_bytes
from pathlib import Path

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.e2e.running import ServerProcess, key_of, person, wait_for_notices
from tests.support.notification.mail_server import MailServer, certificate, serving
from tests.support.webhook.receiver import accept, hang, running_receiver

PEOPLE = 6


class ShortLeasePlatform(ServerProcess):
    """A platform with short notification leases that may send webhooks to loopback addresses."""

    def __init__(self, directory: Path, **settings: str) -> None:
        super().__init__(directory)
        self._settings = {f"VELTRIX_{name.upper()}": value for name, value in settings.items()}

    def environment(self) -> dict[str, str]:
        defaults = {
            "VELTRIX_WEBHOOKS_ALLOW_NETWORKS": "127.0.0.0/8",
            "VELTRIX_NOTIFICATION_LEASE": "3s",
            "VELTRIX_SMTP_TIMEOUT": "2s",
        }
        return super().environment() | defaults | self._settings


async def register_people(platform: ServerProcess, event: str) -> None:
    async with platform.public() as client:
        for number in range(PEOPLE):
            response = await client.post(
                f"/v1/events/{event}/registrations",
                json=person(number),
                headers={"idempotency-key": key_of(number)},
            )
            assert response.status_code == 201, response.text


async def test_duplicate_webhooks_do_not_exceed_unknown_attempts(tmp_path: Path):
    """The platform is killed after the requests have arrived, but before the receiver responds."""
    platform = ShortLeasePlatform(tmp_path / "data")
    async with running_receiver(hang) as receiver:
        await platform.start()
        key = await platform.key()
        event = await platform.open_event(key)
        async with platform.organizer(key) as client:
            body = {"url": receiver.url, "kinds": ["registration.confirmed"]}
            created = await client.post("/v1/endpoints", json=body)
            assert created.status_code == 201, created.text
        await register_people(platform, event)
        async with asyncio.timeout(HANG_TIMEOUT_S):
            while len(receiver.ids) < PEOPLE // 2:
                receiver.request_arrived.clear()
                await receiver.request_arrived.wait()
        await platform.kill()
        received_before_kill = len(receiver.ids)
        receiver.behaviour = accept
        await platform.start()
        async with platform.organizer(key) as client:
            webhooks, mails = [
                await wait_for_notices(client, channel, PEOPLE) for channel in ("webhook", "email")
            ]
        assert await platform.stop() == 0
    unknown_attempts = sum(
        attempt["outcome"] == "unknown" for delivery in webhooks for attempt in delivery["attempts"]
    )
    duplicates = len(receiver.ids) - len(set(receiver.ids))
    assert len({delivery["notice"]["fact"] for delivery in webhooks}) == len(webhooks) == PEOPLE
    assert len({delivery["notice"]["fact"] for delivery in mails}) == len(mails) == PEOPLE
    assert set(receiver.ids) == {delivery["notice"]["id"] for delivery in webhooks}
    assert 1 <= received_before_kill <= duplicates <= unknown_attempts
    assert len(platform.mails()) == PEOPLE, "the spool must not store a notice twice"


async def test_duplicate_mails_do_not_exceed_unknown_attempts(tmp_path: Path):
    """The platform is killed after the server has stored the mails, but before it acknowledges them."""
    tls, _ = certificate(tmp_path)
    server = MailServer(mute=True)
    async with serving(server, tls=tls, login=True):
        platform = ShortLeasePlatform(
            tmp_path / "data",
            notification_channel="smtp",
            notification_sender="tickets@example.org",
            smtp_host="127.0.0.1",
            smtp_port=str(server.port),
            smtp_ca_file=str(tmp_path / "mail.pem"),
            smtp_username="tickets",
            smtp_password="secret",
        )
        await platform.start()
        key = await platform.key()
        event = await platform.open_event(key)
        await register_people(platform, event)
        async with asyncio.timeout(HANG_TIMEOUT_S):
            await server.reached.wait()
        await platform.kill()
        received_before_kill = len(server.accepted)
        server.mute = False
        server.release.set()
        await platform.start()
        async with platform.organizer(key) as client:
            mails = await wait_for_notices(client, "email", PEOPLE)
        assert await platform.stop() == 0
    unknown_attempts = sum(
        attempt["outcome"] == "unknown" for delivery in mails for attempt in delivery["attempts"]
    )
    messages = Counter((to[0], message_from_bytes(mail)["Message-ID"]) for _, to, mail, _ in server.accepted)
    assert len({delivery["notice"]["fact"] for delivery in mails}) == len(mails) == PEOPLE
    assert sorted(to for to, _ in messages) == [f"person{number}@example.org" for number in range(PEOPLE)]
    assert all(login == {"tls": True, "login": True} for *_, login in server.accepted)
    assert 1 <= received_before_kill <= messages.total() - len(messages) <= unknown_attempts
