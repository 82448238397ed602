"""Tests for organizers' own SMTP and IMAP accounts, and for mails that are only written to spool files
because no mail server is configured.

The harness runs the platform, a local SMTP server and a fake Microsoft token endpoint. `harness.save()`
stores an account for that server, `sent()` returns the mails that the server received, and `files()` the
spooled mails. A `Target` is the circuit breaker of a mail server, so `OPEN` means failing.
"""

from __future__ import annotations

import asyncio
import base64
from contextlib import closing, suppress
from datetime import datetime
from typing import NamedTuple

import icalendar
import msgspec
import pytest

from tests.support.console.browsing import Browser, link_in, running_console
from tests.support.messaging.accounts import mail_account_harness, until
from tests.support.messaging.bounces import NOTICE, dsn, recipient_status
from tests.support.messaging.harness import MESSAGE_TEXTS, SEND_NOW
from tests.support.messaging.microsoft import APP, SECRET, running_token_endpoint
from tests.support.notification.harness import SIGNER
from tests.support.notification.mail_server import MailServer, certificate, serving
from tests.support.notification.smtp import ACCEPTED, plain_mail
from tests.support.platform import EVENT, fast_settings, new_idempotency_key, order_body, running_platform
from veltrix.adapters.microsoft_tokens import MicrosoftTokens
from veltrix.app.service_settings import notification_config, smtp_of
from veltrix.config import load
from veltrix.domain.circuit_breakers import Target, TargetState
from veltrix.domain.mail.budget import MailBudget
from veltrix.features.messaging.mail_account_schemas import MailAccountIn, parse_account
from veltrix.ports.notification.accounts import (
    AccountFault,
    ImapServer,
    MailAccount,
    MailSecurity,
    MicrosoftApp,
    NoToken,
)
from veltrix.ports.notification.channel import Mail
from veltrix.services.notification.circuit_breaker import announce_transport
from veltrix.services.notification.mail.direct_mails import with_sender

pytestmark = pytest.mark.extended

LARGE_CAPACITY = {"pools": [{"key": "main", "capacity": 50}]}


@pytest.fixture(autouse=True)
def _quick_polls(monkeypatch):
    monkeypatch.setattr("veltrix.services.notification.admin_actions.ACTION_POLL_S", 0.02)
    monkeypatch.setattr("veltrix.services.notification.dispatcher.NOTICE_POLL_S", 0.05)
    monkeypatch.setattr("veltrix.features.messaging.mail_backlog.MAIL_BUDGET_POLL_MS", 100)


class FieldError(NamedTuple):
    """A validation error: the JSON pointer of the field, and what is wrong with it."""

    field: str
    fault: str


def field_error(response) -> FieldError:
    assert response.status_code == 422, response.text
    (error,) = response.json()["errors"]
    return FieldError(error["field"], error["fault"])


async def other_organizers_event(platform) -> str:
    client = platform.client(await platform.new_key("write", organizer="other"))
    headers = {"idempotency-key": new_idempotency_key()}
    event = (await client.post("/v1/events", json=EVENT, headers=headers)).json()["id"]
    await client.post(f"/v1/events/{event}/open", headers={"idempotency-key": new_idempotency_key()})
    return event


async def test_spooled_mail_is_never_shown_as_sent(tmp_path):
    async with mail_account_harness(tmp_path) as harness:
        platform = harness.platform
        event = await harness.platform.open_event()
        registration = (await platform.register(event, order_body())).json()["registration"]["id"]
        await until(harness.files)
        path = f"/v1/events/{event}/messages"
        message = (
            await platform.organizer.post(path, json={"texts": MESSAGE_TEXTS, "send": SEND_NOW})
        ).json()["message"]["id"]

        async def deliveries():
            return (await platform.organizer.get(f"{path}/{message}")).json()["deliveries"]

        async def is_written():
            history = (await platform.organizer.get(f"/v1/registrations/{registration}/history")).json()[
                "items"
            ]
            states = {entry["status"] for entry in history if entry["kind"] == "mail"}
            return (await deliveries())["unsent"] == 1 and states == {"unsent"}

        await until(is_written)
        assert (await deliveries())["delivered"] == 0
        assert await harness.status() == {"state": "not_set_up", "waiting": 1}
        browser = await harness.sign_in()
        overview = await browser.open(f"/console/events/{event}")
        assert "Mail doesn’t work." in await browser.open("/console")
        assert "Mail is not set up" in overview.partition("Needs you")[2].partition("</li>")[0]
        assert ">not sent<" in await browser.open(f"/console/events/{event}/messages")
        assert "No e-mail was sent" in await Browser(platform.client()).open(
            "/console/sign-in?done=link_mailed"
        )
        assert (await platform.organizer.post("/v1/mail-status/catch-ups")).status_code == 409


