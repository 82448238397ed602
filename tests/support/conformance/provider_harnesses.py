"""Test harnesses for the payment providers: Stripe, Mollie, test mode and the simulator.

Each pairs an adapter with controls for the provider's side, such as paying or injecting a fault.
"""

from __future__ import annotations

from pathlib import Path

from tests.payment_doubles import mollie, stripe
from tests.payment_doubles.double import Double, Fault
from tests.support.platform import Platform
from veltrix.adapters.payment_providers.mollie import Mollie
from veltrix.adapters.payment_providers.stripe import Stripe
from veltrix.features.payments.online.test_mode_provider import BuiltInTestProvider
from veltrix.lab.simulator.payment_provider import SimulatedProvider
from veltrix.ports.payment_provider import PaymentProvider, ProviderAccount, ProviderPaymentState


class ProviderHarness:
    """A provider's adapter, an account, and controls for the provider's side.

    `closable_methods` are methods whose payments can be closed.
    """

    supports_faults = True
    closable_methods: tuple[str, ...] = ()

    def __init__(self, adapter: PaymentProvider, secret: str = "") -> None:
        self.adapter = adapter
        self.account = ProviderAccount(secret)

    async def pay(self, payment: str) -> None:
        """Pay on the provider's checkout page."""
        raise NotImplementedError

    def inject_fault(self, fault: Fault) -> None:
        """Make the next mutating request fail with `fault`."""
        raise NotImplementedError

    def fail_refund(self, refund: str) -> None:
        """Make a refund fail after the provider has accepted it."""
        raise NotImplementedError

    async def close(self) -> None:
        """Close both sides."""
        await self.adapter.close_connections()


class DoubleHarness(ProviderHarness):
    """An adapter with a double of its provider."""

    def __init__(self, adapter: PaymentProvider, secret: str, double: Double) -> None:
        super().__init__(adapter, secret)
        self.double = double

    @classmethod
    async def stripe(cls, _: Path) -> DoubleHarness:
        double = stripe.StripeDouble()
        return cls(Stripe(double.url), stripe.KEY, double)

    @classmethod
    async def mollie(cls, _: Path) -> DoubleHarness:
        double = mollie.MollieDouble()
        harness = cls(Mollie(double.url), mollie.KEY, double)
        harness.closable_methods = ("banktransfer",)
        return harness

    async def pay(self, payment: str) -> None:
        self.double.pay(payment)

    def inject_fault(self, fault: Fault) -> None:
        self.double.faults.append(fault)

    def fail_refund(self, refund: str) -> None:
        self.double.settle_refund(refund, "failed")

    async def close(self) -> None:
        """Close the adapter, and then the double."""
        await super().close()
        self.double.close()


class BuiltInProviderHarness(ProviderHarness):
    """The harness for the test mode provider, which never fails."""

    adapter: BuiltInTestProvider
    supports_faults = False

    @classmethod
    async def open(cls, _: Path) -> BuiltInProviderHarness:
        return cls(Platform().service.foundation.stores.test_provider)

    async def pay(self, payment: str) -> None:
        await self.adapter.end(payment, ProviderPaymentState.PAID)


class SimulatedHarness(ProviderHarness):
    """The simulator's provider."""

    adapter: SimulatedProvider

    @classmethod
    async def open(cls, _: Path) -> SimulatedHarness:
        return cls(SimulatedProvider(), "key")

    async def pay(self, payment: str) -> None:
        self.adapter.pay(self.adapter.pages[payment].opening.id)

    def inject_fault(self, fault: Fault) -> None:
        """Reject the next request as busy, or execute it and lose its response."""
        if fault is Fault.BUSY:
            self.adapter.busy += 1
        else:
            self.adapter.lost += 1

    def fail_refund(self, refund: str) -> None:
        self.adapter.fail_refund(refund)
