"""Tests of `WebhookPoster`, the webhook HTTP client, against local receivers.

A receiver records each request and verifies its signature. It responds with 204, unless it is given a
behaviour from the module `acts`. The outcome (`attempt.sent`) is ACCEPTED, NOT_SENT (safe to retry), REFUSED
(final) or UNKNOWN (the receiver may have processed the request).
"""

from __future__ import annotations

import asyncio
import itertools
import json
import socket
import ssl
import time
from email.utils import formatdate

import pytest
from standardwebhooks import WebhookAsymmetric

from tests.support.notification.harness import SeededRandomBytes
from tests.support.webhook import receiver as acts
from tests.support.webhook.receiver import SECRET, aborting_server, running_receiver
from veltrix.adapters.outbound.addresses import AddressPolicy
from veltrix.adapters.outbound.guard import Guard
from veltrix.adapters.webhook import HostResolver, WebhookDestinations, WebhookPoster
from veltrix.domain import limits
from veltrix.domain.values import replace
from veltrix.features.messaging.webhook_endpoints import new_secret, verification_key
from veltrix.ports.notification.channel import SendOutcome, WebhookPost
from veltrix.ports.notification.settings import Scheme

pytestmark = pytest.mark.extended

LOOPBACK = ("127.0.0.0/8", "::1/128")
BODY = b'{"specversion":"1.0","id":"0-1"}'
TRACE = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
_numbers = itertools.count(1)


def make_post(url: str, **changes) -> WebhookPost:
    """Return a webhook request with a new id. `changes` overrides its fields."""
    post = WebhookPost(
        notice=f"ntc_{next(_numbers):032x}",
        endpoint="ep_" + "0" * 32,
        url=url,
        body=BODY,
        secrets=(SECRET,),
        at_s=int(time.time()),
        trace=TRACE,
    )
    return replace(post, **changes)


@pytest.fixture
async def poster():
    """A poster that may post to loopback without TLS."""
    webhook_poster = WebhookPoster(LOOPBACK)
    yield webhook_poster
    await webhook_poster.close()


@pytest.fixture
async def short_timeout_poster(idle_time):
    """A poster with a three-second timeout, for receivers that never respond."""
    webhook_poster = WebhookPoster(LOOPBACK, timeout_s=3.0)
    yield webhook_poster
    await webhook_poster.close()


async def test_post_follows_standard_webhooks_format(poster):
    async with running_receiver() as receiver:
        post = make_post(receiver.url)
        attempt = await poster.post(post)
    assert (attempt.sent, attempt.code, attempt.gone) == (SendOutcome.ACCEPTED, 204, False)
    assert attempt.latency_s is not None
    headers, body = receiver.requests[0]
    assert receiver.invalid_signatures == 0
    assert body == BODY
    assert headers["webhook-id"] == post.notice
    assert headers["content-type"] == "application/cloudevents+json"
    assert headers["traceparent"] == TRACE
    assert headers["content-length"] == str(len(BODY))
    assert "cookie" not in headers


async def test_v2a_post_verifies_with_public_key_of_endpoint(poster):
    """The scheme "v2a" has the Ed25519 signatures that the Standard Webhooks libraries verify."""
    secret = new_secret(Scheme.V2A, SeededRandomBytes())
    async with running_receiver() as receiver:
        post = make_post(receiver.url, secrets=(SECRET, secret))
        assert (await poster.post(post)).sent is SendOutcome.ACCEPTED
    headers, body = receiver.requests[0]
    reference_verifier = WebhookAsymmetric(post.endpoint, [verification_key(secret)])
    assert reference_verifier.verify(body, dict(headers)) == json.loads(BODY)


async def test_retry_keeps_webhook_id_and_has_new_timestamp(poster):
    async with running_receiver(acts.respond_with(500)) as receiver:
        post = make_post(receiver.url)
        await poster.post(post)
        await poster.post(replace(post, at_s=post.at_s + 7))
    (first, _), (second, _) = receiver.requests
    assert first["webhook-id"] == second["webhook-id"]
    assert int(second["webhook-timestamp"]) - int(first["webhook-timestamp"]) == 7
    assert receiver.invalid_signatures == 0