async def test_mail_state_follows_the_transport_announced_by_the_notification_service():
    async with running_platform(fast_settings(mail_leaves=False)) as platform:
        states = platform.service.foundation.mail_states
        assert await states.deployment_state() == "not_set_up"
        await announce_transport(platform.notices, platform.notices, "smtp")
        assert await states.deployment_state() == "working"
        await platform.notices.change_target(Target("email", TargetState.OPEN))
        assert await states.of("acme") == "failing"
        await announce_transport(platform.notices, platform.notices, "spool")
        assert await states.deployment_state() == "not_set_up"


async def test_new_account_sends_mail_and_catch_up_resends_spooled_tickets_once(tmp_path):
    """A catch-up sends the tickets that were only spooled.

    Bo has cancelled, so only Ada's ticket is waiting.
    """
    async with mail_account_harness(tmp_path) as harness:
        platform = harness.platform
        event = await harness.platform.open_event()
        await platform.organizer.put("/v1/branding", json={"name": "Töpferei", "contact": "hi@example.org"})
        await platform.register(event, order_body("Ada"))
        link = (await platform.register(event, order_body("Bo"))).json()["link"]
        await platform.public.post(
            f"/v1/registrations/{link}/cancel", headers={"idempotency-key": new_idempotency_key()}
        )
        await until(lambda: len(harness.files()) == 3)
        saved = await harness.save()
        assert saved.json()["security"] == "starttls"
        assert "secret" not in saved.text + (await platform.organizer.get("/v1/mail-account")).text
        assert b"secret" not in (await platform.documents.document("acme", "mail_account", "account")).content
        await platform.register(event, order_body("Cy"))
        await until(harness.sent)
        assert await harness.status() == {"state": "working", "waiting": 1}
        for _ in range(2):
            assert (await platform.organizer.post("/v1/mail-status/catch-ups")).json()["waiting"] == 0
        await until(lambda: len(harness.sent()) == 2)
        response = await platform.organizer.post("/v1/mail-account/tests", json={"to": "me@example.org"})
        assert response.status_code == 204
        assert [recipients[0].partition("@")[0] for _, recipients, *_ in harness.server.accepted] == [
            "cy",
            "ada",
            "me",
        ]
        assert {sender for sender, *_ in harness.server.accepted} == {"box@pottery.example.org"}
        headers = {(mail["from"], mail["reply-to"]) for mail in harness.sent()}
        assert headers == {("Töpferei <box@pottery.example.org>", "Töpferei <hi@example.org>")}
        assert "sends no e-mails" not in (await platform.public.get(f"/e/{event}")).text
        assert len(harness.files()) == 3


async def test_invalid_account_is_rejected_with_an_error_on_the_field(tmp_path):
    async with mail_account_harness(tmp_path) as harness, serving(MailServer()) as plain:
        for changes, field, expected_text in (
            ({"password": "wrong"}, "/password", "refused the user name or password"),
            ({"host": "nowhere.test"}, "/host", "no server has this name"),
            ({"host": "smtp://a b"}, "/host", "no server has this name"),
            ({"host": "alias.test"}, "/host", "certificate"),
            ({"security": "tls"}, "/security", "encryption"),
            ({"port": plain.port}, "/security", "encryption"),
        ):
            error_field, text = field_error(await harness.save(**changes))
            assert error_field == field, (changes, text)
            assert expected_text in text, (changes, text)
        assert (await harness.platform.organizer.get("/v1/mail-account")).status_code == 409
        await harness.save()
        harness.server.answers["MAIL"] = "553 5.7.1 not yours"
        response = await harness.platform.organizer.post(
            "/v1/mail-account/tests", json={"to": "me@example.org"}
        )
        assert field_error(response).field == "/sender"


