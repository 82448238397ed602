"""Simulates the provider of an organizer's own mail account, with a quota, an outage and bounces."""

from __future__ import annotations

import asyncio
from collections import Counter
from contextlib import suppress
from typing import Final

from veltrix.domain.mail.budget import UNLIMITED, MailBudget
from veltrix.features.messaging.bounces import BounceHandler
from veltrix.formats.encoding.encryption import AddressHashes
from veltrix.foundation.web.problems import Problem
from veltrix.lab.simulator.cluster import SECRET, Cluster
from veltrix.ports.notification.accounts import MailAccount, MailSecurity
from veltrix.ports.notification.channel import Attempt, Mail, SendOutcome

_QUOTAS_PER_MINUTE: Final = (3, 10, 30)
_QUOTA_LIFT_DELAY_S: Final = 70.0
_OUTAGE_MAX_S: Final = 20.0
_BOUNCE_SHARE: Final = 0.15
_BOUNCE_DELAY_MAX_S: Final = 10.0
_OVER_QUOTA_RESPONSES: Final = (
    Attempt(SendOutcome.REFUSED, "RCPT: 550 5.7.1", code=550, own_fault=True, ambiguous=True),
    Attempt(SendOutcome.NOT_SENT, "RCPT: 450 4.7.1", code=450, own_fault=True, ambiguous=True),
    Attempt(SendOutcome.NOT_SENT, "DATA: 550 5.4.5", code=550, is_server_unavailable=True),
)
"""The ways in which providers refuse mail over the quota.

The first two are `ambiguous`: they look like a problem of this one mail (`own_fault`). Only the third clearly
concerns the whole account.
"""
_BOUNCE_REPORT_TEMPLATE: Final = (
    b"Content-Type: multipart/report; report-type=delivery-status; boundary=b\r\n\r\n"
    b"--b\r\nContent-Type: message/delivery-status\r\n\r\nReporting-MTA: dns; mail.example\r\n\r\n"
    b"Final-Recipient: rfc822; %b\r\nAction: failed\r\nStatus: %b\r\n\r\n"
    b"--b\r\nContent-Type: text/rfc822-headers\r\n\r\n%b\r\n\r\n--b--\r\n"
)


class MailProvider:
    """A fake of the `MailAccounts` port and of `MailServers.send`.

    Mails within the quota are forwarded to the cluster's unreliable mail server. In some runs, the organizer
    has configured the quota as the account's sending budget, so that Veltrix knows it in advance.
    """

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._random = random = cluster.chance.dice("mail provider")
        self._quota = random.choice(_QUOTAS_PER_MINUTE)
        self._over_quota_response = random.choice(_OVER_QUOTA_RESPONSES)
        self._budget = random.choice((UNLIMITED, UNLIMITED, MailBudget(per_minute=self._quota)))
        self._outage_start_s = random.uniform(0, _OUTAGE_MAX_S)
        self._outage_end_s = self._outage_start_s + random.uniform(0, _OUTAGE_MAX_S)
        self._attempts_by_minute = Counter[float]()
        self.reports_pending = 0
        self.refused: set[str] = set()
        """The ids of the mails that were refused because of their recipient. This excludes bounces."""
        self.returned: set[str] = set()
        """The ids of the mails that bounced."""

    async def find(self, organizer: str) -> MailAccount:
        return MailAccount("mail.example", 465, MailSecurity.TLS, "", "", "acme@example.org", self._budget)

    async def send(self, account: MailAccount, mail: Mail) -> Attempt:
        cluster = self._cluster
        loop = self._cluster.loop
        now_s = loop.time()
        if self._outage_start_s <= now_s < self._outage_end_s:
            return Attempt(SendOutcome.NOT_SENT, "connection refused", is_server_unavailable=True)
        self._attempts_by_minute[now_s // 60] += 1
        has_quota = self._quota > 0
        if has_quota and self._attempts_by_minute[now_s // 60] > self._quota:
            return self._over_quota_response
        attempt: Attempt = await cluster.channel.send(mail)
        recipient_random = cluster.chance.dice(f"mailbox of {mail.recipient}")
        if attempt.sent is SendOutcome.REFUSED:
            self.refused.add(mail.notice)
        elif attempt.sent is not SendOutcome.NOT_SENT and recipient_random.random() < _BOUNCE_SHARE:
            self.reports_pending += 1
            # The mailbox either does not exist (5.1.1) or is full (5.2.2).
            _ = loop.spawn(loop.outside, self._bounce(mail, recipient_random.choice((b"5.1.1", b"5.2.2"))))
        return attempt

    async def lift_quota(self) -> None:
        """End the quota after one more period, so that the remaining mail does not take hours."""
        await asyncio.sleep(_QUOTA_LIFT_DELAY_S)
        self._quota, self._budget = 0, UNLIMITED

    async def _bounce(self, mail: Mail, status: bytes) -> None:
        cluster = self._cluster
        engines = self._cluster.engines
        await asyncio.sleep(self._random.uniform(0, _BOUNCE_DELAY_MAX_S))
        handler = BounceHandler(
            cluster.notification_settings,
            engines.notices,
            engines.ledger,
            engines.vault,
            cluster.signer,
            AddressHashes.from_secret(SECRET),
            cluster.clock,
        )
        self.returned.add(mail.notice)
        headers = mail.content.partition(b"\r\n\r\n")[0]
        with suppress(Problem):  # a failover has lost the notice, so its mail is sent again
            await handler.process(_BOUNCE_REPORT_TEMPLATE % (mail.recipient.encode(), status, headers))
        self.reports_pending -= 1
