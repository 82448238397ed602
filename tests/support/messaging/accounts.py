"""Fixtures for organizers' own mail accounts: a console whose default transport writes mails to files, and
an SMTP server on loopback.
"""

from __future__ import annotations

import asyncio
import socket
import ssl
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass
from email import message_from_bytes, policy
from functools import partial
from pathlib import Path
from typing import Any

from tests.support.clock import within
from tests.support.console.browsing import running_console
from tests.support.messaging.microsoft import FakeTokenEndpoint, running_token_endpoint
from tests.support.notification.harness import NoPoster
from tests.support.notification.mail_server import MailServer, certificate, serving
from tests.support.platform import POLL_S, fast_settings
from veltrix.adapters.microsoft_tokens import MicrosoftTokens
from veltrix.adapters.outbound.guard import GuardedSockets, HostResolver
from veltrix.adapters.smtp import AccountServers
from veltrix.adapters.spool import Spool
from veltrix.services.notification.config import NotificationConfig
from veltrix.services.notification.mail_routing import MailRouter
from veltrix.services.notification.service import NotificationService
from veltrix.services.notification.stores import NotificationStores


class Resolver:
    """A fake DNS resolver that maps `alias.test` and 127.0.0.1 to `address`."""

    address = "127.0.0.1"

    async def __call__(self, host: str, port: int):
        if host not in ("127.0.0.1", "alias.test"):
            raise socket.gaierror(socket.EAI_NONAME, "unknown")
        return [(socket.AF_INET, socket.SOCK_STREAM, socket.IPPROTO_TCP, "", (self.address, port))]


@dataclass
class MailAccountHarness:
    platform: Any
    sign_in: Any
    server: MailServer
    spool: Path
    resolver: Resolver
    microsoft: FakeTokenEndpoint

    @property
    def account(self) -> dict[str, Any]:
        login = {"username": "tickets", "password": "secret"}
        return {"host": "127.0.0.1", "port": self.server.port, "sender": "box@pottery.example.org", **login}

    async def save(self, **changes: Any):
        return await self.platform.organizer.put("/v1/mail-account", json=self.account | changes)

    async def status(self) -> dict[str, Any]:
        # Drop the cached state, so that the response is current.
        self.platform.service.foundation.mail_states.invalidate("acme")
        return (await self.platform.organizer.get("/v1/mail-status")).json()

    async def invite(self, event: str, *addresses: str) -> None:
        body = {"addresses": "\n".join(addresses)}
        (await self.platform.organizer.post(f"/v1/events/{event}/invitations", json=body)).raise_for_status()

    async def until_invitations(self, event: str, **deliveries: int) -> dict[str, Any]:
        """Wait until the delivery counts equal `deliveries`, and return the list of invitations."""
        page: dict[str, Any] = {}

        async def is_reached() -> bool:
            page.update((await self.platform.organizer.get(f"/v1/events/{event}/invitations")).json())
            return {name: count for name, count in page["deliveries"].items() if count} == deliveries

        await until(is_reached)
        return page

    def sent(self) -> list[Any]:
        """Return the mails that the organizer's SMTP server accepted."""
        return [message_from_bytes(mail[2], policy=policy.default) for mail in self.server.accepted]

    def files(self) -> list[Any]:
        """Return the mails that the default transport wrote to files."""
        return [
            message_from_bytes(path.read_bytes(), policy=policy.default) for path in self.spool.glob("*.eml")
        ]


async def until(condition) -> None:
    """Wait until a function or coroutine function returns something true."""
    async with within(20):
        while not (await result if asyncio.iscoroutine(result := condition()) else result):  # noqa: ASYNC110 - polls
            await asyncio.sleep(5 * POLL_S)


@asynccontextmanager
async def mail_account_harness(
    directory: Path,
    networks: tuple[str, ...] = ("127.0.0.1/32",),
    tls: ssl.SSLContext | None = None,
    **changes: Any,
):
    """Run a console, the notification service, and an SMTP server that requires STARTTLS and a login."""
    server_tls, client_tls = certificate(directory)
    resolver = Resolver()
    spool = Spool(directory / "spool")
    sockets = GuardedSockets(networks, resolver=HostResolver(resolver))
    async with AsyncExitStack() as stack:
        microsoft = await stack.enter_async_context(running_token_endpoint())
        servers = AccountServers(
            sockets.connect, partial(MicrosoftTokens, microsoft.url, networks), tls or client_tls
        )
        for part in (spool, sockets, servers):
            stack.push_async_callback(part.close)
        console = running_console(fast_settings(mail_leaves=False), mail_servers=servers, **changes)
        platform, _, sign_in = await stack.enter_async_context(console)
        stores = platform.service.foundation.stores
        router = MailRouter(stores.mail_accounts, servers, platform.notices)
        service = NotificationService(
            notices=platform.notices,
            queries=platform.ledger,
            feed=platform.feed,
            vault=platform.vault,
            mail=[spool],
            clock=platform.clock,
            entropy=platform.entropy,
            settings=NotificationConfig(
                "http://house", "Acme <acme@example.org>", platform.signer, partitions=1, in_flight=2
            ),
            stores=NotificationStores(
                platform.notification_settings,
                platform.notices,
                platform.notices,
                NoPoster(),
                b"t" * 32,
                router,
            ),
            brandings=stores.brandings,
        )
        await service.start()
        stack.push_async_callback(service.stop)
        server = await stack.enter_async_context(
            serving(MailServer(tokens=microsoft.tokens), tls=server_tls, login=True)
        )
        yield MailAccountHarness(platform, sign_in, server, directory / "spool", resolver, microsoft)