async def test_stored_password_is_not_reused_when_connection_settings_change(tmp_path):
    async with mail_account_harness(tmp_path) as harness:
        await harness.save()
        assert (await harness.save(password="", sender="new@example.org")).status_code == 200
        connections = harness.server.connections
        for changes in (
            {"host": "alias.test"},
            {"security": "none"},
            {"username": "other"},
            {"microsoft": APP},
            {"imap": {"host": "127.0.0.1", "port": harness.server.port}},
        ):
            assert field_error(await harness.save(password="", **changes)).field == "/password"
        async with serving(MailServer()) as other:
            assert field_error(await harness.save(password="", port=other.port)).field == "/password"
        assert (harness.server.connections, other.connections) == (connections, 0)


async def test_mail_accounts_can_reach_only_the_networks_allowed_for_webhooks(tmp_path):
    async with mail_account_harness(tmp_path, networks=()) as harness:
        platform = harness.platform
        for host in ("127.0.0.1", "alias.test"):
            assert "may not connect" in field_error(await harness.save(host=host)).fault
        stored = MailAccount(security=MailSecurity.STARTTLS, **harness.account | {"host": "alias.test"})
        inbox = msgspec.structs.replace(stored, imap=ImapServer(stored.host, stored.port, stored.security))
        assert (
            await platform.notification_ports.mail_servers.read_reports(inbox, None) is AccountFault.FORBIDDEN
        )
        with pytest.raises(NoToken, match="not allowed"):
            await MicrosoftTokens(harness.microsoft.url, (), MicrosoftApp(**APP), SECRET).current()
        assert harness.microsoft.requests == 0
        await platform.service.foundation.stores.mail_accounts.save("acme", stored)
        await platform.register(await platform.open_event(), order_body())

        async def is_requeued():
            notices = (await platform.organizer.get("/v1/notices", params={"channel": "email"})).json()[
                "items"
            ]
            return notices and notices[0]["status"] == "pending" and "loopback" in notices[0]["detail"]

        await until(is_requeued)
        assert (harness.server.connections, harness.files()) == (0, [])


async def test_hanging_account_does_not_delay_other_organizers(tmp_path):
    """Twelve mails are more than the deployment may have in flight at once."""
    async with mail_account_harness(tmp_path) as harness:
        platform = harness.platform
        event = await harness.platform.open_event(**LARGE_CAPACITY)
        await harness.save()
        harness.server.hang = "MAIL"
        for number in range(12):
            await platform.register(event, order_body(f"Ada{number}"))
        await harness.server.reached.wait()
        await platform.register(await other_organizers_event(platform), order_body("Bo"))
        await until(harness.files)
        assert not harness.sent()
        harness.server.release.set()
        await until(lambda: len(harness.sent()) == 12)


async def test_mails_of_a_failing_account_use_the_default_transport_after_its_removal(tmp_path, monkeypatch):
    monkeypatch.setattr("veltrix.services.notification.retry.MAIL_RETRY_JITTER", 0.0)
    monkeypatch.setattr("veltrix.services.notification.retry.delay_ms", lambda *_: 20)
    async with mail_account_harness(tmp_path) as harness:
        platform = harness.platform
        await harness.save()
        harness.server.answers["MAIL"] = "535 5.7.8 no"
        await platform.register(await platform.open_event(), order_body())

        async def is_failing():
            return (await harness.status())["state"] == "failing"

        await until(is_failing)
        assert [target.name for target in await platform.notices.targets()] == ["email:acme"]
        assert (await platform.organizer.delete("/v1/mail-account")).status_code == 204
        await until(harness.files)


async def test_sign_in_link_sent_through_an_account_opens_only_that_team(tmp_path):
    """The user belongs to two organizers' teams. The deployment's own mail (the file) offers both."""
    async with mail_account_harness(tmp_path) as harness:
        await harness.sign_in(), await harness.sign_in(organizer="other")
        await harness.save()
        browser = Browser(harness.platform.client())
        await browser.open("/console/sign-in")
        assert "on its way" in await browser.send({"email": "owner@example.org"})
        await until(lambda: harness.sent() and harness.files())
        (sent,), (written,) = harness.sent(), harness.files()
        assert (await browser.open(link_in(written))).count('name="member"') == 2
        assert (await browser.open(link_in(sent))).count('name="member"') == 1