@pytest.mark.parametrize(
    ("status", "sent"),
    [
        (200, SendOutcome.ACCEPTED),
        (202, SendOutcome.ACCEPTED),
        (299, SendOutcome.ACCEPTED),
        (304, SendOutcome.NOT_SENT),
        (400, SendOutcome.NOT_SENT),
        (401, SendOutcome.NOT_SENT),
        (404, SendOutcome.NOT_SENT),
        (409, SendOutcome.NOT_SENT),
        (410, SendOutcome.REFUSED),
        (429, SendOutcome.NOT_SENT),
        (500, SendOutcome.NOT_SENT),
        (503, SendOutcome.NOT_SENT),
    ],
)
async def test_2xx_is_accepted_410_is_final_and_other_statuses_are_retryable(poster, status, sent):
    async with running_receiver(acts.respond_with(status, "because")) as receiver:
        attempt = await poster.post(make_post(receiver.url))
    assert (attempt.sent, attempt.code) == (sent, status)
    assert attempt.gone is (status == 410)
    assert attempt.excerpt == ("" if status == 304 else "because")  # a 304 response has no body
    assert len(receiver.ids) == 1


async def test_a_redirect_is_not_followed(poster):
    async with (
        running_receiver() as elsewhere,
        running_receiver(acts.respond_with(307, location=elsewhere.url)) as receiver,
    ):
        attempt = await poster.post(make_post(receiver.url))
    assert (attempt.sent, attempt.code) == (SendOutcome.NOT_SENT, 307)
    assert elsewhere.requests == []


@pytest.mark.parametrize("status", [429, 503])
async def test_retry_after_is_parsed_as_seconds_or_date(poster, status):
    cases = [("120", 120.0), (formatdate(time.time() + 90, usegmt=True), 90.0), ("soon", None), ("-5", None)]
    cases.append(("Mon, 01 Jan 99999999999 00:00:00 GMT", None))  # the year is out of range
    for value, wait_s in cases:
        async with running_receiver(acts.respond_with(status, retry_after=value)) as receiver:
            attempt = await poster.post(make_post(receiver.url))
        assert attempt.retry_after_s == (None if wait_s is None else pytest.approx(wait_s, abs=2.0))


async def test_response_timeout_has_unknown_outcome(short_timeout_poster):
    async with running_receiver(acts.hang) as receiver:
        attempt = await short_timeout_poster.post(make_post(receiver.url))
    assert (attempt.sent, attempt.code) == (SendOutcome.UNKNOWN, None)
    assert len(receiver.ids) == 1


@pytest.mark.parametrize("behaviour", [acts.reset, acts.close_after_body, acts.drip(status_line=True)])
async def test_connection_lost_after_request_body_has_unknown_outcome(short_timeout_poster, behaviour):
    async with running_receiver(behaviour) as receiver:
        attempt = await short_timeout_poster.post(make_post(receiver.url))
    assert attempt.sent is SendOutcome.UNKNOWN
    assert len(receiver.ids) == 1


async def test_immediately_closed_connection_is_not_accepted(poster):
    async with aborting_server() as url:
        attempt = await poster.post(make_post(url))
    assert attempt.sent in (SendOutcome.UNKNOWN, SendOutcome.NOT_SENT)


