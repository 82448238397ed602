"""`python -m benchmarks.notify`: how many mails and webhooks a second one core can send.

The receivers are separate processes. Figures for a core are messages divided by the sender's CPU seconds,
threads included, so other load on this machine does not count.
"""

from __future__ import annotations

import argparse
import asyncio
import socket
import tempfile
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Final

import uvloop
from rich.box import SIMPLE_HEAD
from rich.console import Console
from rich.table import Table

from benchmarks import machine
from benchmarks.notify_sinks import Sink, sink
from benchmarks.notify_stage import LOOPBACK, SIGNER, AcceptedCounter, Stage, stage
from veltrix.adapters.smtp import Security, SmtpChannel
from veltrix.adapters.system import SystemEntropy
from veltrix.adapters.webhook import WebhookPoster
from veltrix.domain.events.event import Event
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.features.messaging.webhook_endpoints import new_secret
from veltrix.formats.encoding.encryption import Person, decrypt_payload
from veltrix.formats.encoding.public_facts import encode_public_fact
from veltrix.ports.notification.channel import Mail, SendOutcome, WebhookPost
from veltrix.ports.notification.notices import Notice, NoticeStatus
from veltrix.ports.notification.settings import Scheme
from veltrix.services.notification.mail.built_in_texts import built_in_texts
from veltrix.services.notification.mail.composition import SenderIdentity
from veltrix.services.notification.mail.renderer import Renderer
from veltrix.services.notification.notice_data import NoticeData
from veltrix.services.notification.service import NotificationService

MAILS_GOAL: Final = 2_000
WEBHOOKS_GOAL: Final = 4_000
_CONNECTIONS: Final = 8
_CONCURRENCY: Final = 64
_POLL_S: Final = 0.02
_TIMEOUT_S: Final = 300.0


@dataclass(frozen=True, slots=True)
class Timing:
    """The wall-clock and CPU time that a number of messages took."""

    count: int
    wall_s: float
    cpu_s: float

    @property
    def per_second(self) -> float:
        return self.count / self.wall_s

    @property
    def per_cpu_second(self) -> float:
        return self.count / self.cpu_s

    @property
    def each_us(self) -> float:
        """Return CPU microseconds per message."""
        return self.cpu_s / self.count * 1e6


Row = tuple[str, str, str, str]


async def time_work(count: int, work: Callable[[], Awaitable[object]]) -> Timing:
    """Do the work; return its duration and this process's CPU time."""
    cpu_s, wall_s = time.process_time(), time.perf_counter()
    await work()
    return Timing(count, time.perf_counter() - wall_s, time.process_time() - cpu_s)


async def run_concurrently(count: int, concurrency: int, action: Callable[[int], Awaitable[object]]) -> None:
    """Call `action` for each number below `count`, with limited concurrency."""
    numbers = iter(range(count))

    async def worker() -> None:
        for number in numbers:
            await action(number)

    await asyncio.gather(*(worker() for _ in range(concurrency)))


def row(what: str, timing: Timing, goal: int | None = None, remark: str = "") -> Row:
    """Return a table row."""
    aim = "" if goal is None else f"{'' if timing.per_cpu_second >= goal else 'below '}>= {goal:,}"
    return (
        what,
        f"{timing.per_cpu_second:,.0f}",
        f"{timing.per_second:,.0f}",
        "; ".join(filter(None, (aim, remark))),
    )


def build_notice_data(prepared: Stage, people: dict[str, Person], event: Event) -> list[NoticeData]:
    """Return the data for the mails of all registrations, as notification collects it."""
    notice_data = []
    for numbered in prepared.facts:
        registration = numbered.fact.registration
        if registration is None:
            continue
        notice = Notice(
            f"ntc_{numbered.seq:032x}", numbered.fact.organizer, numbered.fact.event, 0, numbered.seq,
            NoticeKind.CONFIRMED.value, registration.id, registration.person, "email",
            registration.payload.key_id, numbered.log_time_ms,
        )  # fmt: skip
        person = people[registration.payload.key_id]
        notice_data.append(
            NoticeData(notice, numbered.seq, numbered.fact, registration, registration.payload, event, person)
        )
    return notice_data