@pytest.mark.parametrize("name", ["{}", "Acme <{}>", '"a <b@c>" <{}>', "=?utf-8?b?w6Q=?=\r\n <{}>"])
def test_with_sender_rewrites_headers_but_not_the_body(name):
    content = "To: a@b.org\r\nFrom: " + name + "\r\nMessage-ID: <n@{}>\r\n\r\nFrom: x@y.org\r\n"
    mail = Mail("n", "bounces@old.org", "a@b.org", content.format("x@old.org", "old.org").encode())
    expected = content.format("me@new.org", "new.org").encode()
    assert with_sender(mail, "me@new.org") == Mail("n", "me@new.org", "a@b.org", expected)


async def test_calendar_replies_go_to_the_account(tmp_path):
    """The first registration caches the mail text with the deployment's address, which must not be reused."""
    async with mail_account_harness(tmp_path) as harness:
        event = await harness.platform.open_event()
        await harness.platform.register(event, order_body())
        await until(harness.files)
        await harness.save()
        await harness.platform.register(event, order_body())
        await until(harness.sent)
        (mail,) = harness.sent()
        (entry,) = icalendar.Calendar.from_ical(next(mail.iter_attachments()).get_content()).events
        assert mail["from"].addresses[0].addr_spec == entry["organizer"].email == harness.account["sender"]
        assert mail["message-id"].endswith("@pottery.example.org>")


async def test_pasted_password_has_spaces_normalized_and_invisible_characters_rejected(tmp_path):
    body = MailAccountIn("smtp.example.org", "a@example.org", "abcd\u00a0efgh")
    assert parse_account(body, None, ()).password == "abcd efgh"
    async with mail_account_harness(tmp_path) as harness:
        assert field_error(await harness.save(password="sec\ue000ret")) == (
            "/password",
            "contains an invisible character",
        )


async def test_microsoft_oauth_reports_invalid_settings_and_reuses_its_token(tmp_path):
    async with mail_account_harness(tmp_path) as harness:
        harness.server.answers["AUTH"] = "550 5.7.30 Basic authentication is not supported."
        assert "OAuth" in (await harness.save()).text
        assert field_error(await harness.save(microsoft=APP)) == ("/password", "Microsoft refused the app")
        assert (
            field_error(await harness.save(microsoft=APP | {"tenant": "../x"})).field == "/microsoft/tenant"
        )
        assert (
            field_error(await harness.save(microsoft=APP | {"tenant": "\x03?"})).field == "/microsoft/tenant"
        )
        assert (
            "this mailbox"
            in field_error(await harness.save(microsoft=APP, password=SECRET, username="other")).fault
        )
        saved = await harness.save(microsoft=APP, password=SECRET)
        assert saved.json()["microsoft"] == APP
        assert SECRET not in saved.text
        event = await harness.platform.open_event(**LARGE_CAPACITY)
        requests = harness.microsoft.requests
        harness.server.closes = True
        await harness.invite(event, "ada@example.org", "bo@example.org")
        await harness.until_invitations(event, sent=2)
        assert harness.microsoft.requests == requests + 1
        harness.microsoft.tokens.clear()
        await harness.invite(event, "cy@example.org")
        await harness.until_invitations(event, sent=3)


async def test_an_expired_token_is_renewed():
    async with running_token_endpoint() as microsoft:
        microsoft.lifetime_s = 0
        tokens = MicrosoftTokens(microsoft.url, ["127.0.0.1/32"], MicrosoftApp(**APP), SECRET)
        assert [await tokens.current(), await tokens.current()] == microsoft.tokens


