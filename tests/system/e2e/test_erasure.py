"""Erasing a person destroys their keys and leaves nothing readable on disk, and the audit still passes.

Personal data in the log is stored in encrypted payloads, each under its own key in the vault.
"""

from __future__ import annotations

import asyncio
import json
import sqlite3
from contextlib import closing, suppress
from pathlib import Path

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from tests.support.clock import HANG_TIMEOUT_S
from tests.support.e2e.running import ServerProcess, key_of, person, until
from tests.support.replica.advice import follow_advice
from veltrix.domain.commands import Envelope
from veltrix.domain.limits import NEWEST_RULES
from veltrix.domain.orders.registration import EncryptedPayload
from veltrix.formats.encoding.wire import decode_command
from veltrix.formats.formatting.name_matching import fold_name, search_key

NAME, EMAIL = "Zwetschgenbaum Quirin", "quirin.zwetschgenbaum@example.org"


def _files_containing(directory: Path, needle: bytes) -> list[str]:
    return [str(path) for path in directory.rglob("*") if path.is_file() and needle in path.read_bytes()]


async def test_an_erased_person_is_readable_nowhere(platform: ServerProcess) -> None:
    """No file holds the name, the address or any key to the person's encrypted payloads."""
    key = await platform.key()
    event = await platform.open_event(key, one_per_email=False)
    body = person(1)
    body["contact"] |= {"name": NAME, "email": EMAIL}
    async with platform.public() as http:
        path = f"/v1/events/{event}/registrations"
        response = await http.post(path, json=body, headers={"idempotency-key": key_of(1)})
        duplicate = await http.post(path, json=body, headers={"idempotency-key": key_of(1)})
        second = await http.post(path, json=body, headers={"idempotency-key": key_of(2)})
        assert response.status_code == duplicate.status_code == second.status_code == 201
        other = await http.post(path, json=person(3), headers={"idempotency-key": key_of(3)})
        link = response.json()["link"]
    await until(lambda: len(platform.mails()) >= 3, "three mails")
    assert _files_containing(platform.directory / "spool", EMAIL.encode())
    keys_before = _vault_keys(platform.directory)

    async with platform.organizer(key) as client:
        erased = await client.post(f"/v1/events/{event}/erasures", json={"email": EMAIL})
        assert erased.status_code in (200, 201, 202, 204), erased.text
        spool = platform.directory / "spool"
        await until(lambda: not _files_containing(spool, EMAIL.encode()), "the spooled mails to be gone")
        shown = await client.get(f"/v1/registrations/{response.json()['registration']['id']}")
        assert shown.status_code == 200
        assert shown.json()["erased"] is True
        assert shown.json()["contact"] is None
    async with platform.public() as http:
        erased_view = await http.get(f"/v1/registrations/{link}")
        assert EMAIL not in erased_view.text
        other_view = await http.get(f"/v1/registrations/{other.json()['link']}")
        assert "person3@example.org" in other_view.text

    destroyed_keys = keys_before - _vault_keys(platform.directory)
    assert len(destroyed_keys) == 3, "expected one key per request, including the duplicate"
    for needle in (NAME.encode(), EMAIL.encode(), *destroyed_keys):
        assert _files_containing(platform.directory, needle) == []
    assert _count_readable_payloads(platform.directory, EMAIL) == 0
    assert _count_readable_payloads(platform.directory, "person3@example.org") == 1
    code, out = await platform.run("audit", "--json")
    assert code == 0, out
    assert json.loads(out)["verdict"] == "PASS"


async def test_no_file_reveals_a_person_who_was_listed_and_then_erased_from_all_events(
    platform: ServerProcess,
) -> None:
    """The name is in no file in any spelling that a search uses, and the job no longer has the address."""
    key = await platform.key()
    buyer, guest = person(1), person(2)
    buyer["contact"] |= {"name": NAME, "email": EMAIL}
    guest["seats"] = [guest["seats"][0] | {"attendee": {"name": NAME, "email": EMAIL}}]
    async with platform.public() as http:
        for number, body in enumerate((buyer, guest)):
            path = f"/v1/events/{await platform.open_event(key, slug=f'evening-{number}')}/registrations"
            assert (await http.post(path, json=body, headers={"idempotency-key": key_of(number)})).is_success
    await until(lambda: len(platform.mails()) >= 3, "three mails")
    keys_before = _vault_keys(platform.directory)

    async with platform.organizer(key) as client, asyncio.timeout(HANG_TIMEOUT_S):

        async def order_counts(text: str) -> list[int]:
            page = (await client.get("/v1/people", params={"q": text})).json()
            return (
                [found["orders"] for found in page["items"]] if page["complete"] else await order_counts(text)
            )

        assert await order_counts("zwetsch") == await order_counts(EMAIL) == [2]
        job = await client.post("/v1/people/erasures", json={"email": EMAIL})
        while job.json()["status"] != "done" or await order_counts("zwetsch"):
            await asyncio.sleep(0.1)
            job = await client.get(f"/v1/jobs/{job.json()['id']}")
        assert EMAIL not in job.text
        assert await order_counts("person2@example.org") == [1]
    await until(
        lambda: not _files_containing(platform.directory / "spool", b"Zwetsch"), "the mails to be gone"
    )

    destroyed_keys = keys_before - _vault_keys(platform.directory)
    assert len(destroyed_keys) >= 2
    spellings = [form(word).encode() for word in NAME.split() for form in (str, fold_name, search_key)]
    for needle in (*spellings, *destroyed_keys):
        assert _files_containing(platform.directory, needle) == []
    assert _count_readable_payloads(platform.directory, EMAIL, expected_total=3) == 0
    code, out = await platform.run("audit", "--json")
    assert code == 0, out


