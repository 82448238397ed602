"""Checks mail, payments and background work. The checks read the stores, so they cover all processes."""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping
from typing import Final

from veltrix.domain import limits
from veltrix.domain.circuit_breakers import TargetState
from veltrix.domain.credentials import Signer
from veltrix.domain.mail.budget import UNLIMITED, MailBudget
from veltrix.features.payments.online.accounts import KIND, StoredProviderAccount
from veltrix.features.payments.online.records import PaymentRecord, Stage
from veltrix.foundation.jobs.reaction_lag import ReactionLag
from veltrix.foundation.jobs.stalls import DOCUMENT_KINDS, Stalls, WorkKind
from veltrix.foundation.records.store import RecordStore
from veltrix.observability.diagnosis import Diagnosis
from veltrix.observability.problems import ProblemKind, provider_down, stalled_work
from veltrix.ports.documents import Documents
from veltrix.ports.errors import OutcomeUnknown, Rejected, Unavailable
from veltrix.ports.notification.notices import EMAIL, Deliveries, account_target
from veltrix.ports.payment_books import FullPaymentProvider
from veltrix.ports.payment_provider import TooManyRequests
from veltrix.ports.system import Clock, Entropy

_RECENT_PAYMENTS_MAX: Final = 5  # how many of an organizer's latest payments are checked for failures

_PAYMENT_KIND: Final = DOCUMENT_KINDS[WorkKind.PAYMENT]


async def check_mail(
    deliveries: Deliveries, clock: Clock, budget: MailBudget = UNLIMITED
) -> AsyncIterator[Diagnosis]:
    """Report held, delayed or failing mail, without quoting the responses of organizers' mail servers.

    A target is a destination with a circuit breaker, which is closed while deliveries work. The target
    `EMAIL` is the operator's mail server. A held mail may already have been sent, and waits for a manual
    release.
    """
    failing_targets = {
        target.name: target for target in await deliveries.targets() if target.state is not TargetState.CLOSED
    }
    now_ms = clock.now_ms()
    queues = await deliveries.backlog()
    if held := sum(queue.held for queue in queues if queue.channel == EMAIL):
        yield Diagnosis(
            ProblemKind.MAIL,
            f"mails are held: {held:,} may not have been sent",
            "see veltrix notice list --held, then run veltrix notice release --organizer NAME",
        )
    if budget and (waiting := await deliveries.over_budget(EMAIL)):
        usage, _ = await deliveries.mail_usage(EMAIL)
        if budget.is_backlogged(usage, waiting, now_ms):
            yield Diagnosis(
                ProblemKind.MAIL,
                f"the sending limit is reached: {waiting:,} mails wait, which may include tickets",
                "raise the limit at your mail provider, and then smtp.mails_per_day or smtp.mails_per_hour",
            )
    for queue in queues:
        overdue_ms = now_ms - (queue.oldest_due_ms or now_ms)
        if queue.target == EMAIL and EMAIL in failing_targets:
            yield Diagnosis(
                ProblemKind.MAIL,
                f"mail cannot be sent: {failing_targets[EMAIL].why}",
                "check the mail server and the smtp settings; waiting mails are then sent automatically",
            )
        elif queue.target == EMAIL and overdue_ms > limits.MAIL_OVERDUE_MS:
            yield Diagnosis(
                ProblemKind.MAIL,
                f"mail is delayed: by {overdue_ms // 60_000:,} min",
                "check that notification runs, and whether notification.mails_per_s is too low",
            )
        elif queue.channel == EMAIL and queue.target in failing_targets:
            yield Diagnosis(
                ProblemKind.MAIL,
                f"the mail account of {queue.target.removeprefix(account_target(''))} fails: its mails wait",
                "ask the organizer to check the account in the console",
            )


async def check_work(stalls: Stalls, reaction_lag: ReactionLag, clock: Clock) -> AsyncIterator[Diagnosis]:
    """Report each kind of background work that is stalled and each reaction that lags, with their ages."""
    newest_first = reversed(await stalls.of_all_organizers())
    oldest_due_s = {stall.kind.value: (clock.now_ms() - stall.since_ms) / 1000 for stall in newest_first}
    for problem in stalled_work(oldest_due_s):
        yield problem
    for name, lag_s in (await reaction_lag.measure()).items():
        if lag_s > limits.REACTION_LAG_MAX_S:
            yield Diagnosis(
                ProblemKind.STALLED,
                f"the reaction {name} is behind: by {lag_s:,.0f} s",
                "search registration's log for reaction_interrupted, and repair what it names",
            )


class PaymentCheck:
    """Reports unreachable payment providers and rejected API keys.

    Providers have rate limits, so an account is probed only after a failed checkout, until it works again.
    """

    def __init__(
        self,
        documents: Documents,
        signer: Signer,
        entropy: Entropy,
        clock: Clock,
        providers: Mapping[str, FullPaymentProvider],
    ) -> None:
        self._accounts = RecordStore(documents, signer, entropy, KIND, StoredProviderAccount)
        self._payments = RecordStore(documents, signer, entropy, _PAYMENT_KIND, PaymentRecord)
        self._clock = clock
        self._providers = providers
        self._last_success_ms: dict[str, int] = {}  # the last successful probe, by organizer
        self._failing: set[str] = set()  # organizers whose account is probed until it works again

    async def __call__(self) -> AsyncIterator[Diagnosis]:
        now_ms = self._clock.now_ms()
        unreachable = set[str]()
        for record in await self._accounts.due(now_ms, limits.PAGE_MAX_ROWS):
            organizer = record.document.organizer
            account = record.value
            if account.provider not in self._providers or account.provider in unreachable:
                continue
            if organizer not in self._failing and not await self._has_failed_checkout(organizer):
                continue
            self._failing.add(organizer)
            try:
                await self._providers[account.provider].check(account.credentials)
            except Rejected:
                yield Diagnosis(
                    ProblemKind.PAYMENTS,
                    f"{account.provider.capitalize()} refuses the API key of {organizer}: buyers cannot pay",
                    "ask the organizer to enter a new key on Organization → Payment",
                )
            except TooManyRequests:
                continue
            except (Unavailable, OutcomeUnknown):
                unreachable.add(account.provider)
                yield provider_down(account.provider)
            else:
                self._failing.remove(organizer)
                self._last_success_ms[organizer] = now_ms

    async def _has_failed_checkout(self, organizer: str) -> bool:
        """Return whether a checkout since the last successful probe was refused or is overdue to open."""
        overdue_before_ms = self._clock.now_ms() - limits.CHECKOUT_OVERDUE_MS
        return any(
            payment.value.problem
            or (payment.value.stage is Stage.WAITING and payment.document.created_ms < overdue_before_ms)
            for payment in await self._payments.page(organizer, _RECENT_PAYMENTS_MAX)
            if payment.document.created_ms >= self._last_success_ms.get(organizer, 0)
        )