async def raw_mails(target: Sink, content: bytes, count: int) -> tuple[Timing, float]:
    """Measure the mail sink alone, with prepared bytes from a plain socket in a thread. Also returns the
    sink's CPU time."""
    loop = asyncio.get_running_loop()
    before_s = target.cpu_s()
    group = b"MAIL FROM:<a@b.example>\r\nRCPT TO:<c@d.example>\r\nDATA\r\n"

    def blast() -> None:
        with socket.create_connection(("127.0.0.1", target.port)) as connection:
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            connection.recv(100)
            connection.sendall(b"EHLO x\r\n")
            connection.recv(1000)
            for _ in range(count):
                connection.sendall(group)
                connection.recv(1000)
                connection.sendall(content + b".\r\n")
                connection.recv(1000)

    timing = await time_work(count, lambda: loop.run_in_executor(None, blast))
    return timing, target.cpu_s() - before_s


async def raw_posts(target: Sink, body: bytes, count: int) -> tuple[Timing, float]:
    """Measure the webhook sink alone from a plain socket. Return the timing and the sink's CPU time."""
    loop = asyncio.get_running_loop()
    before_s = target.cpu_s()
    request = b"POST / HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n" % len(body) + body

    def blast() -> None:
        with socket.create_connection(("127.0.0.1", target.port)) as connection:
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            for _ in range(count):
                connection.sendall(request)
                connection.recv(1000)

    timing = await time_work(count, lambda: loop.run_in_executor(None, blast))
    return timing, target.cpu_s() - before_s


async def measure_mails(prepared: Stage, target: Sink, count: int) -> list[Row]:
    """Measure each step of a mail, and all together."""
    payloads = [
        numbered.fact.registration.payload
        for numbered in prepared.facts
        if numbered.fact.registration is not None
    ]
    view = await prepared.ledger.event(prepared.facts[0].fact.event)
    assert view is not None
    keys = await prepared.vault.keys([payload.key_id for payload in payloads])
    people: dict[str, Person] = {}

    async def opening() -> None:
        for payload in payloads:
            person = decrypt_payload(payload, view.event.id, keys[payload.key_id])
            assert person is not None
            people[payload.key_id] = person

    opened = await time_work(len(payloads), opening)
    renderer = Renderer(
        SenderIdentity("Tickets", "no-reply@tickets.example", "https://tickets.example"),
        SIGNER,
        built_in_texts(),
    )
    notice_data = build_notice_data(prepared, people, view.event)
    renderer.mail(notice_data[0])
    written: list[Mail] = []

    async def assembling() -> None:
        written.extend(renderer.mail(notice_data[number % len(notice_data)]) for number in range(count))

    assembled = await time_work(count, assembling)
    channel = SmtpChannel("127.0.0.1", target.port, Security.NONE, connections=_CONNECTIONS)

    async def send(number: int) -> None:
        assert (await channel.send(written[number])).sent is SendOutcome.ACCEPTED

    async def assemble_and_send(number: int) -> None:
        assert (
            await channel.send(renderer.mail(notice_data[number % len(notice_data)]))
        ).sent is SendOutcome.ACCEPTED

    await run_concurrently(min(count, 100), _CONNECTIONS, send)
    sent = await time_work(count, lambda: run_concurrently(count, _CONNECTIONS, send))
    both = await time_work(count, lambda: run_concurrently(count, _CONNECTIONS, assemble_and_send))
    await channel.close()
    raw, sink_s = await raw_mails(target, written[0].content, count)
    size = len(written[0].content)
    return [
        row("mails: opening a box", opened, None, f"{opened.each_us:.0f} us each"),
        row(
            "mails: assembling",
            assembled,
            None,
            f"{assembled.each_us:.0f} us each, {size:,} bytes, QR and .ics",
        ),
        row("mails: sending (SMTP)", sent, None, f"{sent.each_us:.0f} us each"),
        row("mails: assembling and sending", both, MAILS_GOAL, f"{both.each_us:.0f} us each"),
        row("the mail sink itself", raw, None, f"the sink used {sink_s / count * 1e6:.0f} us each"),
    ]


async def measure_webhooks(prepared: Stage, target: Sink, count: int) -> list[Row]:
    """Measure posts with one signature each."""
    poster = WebhookPoster(LOOPBACK)
    body = encode_public_fact(prepared.facts[-1], "https://tickets.example", ())
    secret, url = new_secret(Scheme.V1, SystemEntropy()), f"http://127.0.0.1:{target.port}/hook"

    async def post(number: int) -> None:
        request = WebhookPost(f"ntc_{number:032x}", "ep_" + "0" * 32, url, body, (secret,), int(time.time()))
        assert (await poster.post(request)).sent is SendOutcome.ACCEPTED

    await run_concurrently(min(count, 100), _CONNECTIONS, post)
    posted = await time_work(count, lambda: run_concurrently(count, _CONNECTIONS, post))
    await poster.close()
    raw, sink_s = await raw_posts(target, body, count)
    return [
        row(
            "webhooks: signing and posting",
            posted,
            WEBHOOKS_GOAL,
            f"{posted.each_us:.0f} us each, {len(body):,} bytes",
        ),
        row("the webhook sink itself", raw, None, f"the sink used {sink_s / count * 1e6:.0f} us each"),
    ]