async def test_imap_signs_in_with_a_token_and_fetches_only_reports(tmp_path):
    """Like Exchange, the fake server sends each UID after the body section.

    Message 2 is a read receipt and must not be fetched.
    """
    commands: list[str] = []
    types = (
        b"text/plain",
        b"multipart/report; report-type=disposition-notification",
        b'multipart/report;\r\n report-type="delivery-status"',
    )
    replies = {
        "CAPABILITY": b"* CAPABILITY IMAP4rev1 AUTH=XOAUTH2\r\n",
        "EXAMINE": b"* 3 EXISTS\r\n* OK [UIDVALIDITY 7] fine\r\n",
        "UID SEARCH": b"* SEARCH 1 2 3\r\n",
        "UID FETCH 1,2,3": b"".join(
            b"* %d FETCH (BODY[HEADER.FIELDS (CONTENT-TYPE)] {%d}\r\n%s UID %d)\r\n"
            % (uid, len(text), text, uid)
            for uid, text in enumerate(types, 1)
        ),
        "UID FETCH 3": b"* 3 FETCH (BODY[]<0> {999999999999}\r\n",
    }

    async def serve(reader, writer):
        writer.write(b"* OK ready\r\n")
        with closing(writer), suppress(ConnectionError):
            while line := await reader.readline():
                tag, command = line.decode().strip().split(" ", 1)
                if command == "AUTHENTICATE XOAUTH2":
                    writer.write(b"+ \r\n")
                    command = base64.b64decode(await reader.readline()).decode()
                commands.append(command)
                writer.writelines(
                    [
                        *(data for name, data in replies.items() if command.startswith(name)),
                        f"{tag} OK done\r\n".encode(),
                    ]
                )

    async with (
        await asyncio.start_server(serve, "127.0.0.1", 0) as server,
        mail_account_harness(tmp_path) as harness,
    ):
        imap = {"host": "127.0.0.1", "port": server.sockets[0].getsockname()[1], "security": "none"}
        assert (await harness.save(microsoft=APP, password=SECRET, imap=imap)).status_code == 200

        async def is_unreadable():  # the report is too large
            return (await harness.status()).get("bounces_unreadable")

        await until(is_unreadable)
        assert f"user=tickets\1auth=Bearer {harness.microsoft.tokens[-1]}\1\1" in commands
        assert [command.split()[2] for command in commands if "BODY.PEEK[]" in command] == ["3"]
        assert "Cannot be read" in await (await harness.sign_in()).open("/console/mail-account")


async def test_microsoft_inbox_refusal_is_reported_as_a_missing_permission(tmp_path):
    """Microsoft accepts the token, and refuses only the next command."""

    async def serve(reader, writer):
        writer.write(b"* OK ready\r\n")
        with closing(writer), suppress(ConnectionError):
            while line := await reader.readline():
                tag, command = line.split()[:2]
                if command == b"CAPABILITY":
                    writer.write(b"* CAPABILITY IMAP4rev1 AUTH=XOAUTH2\r\n")
                writer.write(tag + (b" BAD not connected\r\n" if command == b"EXAMINE" else b" OK done\r\n"))

    async with (
        await asyncio.start_server(serve, "127.0.0.1", 0) as server,
        mail_account_harness(tmp_path) as harness,
    ):
        imap = {"host": "127.0.0.1", "port": server.sockets[0].getsockname()[1], "security": "none"}
        assert "may not use" in (await harness.save(microsoft=APP, password=SECRET, imap=imap)).text


def test_limits_are_prefilled_for_known_providers():
    """Explicit limits take precedence, and stored limits are kept while the host is unchanged."""

    def parse(host, stored=None, **fields):
        body = {"host": host, "sender": "a@example.org", "password": "secret", **fields}
        return parse_account(msgspec.convert(body, MailAccountIn), stored, ())

    assert not parse("smtp.example.org").budget
    assert parse("smtp.ionos.de").budget == MailBudget(per_hour=50)
    stored = parse("smtp.office365.com", sending_limits={"per_day": 0, "per_hour": 99})
    assert (
        stored.budget
        == parse("smtp.office365.com", stored).budget
        == MailBudget(per_minute=30, per_hour=99, per_day=0)
    )
    assert parse("SMTP.gmail.com", stored).budget == MailBudget(per_day=500)