async def test_non_http_response_has_unknown_outcome(poster):

    async def respond(reader, writer):
        await reader.readuntil(b"}")
        writer.write(b"220 mail.example ESMTP\r\n")
        await writer.drain()
        writer.close()

    server = await asyncio.start_server(respond, "127.0.0.1", 0)
    async with server:
        attempt = await poster.post(make_post(f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}/"))
    assert attempt.sent is SendOutcome.UNKNOWN


async def test_endless_headers_are_cut_off(poster):
    sent_bytes = 0

    async def respond(reader, writer):
        nonlocal sent_bytes
        await reader.readuntil(b"}")
        writer.write(b"HTTP/1.1 200 OK\r\n")
        try:
            while sent_bytes < 200_000_000:
                block = b"".join(b"x-%d: %s\r\n" % (sent_bytes + n, b"y" * 1000) for n in range(64))
                writer.write(block)
                await writer.drain()
                sent_bytes += len(block)
        except OSError:
            pass
        writer.close()

    server = await asyncio.start_server(respond, "127.0.0.1", 0)
    async with server:
        attempt = await poster.post(make_post(f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}/"))
    assert attempt.sent is SendOutcome.UNKNOWN
    assert sent_bytes < 50_000_000


async def test_huge_success_response_is_accepted_without_reading_it_all(poster):
    async with running_receiver() as receiver:
        receiver.behaviour = receiver.endless
        attempt = await poster.post(make_post(receiver.url))
        assert (attempt.sent, attempt.code) == (SendOutcome.ACCEPTED, 200)
        assert attempt.excerpt == "x" * limits.WEBHOOK_EXCERPT_BYTES
    assert receiver.streamed_bytes < 64 * 1024**2


async def test_large_error_response_is_truncated_to_excerpt(poster):
    async with running_receiver(acts.respond_with(500, "no" * 5_000_000)) as receiver:
        attempt = await poster.post(make_post(receiver.url))
        assert attempt.sent is SendOutcome.NOT_SENT
        assert attempt.excerpt == "no" * (limits.WEBHOOK_EXCERPT_BYTES // 2)
        assert (await poster.post(make_post(receiver.url))).sent is SendOutcome.NOT_SENT


@pytest.mark.parametrize("behaviour", [acts.drip(status_line=False), acts.truncated_response])
async def test_slow_or_broken_response_body_does_not_change_outcome(poster, behaviour):
    async with running_receiver(behaviour) as receiver:
        attempt = await poster.post(make_post(receiver.url))
    assert (attempt.sent, attempt.code) == (SendOutcome.ACCEPTED, 200)
    assert attempt.excerpt


async def test_connections_are_reused_and_limited_per_host(poster, monkeypatch):
    monkeypatch.setattr("veltrix.adapters.outbound.connectors.OUTBOUND_CONNECTIONS_PER_HOST", 4)
    async with running_receiver() as receiver:
        for _ in range(5):
            assert (await poster.post(make_post(receiver.url))).sent is SendOutcome.ACCEPTED
        assert len(receiver.peers) == 1
        remaining_posts = iter(range(400))

        async def post_remaining() -> set[SendOutcome]:
            return {(await poster.post(make_post(receiver.url))).sent for _ in remaining_posts}

        outcomes = await asyncio.gather(*(post_remaining() for _ in range(40)))
    assert all(outcome == {SendOutcome.ACCEPTED} for outcome in outcomes)
    assert len(receiver.peers) <= 5
    assert receiver.invalid_signatures == 0


@pytest.mark.usefixtures("idle_time")
@pytest.mark.parametrize(
    ("lookup_s", "response_s", "sent"),
    [(0.0, 0.8, SendOutcome.ACCEPTED), (0.4, 0.8, SendOutcome.UNKNOWN), (2.0, 0.0, SendOutcome.NOT_SENT)],
)
async def test_name_resolution_counts_towards_timeout(lookup_s, response_s, sent):

    async def slow_resolve(host: str, port: int):
        await asyncio.sleep(lookup_s)
        return await ScriptedResolver("127.0.0.1").resolve(host, port)

    async def respond_slowly(request):
        await asyncio.sleep(response_s)
        return await acts.respond_with(200)(request)

    poster = WebhookPoster(LOOPBACK, names=HostResolver(slow_resolve), timeout_s=1.0)
    async with running_receiver(respond_slowly) as receiver:
        attempt = await poster.post(make_post(receiver.url.replace("127.0.0.1", "slow.example.org")))
    await poster.close()
    assert attempt.sent is sent


@pytest.mark.usefixtures("idle_time")
async def test_post_is_not_sent_when_no_connection_is_free_in_time(monkeypatch):
    monkeypatch.setattr("veltrix.adapters.outbound.connectors.OUTBOUND_CONNECTIONS_PER_HOST", 1)
    monkeypatch.setattr(limits, "OUTBOUND_CONNECT_S", 0.3)
    poster = WebhookPoster(LOOPBACK, timeout_s=1.0)
    async with running_receiver(acts.hang) as receiver:
        attempts = await asyncio.gather(*(poster.post(make_post(receiver.url)) for _ in range(2)))
    assert [attempt.sent for attempt in attempts] == [SendOutcome.UNKNOWN, SendOutcome.NOT_SENT]
    assert "busy" in attempts[1].detail
    assert len(receiver.ids) == 1
    await poster.close()
    await poster.close()


async def test_post_to_closed_port_is_not_sent(poster):
    with socket.socket() as free:
        free.bind(("127.0.0.1", 0))
        port = free.getsockname()[1]
    refused = await poster.post(make_post(f"http://127.0.0.1:{port}/"))
    assert refused.sent is SendOutcome.NOT_SENT
    assert "no connection" in refused.detail


async def test_post_to_unresolvable_host_is_not_sent():

    async def failing_resolve(host, port):
        raise socket.gaierror(socket.EAI_NONAME, "unknown")

    poster = WebhookPoster(LOOPBACK, names=HostResolver(failing_resolve))
    attempt = await poster.post(make_post("https://nowhere.example/"))
    assert (attempt.sent, attempt.detail) == (SendOutcome.NOT_SENT, "the name does not resolve")
    await poster.close()


async def test_post_is_not_sent_when_tls_handshake_fails(poster):
    async with running_receiver() as receiver:
        attempt = await poster.post(make_post(receiver.url.replace("http:", "https:")))
    assert attempt.sent is SendOutcome.NOT_SENT
    assert receiver.requests == []


@pytest.mark.usefixtures("idle_time")
async def test_post_requires_trusted_certificate_for_the_host(poster, tls_receiver):
    url, authority, arrived = tls_receiver
    attempt = await poster.post(make_post(url))
    assert attempt.sent is SendOutcome.NOT_SENT
    assert "certificate" in attempt.detail
    assert arrived == []
    trusting = WebhookPoster(LOOPBACK, tls_context=ssl.create_default_context(cafile=authority))
    assert (await trusting.post(make_post(url))).sent is SendOutcome.ACCEPTED
    wrong_name = await trusting.post(make_post(url.replace("127.0.0.1", "localhost")))
    assert wrong_name.sent is SendOutcome.NOT_SENT
    assert len(arrived) == 1
    await trusting.close()


async def test_a_ca_certificate_without_key_usage_is_explained(tls_receiver):
    """With strict verification (the default in Python 3.13), the error explains how to create a valid CA."""
    url, authority, arrived = tls_receiver
    context = ssl.create_default_context(cafile=authority.with_name("authority-without-key-usage.pem"))
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    trusting = WebhookPoster(LOOPBACK, tls_context=context)
    attempt = await trusting.post(make_post(url))
    await trusting.close()
    assert arrived == []
    assert "key usage extension" in attempt.detail
    assert "keyUsage=critical,keyCertSign,cRLSign" in attempt.detail


async def test_post_is_not_sent_without_valid_secret(poster):
    async with running_receiver() as receiver:
        for secrets in ((), ("whsec_***",)):
            attempt = await poster.post(make_post(receiver.url, secrets=secrets))
            assert attempt.sent is SendOutcome.NOT_SENT
            assert attempt.own_fault
    assert receiver.requests == []


@pytest.mark.parametrize(
    "url", ["ftp://127.0.0.1/", "https://", "http://[::1", "https://127.0.0.1 b/", "mailto:x"]
)
async def test_invalid_url_is_reported_as_not_sent(poster, url):
    assert (await poster.post(make_post(url))).sent is SendOutcome.NOT_SENT


async def test_trace_with_control_characters_is_omitted_from_headers(poster):
    async with running_receiver() as receiver:
        attempt = await poster.post(make_post(receiver.url, trace="00-abc\r\nX-Evil: 1"))
    assert attempt.sent is SendOutcome.ACCEPTED
    assert "traceparent" not in receiver.requests[0][0]
    assert "x-evil" not in receiver.requests[0][0]


class ScriptedResolver:
    """A resolver that returns the given addresses in turn, and then repeats the last one."""

    def __init__(self, *answers: str) -> None:
        self.answers = list(answers)
        self.call_count = 0

    async def resolve(self, host, port):
        self.call_count += 1
        address = self.answers.pop(0) if len(self.answers) > 1 else self.answers[0]
        kind = socket.AF_INET6 if ":" in address else socket.AF_INET
        return [(kind, socket.SOCK_STREAM, 6, "", (address, port))]


@pytest.mark.parametrize("address", ["127.0.0.1", "::1", "::ffff:127.0.0.1"])
async def test_host_resolving_to_loopback_is_refused_on_connect(address):
    """test_addresses.py checks the addresses of other machines, without connecting."""
    poster = WebhookPoster(names=HostResolver(ScriptedResolver(address).resolve))
    attempt = await poster.post(make_post("https://rebinding.example/"))
    assert attempt.sent is SendOutcome.NOT_SENT
    assert attempt.detail.startswith("not allowed: ")
    await poster.close()


async def test_a_name_that_rebinds_between_check_and_connection_is_refused():
    saved = HostResolver(ScriptedResolver("93.184.216.34").resolve)  # validated, never connected to
    assert await WebhookDestinations(names=saved).validate_url("https://rebinding.example/hooks") is None
    async with running_receiver() as receiver:
        port = receiver.url.split(":")[2].split("/")[0]
        poster = WebhookPoster(names=HostResolver(ScriptedResolver("127.0.0.1").resolve))
        attempt = await poster.post(make_post(f"https://rebinding.example:{port}/hooks"))
        await poster.close()
    assert attempt.sent is SendOutcome.NOT_SENT
    assert attempt.detail == "not allowed: 127.0.0.1 is loopback"
    assert receiver.peers == set()


@pytest.mark.parametrize(
    "host",
    ["127.0.0.1", "0x7f.1", "2130706433", "0177.1", "127.1", "[::ffff:127.0.0.1]", "[::1]", "localhost"],
)
async def test_every_spelling_of_loopback_is_refused(host):
    async with running_receiver() as receiver:
        port = receiver.url.split(":")[2].split("/")[0]
        poster = WebhookPoster()
        for scheme in ("http", "https"):
            attempt = await poster.post(make_post(f"{scheme}://{host}:{port}/"))
            assert attempt.sent is SendOutcome.NOT_SENT, (scheme, host)
        await poster.close()
    assert receiver.requests == []


async def test_an_allowed_address_is_reached_in_a_short_notation(poster):
    async with running_receiver() as receiver:
        attempt = await poster.post(make_post(receiver.url.replace("127.0.0.1", "127.1")))
    assert attempt.sent is SendOutcome.ACCEPTED


@pytest.mark.parametrize("scheme", ["http", "https"])
async def test_an_ip_address_in_the_url_is_checked_like_a_resolved_one(scheme):
    poster = WebhookPoster()
    async with running_receiver() as receiver:
        attempt = await poster.post(make_post(receiver.url.replace("http", scheme, 1)))
    await poster.close()
    assert attempt.detail == "not allowed: 127.0.0.1 is loopback"


def test_plain_http_goes_to_allowed_networks_only():
    guard = Guard(AddressPolicy(LOOPBACK), listed_only=True)
    assert "without TLS" in (guard.refusal("93.184.216.34") or "")
    assert guard.refusal("127.0.0.1") is None
