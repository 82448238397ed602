"""Mails the link that confirms a sign-up. Every address gets the same mail, whether or not it is known.

Anybody can cause these mails. Besides the limits of `RequestedMails`, they therefore have a stricter one for
each network, and together get only a small share of the sending limit.
"""

from __future__ import annotations

import math
from dataclasses import dataclass
from functools import partial
from typing import Final

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.mail.budget import MailBudget, compact_usage
from veltrix.domain.mail.kinds import NoticeKind
from veltrix.domain.mail.spec import Priority
from veltrix.features.followers.links import SignUp, SignUpLinks
from veltrix.features.messaging.direct_mail_rendering import DirectMail
from veltrix.features.messaging.mail_backlog import MailBacklog
from veltrix.features.messaging.mail_deletion import MailDeletion
from veltrix.features.messaging.requested_mails import RequestedMail, RequestedMails
from veltrix.foundation.commands.mail_limit import Allowance
from veltrix.foundation.commands.settings import LiveSettings
from veltrix.foundation.records.store import RecordStore
from veltrix.foundation.web.problems import Problem
from veltrix.foundation.web.rate_limits import RateLimiter
from veltrix.foundation.web.requests import HttpRequest
from veltrix.ports.registration import Ports

_NO_ORGANIZER: Final = ""  # all organizers share the installation's mail server


@dataclass(frozen=True)
class SignUpMail(DirectMail):
    kind = NoticeKind.SIGN_UP
    title: str
    """The name of the organizer, or the title of the event."""
    url: str


class SignUpMails:
    def __init__(
        self,
        ports: Ports,
        signer: Signer,
        settings: LiveSettings,
        mails: RequestedMails,
        backlog: MailBacklog,
        deletion: MailDeletion,
    ) -> None:
        self._clock = ports.clock
        self._settings = settings
        self._mails = mails
        self._backlog = backlog
        self._deletion = deletion
        self._links = SignUpLinks(ports.documents, signer, ports.entropy, ports.clock)
        self._usage = RecordStore(
            ports.documents, signer, ports.entropy, "sign-up-usage", list[tuple[int, int]]
        )
        self._by_network = RateLimiter(
            ports.clock,
            rate_per_s=1 / limits.SIGN_UP_NETWORK_INTERVAL_S,
            burst=limits.SIGN_UP_NETWORK_BURST,
            trusted_proxies=settings.current.trusted_proxies,
            buckets=settings.current.rate_buckets,
            name="sign-ups ",
        )

    async def send(self, request: HttpRequest, sign_up: SignUp, title: str, language: str) -> None:
        """Send the mail in the background. Raises `Problem` too_many_requests."""
        organizer = sign_up.organizer
        network = self._by_network.address(request.scope, request.headers)
        if wait_s := self._by_network.take(network, organizer) or await self._take_from_share(organizer):
            raise Problem("too_many_requests").retry_after(wait_s)

        async def compose() -> RequestedMail:
            url = f"{self._settings.current.base_url}/f/{await self._links.create(sign_up)}?lang={language}"
            return RequestedMail(
                sign_up.email,
                SignUpMail(language, title, url, event=sign_up.event),
                topic=sign_up.event,
                allowance=Allowance.SIGN_UPS,
                on_queued=partial(self._deletion.schedule, organizer),
            )

        self._mails.start(request, organizer, compose)

    async def _take_from_share(self, organizer: str) -> int:
        """Count a mail against the sign-ups' share of the sending limit, or return the seconds to wait."""
        target, budget = await self._backlog.route(organizer)
        if not budget:
            return 0
        share = MailBudget(per_day=max(1, budget.most_per_day * limits.SIGN_UP_MAIL_PERCENT // 100))
        while True:
            record = await self._usage.get(_NO_ORGANIZER, target)
            now_ms = self._clock.now_ms()
            usage = compact_usage(() if record is None else record.value, now_ms)
            if wait_ms := share.due_ms(usage, Priority.URGENT, now_ms) - now_ms:
                return math.ceil(wait_ms / 1000)
            if await self._usage.put(_NO_ORGANIZER, target, record, [*usage, (now_ms, 1)], now_ms):
                return 0
