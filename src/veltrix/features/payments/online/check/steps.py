"""The steps that test an organizer's Stripe or Mollie account, to find mistakes before a sale opens.

With any API key, `CheckRun.start` probes the permissions and opens checkouts that stay unpaid. With a test
key, the organizer then pays twice: the first payment is refunded, and the second is disputed. A step that
needs such a payment waits with the checkout's URL, and `CheckRun.advance` repeats it in a later request.

A step passes by returning. Otherwise it raises `_NotPassed` with the key of the advice to show.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Awaitable, Callable
from enum import StrEnum
from functools import partial
from itertools import takewhile
from typing import Final

import msgspec

from veltrix.domain import limits
from veltrix.features.payments.online.accounts import SecretCheck, StoredProviderAccount
from veltrix.features.payments.online.check.transcript import ProviderExchange, record_exchange
from veltrix.features.payments.online.provider_limits import trial_price_minor
from veltrix.ports.errors import OutcomeUnknown, Rejected, Unavailable
from veltrix.ports.payment_books import FullPaymentProvider
from veltrix.ports.payment_provider import (
    CheckoutRequest,
    NotPermitted,
    ProviderPayment,
    ProviderPaymentState,
    RefundOrder,
    RefundState,
)
from veltrix.ports.payment_setup import ONLY_CURRENCY, Permission

_PROVIDER_WAIT_MAX_MS: Final = 60_000  # how long a step waits for a webhook, a dispute or a fee

_Action = Callable[[], Awaitable[object]]
CHECK_PAYMENT_PREFIX: Final = "chk_"
"""The id prefix of a check's payments. Accounting and reconciliation treat them as not made by Veltrix."""


class CheckState(StrEnum):
    """`waiting`: continue the check later, or after visiting `url`. `untested`: nothing has shown it."""

    FAILED = "failed"
    WAITING = "waiting"
    PASSED = "passed"
    UNTESTED = "untested"


class Step(msgspec.Struct):
    """A step's result. `reason` is the message key if it has not passed; `detail` is the provider's text."""

    name: str
    state: CheckState = CheckState.PASSED
    reason: str = ""
    detail: str = ""
    url: str = ""


class Check(msgspec.Struct):
    """The stored state of an account check."""

    id: str
    account_ms: int
    """When the checked account was saved."""
    started_ms: int
    currency: str
    notice_url: str
    """The URL to which the provider sends webhooks."""
    return_url: str
    steps: dict[str, Step] = {}
    transcript: list[ProviderExchange] = []
    checkouts: dict[str, str] = {}
    """The provider's ids of the test payments, by name ("refunded" or "disputed")."""
    webhooks: set[str] = set()
    """Our ids of the test payments for which a webhook has arrived."""
    balances: dict[str, int] = {}
    """The balances at the start of the check, by currency."""
    newest: str = ""
    """The id of the newest transaction included in `balances`."""
    waiting_ms: dict[str, int] = {}
    """When each step began to wait for the provider, by the reason reported on a timeout."""


class _NotPassed(Exception):
    """Raised by a step that has failed, has to wait, or cannot be tested."""

    def __init__(
        self, reason: str, state: CheckState = CheckState.FAILED, detail: str = "", url: str = ""
    ) -> None:
        self.outcome = state, reason, detail, url