async def test_invitations_leave_quota_for_tickets_and_forecast_their_completion(tmp_path):
    """Of ten mails a day, bulk mail may use eight and tickets nine. A forecast of None means no delay."""
    async with mail_account_harness(tmp_path) as harness:
        platform = harness.platform
        event = await harness.platform.open_event(**LARGE_CAPACITY)
        browser = await harness.sign_in()
        await harness.save(sending_limits={"per_day": 10})

        async def forecast_days(mails: int, bulk: str = "true") -> int | None:
            forecast = await platform.organizer.get(f"/v1/mail-forecast?mails={mails}&bulk={bulk}")
            finishes_at = forecast.json()["finishes_at"]
            return finishes_at and round(
                (datetime.fromisoformat(finishes_at).timestamp() - platform.clock.now_ms() / 1000) / 86_400
            )

        assert [await forecast_days(mails) for mails in (8, 9, 17)] == [None, 1, 2]
        assert [await forecast_days(mails, bulk="false") for mails in (9, 10)] == [None, 1]
        addresses = [f"guest{number}@example.org" for number in range(12)]
        await browser.open(f"/console/events/{event}/invite")
        form = browser.hidden_fields() | {"addresses": "\n".join(addresses)}
        preview = await browser.client.post(f"/console/events/{event}/invite", data=form)
        assert "(10 a day), and tickets go first" in preview.text
        await harness.invite(event, *addresses)
        await harness.until_invitations(event, sent=8, waiting=4)
        await platform.register(event, order_body("Ada"))
        await until(lambda: len(harness.sent()) == 9)
        _, recipients, *_ = harness.server.accepted[-1]
        assert recipients == ["ada@example.org"]
        page = await browser.open(f"/console/events/{event}/invitations")
        assert "The last e-mail leaves" in page
        assert "Remind" not in page
        path = f"/v1/events/{event}/messages"
        sent = await platform.organizer.post(path, json={"texts": MESSAGE_TEXTS, "send": SEND_NOW})
        message = sent.json()["message"]["id"]

        async def is_waiting():
            return (await platform.organizer.get(f"{path}/{message}")).json()["deliveries"]["waiting"] == 1

        await until(is_waiting)
        assert "The last e-mail leaves" in await browser.open(f"/console/events/{event}/messages/{message}")
        assert [await forecast_days(mails) for mails in (3, 4)] == [1, 2]
        await browser.open("/console/mail-account?edit=1")
        fields = {name: str(value) for name, value in harness.account.items()}
        assert "1,000 a day" in await browser.send(fields | {"sending_limits.per_day": "1000"})
        await harness.until_invitations(event, sent=12)


async def test_a_refused_invitation_is_shown_and_not_reminded(tmp_path):
    async with mail_account_harness(tmp_path) as harness:
        event = await harness.platform.open_event()
        await harness.save()
        harness.server.answers["RCPT"] = "550 5.1.1 User unknown"
        await harness.invite(event, "gone@example.org")
        assert (await harness.until_invitations(event, undeliverable=1))["counts"]["to_remind"] == 0
        assert (
            "undeliverable"
            in (await harness.platform.organizer.get(f"/v1/events/{event}/invitation-export")).text
        )
        browser = await harness.sign_in()
        path = f"/console/events/{event}/invitations?delivery="
        assert "gone@" in await browser.open(path + "undeliverable")
        assert "gone@" not in await browser.open(path + "sent")


@pytest.mark.parametrize(
    ("step", "smtp_reply"),
    [
        pytest.param("RCPT", "450 Mail send limit exceeded.", id="GMX"),
        pytest.param("DATA", "550 5.4.6 Unusual sending activity detected.", id="Zoho"),
        pytest.param("DATA", "421 Domain example.org is not allowed to send", id="Mailgun"),
        pytest.param("AUTH", "451 Authentication failed: Maximum credits exceeded", id="SendGrid"),
    ],
)
async def test_ticket_mail_deferred_by_a_provider_limit_is_shown_and_sent_later(tmp_path, step, smtp_reply):
    async with mail_account_harness(tmp_path) as harness:
        event = await harness.platform.open_event()
        browser = await harness.sign_in()
        await harness.save()
        harness.server.answers[step] = smtp_reply
        await harness.platform.register(event, order_body("Ada"))

        async def is_deferred():
            return (await harness.status()).get("deferred") == 1

        await until(is_deferred)
        page = await browser.open("/console/mail-account")
        assert "not accepted 1 e-mail yet" in page
        assert "Mail works" not in page
        assert "sending limit" in await browser.send({"action": "test"})
        harness.server.answers.clear()
        assert "Mail works" in await browser.send({"action": "test"})
        await until(
            lambda: ["ada@example.org"] in [recipients for _, recipients, *_ in harness.server.accepted]
        )


