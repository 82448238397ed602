"""Test harnesses for the payment providers: Stripe, Mollie, test mode and the simulator.

Each pairs an adapter with controls for the provider's side, such as paying or injecting a fault.
"""

from __future__ import annotations

from pathlib import Path

from tests.payment_doubles import mollie, stripe
from tests.payment_doubles.double import Double, Fault
from tests.support.house import House
from veltrix.adapters.payment_providers.mollie import Mollie
from veltrix.adapters.payment_providers.stripe import Stripe
from veltrix.lab.simulator.payment_provider import SimulatedProvider
from veltrix.payments.online.test_mode_provider import BuiltInTestProvider
from veltrix.ports.payment_provider import PaymentProvider, ProviderAccount, ProviderPaymentState


class AtProvider:
    """A provider's adapter, an account, and controls for the provider's side.

    `fails` says whether faults can be injected. `closable_methods` are methods whose payments can be closed.
    """

    fails = True
    closable_methods: tuple[str, ...] = ()

    def __init__(self, adapter: PaymentProvider, secret: str = "") -> None:
        self.it = adapter
        self.account = ProviderAccount(secret)

    async def pay(self, payment: str) -> None:
        """Pay on the provider's checkout page."""
        raise NotImplementedError

    def disturb(self, fault: Fault) -> None:
        """Make the next mutating request fail with `fault`."""
        raise NotImplementedError

    def fail_refund(self, refund: str) -> None:
        """Make a refund fail after the provider has accepted it."""
        raise NotImplementedError

    async def close(self) -> None:
        """Close both sides."""
        await self.it.close_connections()


class AtDouble(AtProvider):
    """An adapter with a double of its provider."""

    def __init__(self, adapter: PaymentProvider, secret: str, double: Double) -> None:
        super().__init__(adapter, secret)
        self.double = double

    @classmethod
    async def stripe(cls, _: Path) -> AtDouble:
        double = stripe.StripeDouble()
        return cls(Stripe(double.url), stripe.KEY, double)

    @classmethod
    async def mollie(cls, _: Path) -> AtDouble:
        double = mollie.MollieDouble()
        harness = cls(Mollie(double.url), mollie.KEY, double)
        harness.closable_methods = ("banktransfer",)
        return harness

    async def pay(self, payment: str) -> None:
        self.double.pay(payment)

    def disturb(self, fault: Fault) -> None:
        self.double.faults.append(fault)

    def fail_refund(self, refund: str) -> None:
        self.double.settle_refund(refund, "failed")

    async def close(self) -> None:
        """Close the adapter, and then the double."""
        await super().close()
        self.double.close()


class AtPractice(AtProvider):
    """The harness for the test mode provider, which never fails."""

    it: BuiltInTestProvider
    fails = False

    @classmethod
    async def open(cls, _: Path) -> AtPractice:
        return cls(House().service.base.stores.practice)

    async def pay(self, payment: str) -> None:
        await self.it.end(payment, ProviderPaymentState.PAID)


class AtSimulated(AtProvider):
    """The simulator's provider."""

    it: SimulatedProvider

    @classmethod
    async def open(cls, _: Path) -> AtSimulated:
        return cls(SimulatedProvider(), "key")

    async def pay(self, payment: str) -> None:
        self.it.pay(self.it.pages[payment].opening.id)

    def disturb(self, fault: Fault) -> None:
        """Reject the next request as busy, or execute it and lose its response."""
        if fault is Fault.BUSY:
            self.it.busy += 1
        else:
            self.it.lost += 1

    def fail_refund(self, refund: str) -> None:
        self.it.fail_refund(refund)