class CheckRun:
    """Runs steps now, and writes their results and the transcript into the `Check`."""

    def __init__(
        self, provider: FullPaymentProvider, account: StoredProviderAccount, check: Check, now_ms: int
    ) -> None:
        self._provider = provider.intercepted(partial(record_exchange, check.transcript))
        self._account = account
        self._credentials = account.credentials
        self._check = check
        self._now_ms = now_ms
        self._traits = provider.traits

    async def start(self) -> None:
        steps: list[tuple[str, _Action]] = [
            (permission.value, partial(self._check_permission, permission)) for permission in Permission
        ]
        steps += [("webhook", self._check_webhook)]
        steps += [
            (f"method/{name}", partial(self._check_method, name))
            for name in self._credentials.methods or [self._traits.card_method]
        ]
        for name, action in steps:
            step = await self._run(name, action)
            # With a rejected API key or an unreachable provider, all further steps would fail too.
            if step.reason in ("key", "unreachable"):
                return
        await self.advance()

    async def advance(self) -> None:
        """Run the steps that need a webhook or test payments, until one waits or the first payment fails."""
        if not self._account.test:
            if self._expects_expiry_webhook():
                await self._run("test_webhook", self._check_signing_secret)
            return
        for name, action in (
            ("test_payment", partial(self._require_paid, name="refunded", instruction="pay")),
            ("test_refund", self._check_refund),
            ("test_dispute", self._check_dispute),
            ("test_webhook", self._check_webhook_delivery),
            ("test_balance", self._check_balance),
        ):
            step = self._check.steps.get(name)
            if step is None or step.state is not CheckState.PASSED:
                step = await self._run(name, action)
            has_first_payment_failed = name == "test_payment" and bool(step.reason)
            if step.state is CheckState.WAITING or has_first_payment_failed:
                return

    async def _run(self, name: str, action: _Action) -> Step:
        step = Step(name)
        try:
            await action()
        except _NotPassed as stop:
            step = Step(name, *stop.outcome)
        except (Rejected, Unavailable, OutcomeUnknown) as error:
            step = Step(name, CheckState.FAILED, self._failure_reason(name, error), str(error))
        self._check.steps[name] = step
        return step

    def _failure_reason(self, step: str, error: Exception) -> str:
        """Return the key of the advice for a provider's error in this step."""
        if not isinstance(error, Rejected):
            return "unreachable" if isinstance(error, Unavailable) else "unexpected"
        if self._traits.needs_payouts_token and step in ("balance", "payouts", "test_balance"):
            return "token"
        if step == "key":
            return "key"
        if isinstance(error, NotPermitted) and self._traits.permission_names:
            return "permission"
        return "method" if step.startswith("method/") else "unexpected"

    async def _check_permission(self, permission: Permission) -> None:
        """Probe a permission, and check that the responses of the endpoints that need it can be parsed."""
        provider, credentials, check = self._provider, self._credentials, self._check
        await provider.probe(credentials, permission)
        if permission is Permission.CHECKOUTS:
            await provider.payments(credentials, self._now_ms - limits.DAY_MS, self._now_ms)
        elif permission is Permission.BALANCE:
            check.balances = await provider.balances(credentials)
            page = await provider.transactions(credentials, self._now_ms - limits.DAY_MS)
            check.newest = page.items[0].id if page.items else ""
        elif permission is Permission.PAYOUTS:
            for payout in (await provider.payouts(credentials)).items[:1]:
                if (await provider.payout(credentials, payout.id)).is_itemized:
                    await provider.movements(credentials, payout.id)

    async def _check_webhook(self) -> None:
        account = self._account
        lacks_secret = self._traits.signs_webhooks and not account.notice_secret
        if account.notice_secret_check is SecretCheck.REFUSED:
            raise _NotPassed("signing_secret")
        try:
            endpoint = await self._provider.endpoint(self._credentials, self._check.notice_url)
        except NotPermitted:
            if lacks_secret:
                raise _NotPassed("no_webhook") from None
            raise _NotPassed("permission", CheckState.UNTESTED) from None
        if endpoint is None:
            raise _NotPassed("no_webhook" if self._traits.signs_webhooks else "private_url")
        if lacks_secret:
            raise _NotPassed("signing_secret")
        if not endpoint.enabled:
            raise _NotPassed("webhook_disabled")
        if endpoint.missing_events:
            raise _NotPassed("webhook_events", detail=", ".join(endpoint.missing_events))

    def _expects_expiry_webhook(self) -> bool:
        """Whether the check has closed a checkout, which the provider reports with a signed webhook."""
        unfailed_kinds = {
            step.name.partition("/")[0]
            for step in self._check.steps.values()
            if step.state is not CheckState.FAILED
        }
        return self._traits.signs_webhooks and {"webhook", "method"} <= unfailed_kinds

    async def _check_signing_secret(self) -> None:
        """Require a webhook for this check, which proves that the signing secret is right.

        If an earlier webhook was accepted, the step counts as untested instead of waiting meanwhile.
        """
        if not self._check.webhooks:
            was_valid = self._account.notice_secret_check is SecretCheck.ACCEPTED
            raise self._wait_or_fail("no_delivery", CheckState.UNTESTED if was_valid else CheckState.WAITING)

    async def _open_checkout(self, name: str, method: str) -> ProviderPayment:
        check = self._check
        currency = ONLY_CURRENCY.get(method, self._check.currency)
        request = CheckoutRequest(
            id=f"{check.id}-{name}",
            attempt=1,
            amount_minor=trial_price_minor(currency),
            currency=currency,
            title="Veltrix account check",
            email="",
            language="",
            success_url=check.return_url,
            cancel_url=check.return_url,
            notice_url=check.notice_url,
            closes_ms=self._now_ms + limits.PROVIDER_PAGE_MINUTES * 60_000,
            only_method=method,
        )
        return await self._provider.open(self._credentials, request)

    async def _check_method(self, method: str) -> None:
        """Check that a checkout with this payment method can be opened, closed and read."""
        checkout = await self._open_checkout(method, method)
        await self._provider.close(self._credentials, checkout.id)
        await self._provider.look(self._credentials, checkout.id)

    async def _require_paid(self, name: str, instruction: str = "") -> ProviderPayment:
        """Return the named test payment, opening it if needed.

        Until it is paid, raise `_NotPassed` with `instruction`, the key of the text that says how to pay.
        """
        checkouts = self._check.checkouts
        payment = await self._provider.look(self._credentials, checkouts[name]) if name in checkouts else None
        if payment is None or payment.state is ProviderPaymentState.CLOSED:
            payment = await self._open_checkout(name, self._traits.card_method)
            checkouts[name] = payment.id
        if payment.state is not ProviderPaymentState.PAID:
            raise _NotPassed(
                self._traits.test_payment_advice or instruction, CheckState.WAITING, url=payment.url
            )
        return payment

    def _wait_or_fail(self, reason: str, meanwhile: CheckState = CheckState.WAITING) -> _NotPassed:
        """Return a waiting outcome, or a failure with this reason once the wait has timed out."""
        waited_ms = self._now_ms - self._check.waiting_ms.setdefault(reason, self._now_ms)
        is_late = waited_ms >= _PROVIDER_WAIT_MAX_MS
        return _NotPassed(reason) if is_late else _NotPassed("wait", meanwhile)

    async def _check_refund(self) -> None:
        """Refund the first test payment, and check that the provider lists exactly this refund."""
        payment = await self._require_paid("refunded")
        check = self._check
        price_minor = trial_price_minor(check.currency)
        request = RefundOrder(
            f"{check.id}-refund",
            attempt=1,
            payment=f"{check.id}-refunded",
            reference=payment.reference,
            amount_minor=price_minor,
            currency=check.currency,
        )
        await self._provider.refund(self._credentials, request)
        refunds = await self._provider.refunds(self._credentials, payment.reference, check.currency)
        sent = [
            (refund.order, refund.amount_minor)
            for refund in refunds
            if refund.state is not RefundState.FAILED
        ]
        if sent != [(request.id, payment.paid_minor)]:
            raise _NotPassed("unexpected", detail=", ".join(refund.detail for refund in refunds))

    async def _check_dispute(self) -> None:
        payment = await self._require_paid("disputed", instruction="pay_disputed")
        # The provider has a page on which the organizer must trigger the test chargeback.
        if payment.test_url and not payment.disputed:
            raise _NotPassed("charge_back", CheckState.WAITING, url=payment.test_url)
        if not payment.withdrawn_minor:
            raise self._wait_or_fail("no_dispute")

    async def _check_webhook_delivery(self) -> None:
        if not self._check.webhooks & {f"{self._check.id}-{name}" for name in self._check.checkouts}:
            raise self._wait_or_fail("no_delivery")

    async def _check_balance(self) -> None:
        """Check that the new transactions include the test payment and add up to the new balance."""
        check = self._check
        cursor = ""
        payment_ids = set[str]()
        unexplained = Counter(await self._provider.balances(self._credentials))
        unexplained.subtract(check.balances)
        for _ in range(limits.PAYOUT_PAGES_MAX):
            page = await self._provider.transactions(
                self._credentials, check.started_ms - limits.DAY_MS, cursor
            )
            new_movements = list(takewhile(lambda movement: movement.id != check.newest, page.items))
            for movement in new_movements:
                unexplained[movement.currency] -= movement.net_minor
                payment_ids.add(movement.payment)
            # Stop at the first transaction from before the check, or after the last page.
            cursor = page.after
            if len(new_movements) < len(page.items) or not cursor:
                break
        if any(unexplained.values()) or f"{check.id}-refunded" not in payment_ids:
            raise self._wait_or_fail("unbalanced")
