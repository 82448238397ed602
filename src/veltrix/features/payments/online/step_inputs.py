"""Data that a request has already loaded, and passes to the next step of an online payment to save reads.

The steps are in `lifecycle.py`.
"""

from __future__ import annotations

import asyncio
from typing import Final, NamedTuple

from veltrix.domain.orders.registration import Registration
from veltrix.features.payments.online.accounts import AccountStore, StoredProviderAccount
from veltrix.features.payments.online.checkout_requests import contact_email
from veltrix.features.payments.online.records import PaymentRecord
from veltrix.foundation.commands.gateway import DecidedCommand
from veltrix.ports.vault import Vault


class StepInputs(NamedTuple):
    """Optional inputs for a step, which loads any that are missing.

    The step ignores all inputs unless the payment was claimed very recently, because they may be outdated.
    """

    account: StoredProviderAccount | None = None
    email: str = ""
    """The address of the registration's contact; empty if it was not loaded."""
    opened: Registration | None = None
    """The state of the registration right after `OpenPayment` was accepted."""

    def after_opening(self, payment: PaymentRecord, outcome: object) -> StepInputs:
        """Return the inputs with the registration from `outcome`, the result of `OpenPayment`.

        If there is no new result, or the registration's contact is not the payer, only the account is kept.
        `outcome` is whatever the caller's submit function returned, such as an HTTP response or None.
        """
        if isinstance(outcome, DecidedCommand) and outcome.result_fact and not outcome.replayed:
            opened = outcome.result_fact.fact.registration
            if opened is not None and opened.payload == payment.payer:
                return self._replace(opened=opened)
        return StepInputs(self.account)


NO_INPUTS: Final = StepInputs()


async def read_inputs(
    accounts: AccountStore, vault: Vault, organizer: str, order: Registration
) -> StepInputs:
    """Load the account and the contact's address concurrently.

    If the address cannot be read, it is left empty, so that a payment can begin during a vault outage.
    """
    account, email = await asyncio.gather(
        accounts.current_account(organizer), contact_email(vault, order), return_exceptions=True
    )
    if isinstance(account, BaseException):
        raise account
    return StepInputs(account, email if isinstance(email, str) else "")