def _bounce_report(notice: str) -> bytes:
    """Return a mail server's bounce for the notice with this id."""
    text = f"""From: MAILER-DAEMON@mx.example
To: no-reply@veltrix.invalid
Subject: Undelivered Mail Returned to Sender
MIME-Version: 1.0
Content-Type: multipart/report; report-type=delivery-status; boundary=b

--b

I could not deliver your mail to {NAME} <{EMAIL}>.
--b
Content-Type: message/delivery-status

Reporting-MTA: dns; mx.example

Final-Recipient: rfc822; {EMAIL}
Action: failed
Status: 5.1.1
Diagnostic-Code: smtp; 550 5.1.1 <{EMAIL}> no such user

--b
Content-Type: text/rfc822-headers

To: {NAME} <{EMAIL}>
Message-ID: <{notice}@veltrix.invalid>

--b--
"""
    return text.replace("\n", "\r\n").encode()


def _vault_keys(directory: Path) -> set[bytes]:
    """Return every key in the vault, used or reserved."""
    database = sqlite3.connect(f"file:{directory / 'vault.db'}?mode=ro", uri=True)
    try:
        return {key for (key,) in database.execute("SELECT key FROM keys WHERE key IS NOT NULL")}
    finally:
        database.close()


def _rules_version(directory: Path) -> int:
    """Return the rules version of the first partition."""
    with closing(sqlite3.connect(f"file:{directory / 'ledger.db'}?mode=ro", uri=True)) as database:
        version: int = database.execute("SELECT rules_version FROM partitions").fetchone()[0]
        return version


def _copy(source: Path, target: Path) -> None:
    """Copy a SQLite database that may be in use."""
    with closing(sqlite3.connect(source)) as source_db, closing(sqlite3.connect(target)) as target_db:
        source_db.backup(target_db)


def _count_readable_payloads(directory: Path, email: str, expected_total: int = 4) -> int:
    """Count the log's payloads that still decrypt to data containing `email`.

    `expected_total` is the number of all payloads: one per registration request, plus one per guest in it.
    """
    keys = [AESGCM(key) for key in _vault_keys(directory)]
    database = sqlite3.connect(f"file:{directory / 'log.db'}?mode=ro", uri=True)
    try:
        values = [value for (value,) in database.execute("SELECT value FROM records ORDER BY id")]
    finally:
        database.close()
    payloads = [
        (envelope.event, payload)
        for envelope in map(decode_command, values)
        for payload in _payloads(envelope)
    ]
    assert len(payloads) == expected_total
    return sum(email.encode() in _decrypt(event, payload, keys) for event, payload in payloads)


def _payloads(envelope: Envelope) -> list[EncryptedPayload]:
    """Return a command's own encrypted payload and those of its guests."""
    guests = getattr(envelope.body, "guests", None) or ()
    payloads = [envelope.payload, *(guest.payload for guest in guests if guest is not None)]
    return [payload for payload in payloads if payload is not None]


def _decrypt(event: str, payload: EncryptedPayload, keys: list[AESGCM]) -> bytes:
    """Return the plaintext, or empty bytes if none of the keys fits."""
    associated_data = f"{event}\0{payload.command}\0{payload.key_id}\0{payload.form_version}".encode()
    for key in keys:
        with suppress(InvalidTag):
            nonce = payload.sealed[1:13]
            ciphertext = payload.sealed[13:]
            return key.decrypt(nonce, ciphertext, associated_data)
    return b""


