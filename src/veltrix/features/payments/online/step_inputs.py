"""What a request passes to a payment's step, so that the step need not read it again."""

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
    """The step reads whatever is missing, and everything if its lease is not new."""

    account: StoredProviderAccount | None = None
    email: str = ""
    opened: Registration | None = None
    """The registration as `OpenPayment` has just left it."""

    def after_opening(self, payment: PaymentRecord, outcome: object) -> StepInputs:
        """Add the result of `OpenPayment`, unless that is an earlier request's or has another contact."""
        if isinstance(outcome, DecidedCommand) and outcome.result_fact and not outcome.replayed:
            opened = outcome.result_fact.fact.registration
            if opened is not None and opened.payload == payment.payer:
                return self._replace(opened=opened)
        return StepInputs(self.account)


NO_INPUTS: Final = StepInputs()


async def read_inputs(
    accounts: AccountStore, vault: Vault, organizer: str, order: Registration
) -> StepInputs:
    """Read the account and the contact's address together. A payment may begin while the vault fails."""
    account, email = await asyncio.gather(
        accounts.current_account(organizer), contact_email(vault, order), return_exceptions=True
    )
    if isinstance(account, BaseException):
        raise account
    return StepInputs(account, email if isinstance(email, str) else "")