async def wait_until_accepted(prepared: Stage, accepted: AcceptedCounter, count: int) -> None:
    """Wait until this many notices are accepted and stored as such."""
    async with asyncio.timeout(_TIMEOUT_S):
        await accepted.all.wait()
        while (await prepared.notices.counts()).get(NoticeStatus.ACCEPTED, 0) < count:  # noqa: ASYNC110 - the last results are recorded within milliseconds, without a signal
            await asyncio.sleep(_POLL_S)


async def measure_end_to_end(directory: Path, smtp: Sink, count: int) -> list[Row]:
    """Measure one event's notices from facts to accepted, through the service on SQLite."""
    async with stage(directory, count) as prepared:
        channel = SmtpChannel("127.0.0.1", smtp.port, Security.NONE, connections=_CONNECTIONS)
        poster = WebhookPoster(LOOPBACK)
        accepted = AcceptedCounter(count)
        service = prepared.service([channel], poster, 2 * _CONNECTIONS, accepted)  # as bootstrap does

        timing = await time_work(count, partial(_start_and_wait, service, prepared, accepted, count))
        await service.stop()
        await channel.close()
        await poster.close()
    remark = f"{count:,} in {timing.wall_s:.1f} s, {timing.each_us:.0f} us each, planning to finishing"
    return [row("notices by mail, facts to accepted", timing, MAILS_GOAL, remark)]


async def slow_beside_fast(directory: Path, http: Sink, count: int, slow_s: int) -> list[Row]:
    """Measure fast endpoints alone, and beside one that is slow to answer."""
    rows = []
    for label, with_slow in (
        ("no slow one beside them", False),
        (f"one of {slow_s} s each beside them", True),
    ):
        async with stage(directory / label.replace(" ", "-"), count) as prepared:
            for number in range(3):
                await prepared.endpoint(number + 1, f"http://127.0.0.1:{http.port}/fast{number}")
            if with_slow:
                await prepared.endpoint(9, f"http://127.0.0.1:{http.port}/slow{slow_s}")
            poster = WebhookPoster(LOOPBACK)
            fast = 3 * len(prepared.facts)
            accepted = AcceptedCounter(fast)
            service = prepared.service([], poster, _CONCURRENCY, accepted)

            timing = await time_work(fast, partial(_start_and_wait, service, prepared, accepted, fast))
            await service.stop()
            await poster.close()
            rows.append(
                row(
                    f"webhooks of 3 fast endpoints, {label}",
                    timing,
                    None,
                    f"{fast:,} in {timing.wall_s:.1f} s",
                )
            )
    return rows


async def _start_and_wait(
    service: NotificationService, prepared: Stage, accepted: AcceptedCounter, count: int
) -> None:
    await service.start()
    await wait_until_accepted(prepared, accepted, count)


async def run(quick: bool) -> list[Row]:
    """Measure everything."""
    count, notices, hooks = (200, 200, 50) if quick else (10_000, 10_000, 1_000)
    with (
        tempfile.TemporaryDirectory(prefix="veltrix-bench-") as folder,
        sink("smtp") as smtp,
        sink("http") as http,
    ):
        directory = Path(folder)
        async with stage(directory / "steps", min(count, 2_000)) as prepared:
            rows = await measure_mails(prepared, smtp, count)
            rows += await measure_webhooks(prepared, http, count)
        rows += await measure_end_to_end(directory / "whole", smtp, notices)
        rows += await slow_beside_fast(directory / "slow", http, hooks, 1 if quick else 10)
    return rows


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m benchmarks.notify", description=__doc__)
    parser.add_argument("--quick", action="store_true", help="small: shows that it works, not how fast")
    args = parser.parse_args()
    facts = machine.facts()
    rows = uvloop.run(run(args.quick))
    console = Console()
    for name, value in facts:
        console.print(f"{name}: {value}", markup=False, highlight=False, soft_wrap=True)
    table = Table(box=SIMPLE_HEAD, pad_edge=False)
    table.add_column("what")
    table.add_column("a second of a core", justify="right")
    table.add_column("a second here", justify="right")
    table.add_column("goal; remark", overflow="fold")
    for table_row in rows:
        table.add_row(*table_row)
    console.print(table)


if __name__ == "__main__":
    main()