async def test_erasure_leaves_no_trace_of_mails_exports_or_bounces(platform: ServerProcess) -> None:
    """The address stays suppressed, because the suppression is stored as a hash."""
    key = await platform.key()
    event = await platform.open_event(key, one_per_email=False)
    body = person(1)
    body["contact"] |= {"name": NAME, "email": EMAIL}
    template = {"subject": "In: {{ title }}", "text": "Dear {{ name }}, {{ seats }} {{ link }}"}
    async with platform.organizer(key) as client, platform.public() as http:
        saved = await client.put("/v1/templates/confirmed/en", json=template)
        assert saved.status_code == 200, saved.text
        path = f"/v1/events/{event}/registrations"
        order = (await http.post(path, json=body, headers={"idempotency-key": key_of(1)})).json()
        await until(lambda: len(platform.mails()) == 1, "the mail")
        assert b"Subject: In: Autumn evening" in platform.mails()[0].read_bytes()
        async with http.stream("GET", f"/v1/registrations/{order['link']}/stream") as stream:
            async for line in stream.aiter_lines():
                if EMAIL in line:
                    break
        shown = await http.get(f"/v1/registrations/{order['link']}/export")
        assert EMAIL in shown.text and NAME in shown.text
        export = (await client.get("/v1/people/export", params={"email": EMAIL})).json()
        assert export["events"][0]["decisions"][0]["data"]["name"] == NAME
        assert [notice["status"] for notice in export["events"][0]["notices"]] == ["unsent"]
        await client.post("/v1/templates/confirmed/en/preview", json={"event": event})
        await client.post("/v1/templates/confirmed/en/test", json={"to": EMAIL})
        await client.post("/v1/templates/confirmed/en/test", json={"to": "grace@example.org"})
        mia = {"name": "Mia", "role": "manager", "email": "mia@example.org"}
        await client.post("/v1/members", json=mia)
        await until(lambda: len(platform.mails()) == 4, "two test mails and the invitation")
        report = _bounce_report(export["events"][0]["notices"][0]["id"])
        bounced = await client.post("/v1/bounces", content=report, headers={"content-type": "message/rfc822"})
        assert bounced.status_code == 200, bounced.text
        erased = await client.post(f"/v1/events/{event}/erasures", json={"email": EMAIL})
        assert erased.status_code == 200, erased.text
        await until(lambda: len(platform.mails()) == 2, "the mails to be gone")
        assert not _files_containing(platform.directory / "spool", EMAIL.encode()), (
            "only others' mails may stay"
        )
        after = (await client.get("/v1/people/export", params={"email": EMAIL})).json()
        assert after["events"][0]["decisions"][0]["data"] is None
        assert NAME not in str(after)
        assert [(choice["category"], choice["reason"]) for choice in after["choices"]] == [("*", "bounce")]
        new_order = await http.post(path, json=body, headers={"idempotency-key": key_of(2)})
        assert new_order.status_code == 201

        async def notice_statuses() -> list[str]:
            response = await client.get(
                "/v1/notices", params={"registration": new_order.json()["registration"]["id"]}
            )
            return [notice["status"] for notice in response.json()["items"]]

        async with asyncio.timeout(HANG_TIMEOUT_S):
            while await notice_statuses() != ["suppressed"]:  # noqa: ASYNC110 - polls another process
                await asyncio.sleep(0.05)
        await client.post(f"/v1/events/{event}/erasures", json={"email": EMAIL})
        await until(
            lambda: _count_readable_payloads(platform.directory, EMAIL, expected_total=2) == 0,
            "the keys to be gone",
        )
    assert await platform.stop() == 0
    for needle in (NAME.encode(), EMAIL.encode(), b"zwetschgenbaum"):
        assert _files_containing(platform.directory, needle) == []
    code, out = await platform.run("audit", "--json")
    assert code == 0, out


async def test_erasing_a_guest_keeps_the_contact_and_survives_restoring_an_old_vault(
    platform: ServerProcess, tmp_path: Path
) -> None:
    """The order is sent twice, so the log has two payloads for the contact and two for the guest.

    `follow_advice` runs the repair command that the server suggests for the old vault.
    """
    key = await platform.key()
    event = await platform.open_event(key, one_per_email=False)
    await until(lambda: _rules_version(platform.directory) == NEWEST_RULES, "the newest rules")
    body = person(1)
    body["seats"] = [{"category": "std"}, {"category": "std", "attendee": {"name": NAME, "email": EMAIL}}]
    async with platform.public() as http, platform.organizer(key) as client:
        path = f"/v1/events/{event}/registrations"
        created = await http.post(path, json=body, headers={"idempotency-key": key_of(1)})
        assert created.status_code == 201, created.text
        link = created.json()["link"]
        retry = await http.post(path, json=body, headers={"idempotency-key": key_of(1)})
        assert retry.status_code == 201, retry.text
        await until(lambda: len(platform.mails()) == 2, "the mails to contact and guest")
        assert _files_containing(platform.directory / "spool", NAME.encode())
        _copy(platform.directory / "vault.db", tmp_path / "vault.db")
        erased = await client.post(f"/v1/events/{event}/erasures", json={"email": EMAIL})
        assert erased.status_code == 200, erased.text
        await until(lambda: not platform.mails(), "the mails that name the guest to be gone")
        assert "person1@example.org" in (await http.get(f"/v1/registrations/{link}")).text
        assert await platform.stop() == 0
    assert _count_readable_payloads(platform.directory, EMAIL) == 0
    assert _count_readable_payloads(platform.directory, "person1@example.org") == 2
    for needle in (NAME.encode(), EMAIL.encode()):
        assert _files_containing(platform.directory, needle) == []

    for file in platform.directory.glob("vault.db*"):
        file.unlink()
    _copy(tmp_path / "vault.db", platform.directory / "vault.db")
    assert _count_readable_payloads(platform.directory, EMAIL) == 2
    await follow_advice(platform)
    await platform.start()
    assert _count_readable_payloads(platform.directory, EMAIL) == 0
    async with platform.public() as http:
        assert "person1@example.org" in (await http.get(f"/v1/registrations/{link}")).text
    code, out = await platform.run("audit", "--json")
    assert code == 0, out
