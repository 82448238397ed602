"""Sends the mails that anybody can request on a public form, such as a member's link.

The form answers alike for every address, and before anything is looked up, so that neither the response nor
its duration reveals who is known. Three limits apply:

- A network that sends too many forms is refused.
- A mailbox gets a few such mails a day. Further ones are dropped, so a link must work for at least a day.
- Beyond an organizer's limit, mails are dropped too: a refusal would reveal that mails are being sent.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final, NamedTuple

from veltrix.domain import limits
from veltrix.features.messaging.direct_mail_rendering import DirectMail
from veltrix.features.messaging.direct_mails import DirectMailer
from veltrix.foundation.commands.mail_limit import Allowance, MailLimit
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.rate_limits import RateLimiter
from veltrix.foundation.web.requests import HttpRequest
from veltrix.observability.logging import get_logger
from veltrix.ports.errors import PortError
from veltrix.ports.system import Clock

_log = get_logger("registration")
_PENDING_MAX: Final = 500


class RequestedMail(NamedTuple):
    recipient: str
    mail: DirectMail
    topic: str
    """Requests for the same topic within a few minutes send one mail. It must contain no personal data."""
    allowance: Allowance = Allowance.LINKS
    on_queued: Callable[[int], Awaitable[None]] | None = None
    """Gets the number of the admin action that holds the mail."""


MailComposer = Callable[[], Awaitable[RequestedMail | None]]
"""Looks the address up, and returns the mail to send, if any."""


class RequestedMails:
    def __init__(
        self, clock: Clock, settings: LiveSettings, mailer: DirectMailer, mail_limit: MailLimit
    ) -> None:
        self._clock = clock
        self._mailer = mailer
        self._mail_limit = mail_limit
        self._tasks: set[asyncio.Task[None]] = set()
        self._by_network = RateLimiter(
            clock,
            rate_per_s=1 / limits.REQUESTED_MAIL_NETWORK_INTERVAL_S,
            burst=limits.REQUESTED_MAIL_NETWORK_BURST,
            trusted_proxies=settings.current.trusted_proxies,
            buckets=settings.current.rate_buckets,
            name="mail forms ",
        )
        self._by_organizer = RateLimiter(
            clock,
            rate_per_s=1 / limits.REQUESTED_MAIL_ORGANIZER_INTERVAL_S,
            burst=limits.REQUESTED_MAIL_ORGANIZER_BURST,
            trusted_proxies=(),
            buckets=settings.current.rate_buckets,
            name="requested mails ",
        )

    def start(self, request: HttpRequest, organizer: str, compose: MailComposer) -> None:
        """Compose and send a mail in the background. Raises `Problem` too_many_requests."""
        wait_s = self._by_network.take(self._by_network.address(request.scope, request.headers), organizer)
        if wait_s or len(self._tasks) >= _PENDING_MAX:
            raise Problem("too_many_requests").retry_after(wait_s or limits.REQUESTED_MAIL_NETWORK_INTERVAL_S)
        task = asyncio.create_task(self._send(organizer, compose), name="registration/requested mail")
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _send(self, organizer: str, compose: MailComposer) -> None:
        try:
            requested = await compose()
            if requested is None:
                return
            if self._by_organizer.wait_s("", organizer):
                _log.warning("requested_mail_not_sent", organizer=organizer, error="too many mails")
                return
            period = self._clock.now_ms() // 1000 // limits.TICKET_RESEND_INTERVAL_S
            key = f"{requested.mail.kind} {organizer} {requested.topic} {period}"
            if await self._mail_limit.admit(requested.allowance, requested.recipient, key):
                # Repeated requests send nothing, and so must not use up the organizer's limit.
                self._by_organizer.take("", organizer, dedup_key=f"{requested.recipient} {key}")
                action = await self._mailer.send(
                    organizer, requested.recipient, "", requested.mail, dedup_key=key
                )
                if action is not None and requested.on_queued is not None:
                    await requested.on_queued(action)
        except PortError as error:
            _log.warning("requested_mail_not_sent", organizer=organizer, error=str(error))