async def test_a_repaired_account_is_not_called_failing():
    """The notification service closes the circuit breaker only after the page is shown."""
    async with running_console() as (platform, _, sign_in):
        account = {"host": "mail.example.org", "sender": "club@example.org", "password": "secret"}
        await platform.notices.change_target(Target("email:acme", TargetState.OPEN))
        await platform.organizer.put("/v1/mail-account", json=account)
        browser = await sign_in()
        assert "not accepting mail" in await browser.open("/console/mail-account")
        assert "not accepting mail" not in await browser.send(account)


async def test_operator_smtp_settings_support_oauth_and_sending_limits(tmp_path):
    async with (
        running_token_endpoint() as microsoft,
        serving(MailServer(tokens=microsoft.tokens), tls=certificate(tmp_path)[0], login=True) as server,
    ):
        smtp = {
            "host": "127.0.0.1",
            "port": server.port,
            "ca_file": tmp_path / "mail.pem",
            "username": "tickets",
            "password": SECRET,
            "microsoft_tenant": APP["tenant"],
            "microsoft_client_id": APP["client_id"],
            "microsoft_url": microsoft.url,
            "mails_per_minute": 1,
            "mails_per_hour": 2,
            "mails_per_day": 3,
        }
        environ = {f"VELTRIX_SMTP_{name.upper()}": str(value) for name, value in smtp.items()} | {
            "VELTRIX_NOTIFICATION_SENDER": "tickets@example.org",
            "VELTRIX_WEBHOOKS_ALLOW_NETWORKS": "127.0.0.1/32",
            "VELTRIX_DATA_DIRECTORY": str(tmp_path),
        }
        config = load(environ=environ, system=tmp_path / "none.toml").config
        assert notification_config(config, None, SIGNER).mail_budget == MailBudget(
            per_minute=1, per_hour=2, per_day=3
        )
        channel = smtp_of(config)
        try:
            assert await channel.send(plain_mail()) == ACCEPTED
        finally:
            await channel.close()


async def test_a_bounce_may_arrive_before_the_acceptance(tmp_path):
    """The server has the mail, but has not responded yet."""
    async with mail_account_harness(tmp_path) as harness:
        event = await harness.platform.open_event()
        await harness.save()
        harness.server.mute = True
        await harness.invite(event, "ada@example.org")
        await harness.server.reached.wait()
        report = dsn(recipient_status("5.2.2")).replace(
            NOTICE.encode(), harness.sent()[0]["x-veltrix-notice"].encode()
        )
        (await harness.platform.organizer.post("/v1/bounces", content=report)).raise_for_status()
        await harness.until_invitations(event, undeliverable=1)
        harness.server.release.set()
        await harness.until_invitations(event, undeliverable=1)


@pytest.mark.parametrize("status", ["5.7.233", "5.1.90"])
async def test_a_mail_is_retried_after_a_bounce_reports_a_sending_limit(tmp_path, monkeypatch, status):
    monkeypatch.setattr("veltrix.services.notification.admin_actions.SENDING_LIMIT_RETRY_MS", 50)
    monkeypatch.setattr("veltrix.features.messaging.bounces.SENDING_LIMIT_ATTEMPTS", 2)
    async with mail_account_harness(tmp_path) as harness:
        event = await harness.platform.open_event()
        await harness.save()
        await harness.invite(event, "ada@example.org")
        await until(harness.sent)
        report = dsn(recipient_status(status)).replace(
            NOTICE.encode(), harness.sent()[0]["x-veltrix-notice"].encode()
        )
        assert not (await harness.platform.organizer.post("/v1/bounces", content=report)).json()["suppressed"]
        await until(lambda: len(harness.sent()) == 2)
        (await harness.platform.organizer.post("/v1/bounces", content=report)).raise_for_status()
        await harness.until_invitations(event, undeliverable=1)
