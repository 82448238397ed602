"""A Stripe double whose state can be saved and restored together with a platform's sample data."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, contextmanager, nullcontext
from dataclasses import asdict
from typing import Any
from unittest.mock import patch

from tests.payment_doubles.double import BalanceTransaction, Payment, Payout, ProviderRequest, Refund
from tests.payment_doubles.stripe import StripeDouble

TEST_KEY = "rk_test_1"


class Provider(StripeDouble):
    """A fake Stripe API on loopback. While `read_only` is true, it rejects write requests with 429.

    A `page` is a checkout session.
    """

    mode = "live"
    """The mode is not derived from the key, because sample data up to release 0.9.0 made its live sales
    with `TEST_KEY`.
    """

    def __init__(self) -> None:
        super().__init__()
        self.read_only = False
        self.refused_changes = 0
        self._test_payments: dict[str, Payment] = {}
        # No keep-alive: a platform leaves such connections open until its process ends.
        self._server.RequestHandlerClass.protocol_version = "HTTP/1.0"

    @property
    def settings(self) -> str:
        """The TOML section that points both payment providers at this double."""
        return f'[payments]\nstripe_url = "{self.url}"\nmollie_url = "{self.url}"\n'

    def answer(self, request: ProviderRequest) -> Any:
        """Return the status and body of the response to a request."""
        if self.read_only and request.method != "GET":
            self.refused_changes += 1
            return 429, {}
        with self.lock:
            is_test_request = request.secret == TEST_KEY and self.secret != TEST_KEY
            with self.in_test_mode() if is_test_request else nullcontext():
                return super().answer(request)

    def has_expired(self, page: Payment) -> bool:
        """Never expire a session, because a saved state is loaded long after it was recorded."""
        return False

    @contextmanager
    def in_test_mode(self) -> Iterator[None]:
        """Act as Stripe's test mode, whose payments the live account does not know."""
        with patch.multiple(
            self, mode="test", secret=TEST_KEY, payments=self._test_payments, balance_transactions=[]
        ):
            yield

    def session_of(self, payment: str) -> Payment:
        """Return the checkout session for a Veltrix payment id."""
        (session,) = [page for page in self.payments.values() if page.sent["client_reference_id"] == payment]
        return session

    def state(self) -> dict[str, Any]:
        """Return a JSON snapshot of the payments, balance transactions and payouts."""
        movements = [
            vars(entry) | {"page": entry.page and entry.page.id, "refund": entry.refund and entry.refund.id}
            for entry in self.balance_transactions
        ]
        return {
            "payments": [asdict(payment) for payment in self.payments.values()],
            "test_payments": [asdict(payment) for payment in self._test_payments.values()],
            "movements": movements,
            "payouts": [asdict(payout) for payout in self.payouts],
        }

    def restore(self, state: dict[str, Any]) -> None:
        """Load a snapshot that `state` returned."""
        if any(saved["id"].startswith("cs_test_") for saved in state["payments"]):
            self.secret = TEST_KEY  # old sample data; see `mode`
        for saved in state["payments"]:
            refunds = [Refund(**refund) for refund in saved["refunds"]]
            self.payments[saved["id"]] = Payment(**saved | {"refunds": refunds})
        self._test_payments = {saved["id"]: Payment(**saved) for saved in state.get("test_payments", ())}
        by_id = {refund.id: refund for payment in self.payments.values() for refund in payment.refunds}
        self.balance_transactions = [
            BalanceTransaction(
                **saved | {"page": self.payments.get(saved["page"]), "refund": by_id.get(saved["refund"])}
            )
            for saved in state["movements"]
        ]
        self.payouts = [Payout(**saved) for saved in state["payouts"]]


@contextmanager
def restored_provider(state: dict[str, Any] | None) -> Iterator[Provider]:
    """Yield a read-only provider that has loaded `state`, or is empty if `state` is None."""
    with closing(Provider()) as provider:
        provider.read_only = True
        if state is not None:
            provider.restore(state)
        yield provider
