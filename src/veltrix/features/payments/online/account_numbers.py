"""Numbers an organizer's live accounts at a payment provider, so that bookkeeping continues under the same
account when its API key is replaced.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from veltrix.domain.credentials import Signer
from veltrix.features.payments.online.records import payment_records
from veltrix.foundation.records.store import RecordStore
from veltrix.ports.documents import Documents
from veltrix.ports.errors import Rejected, Unavailable
from veltrix.ports.payment_provider import PaymentProvider, ProviderAccount
from veltrix.ports.system import Entropy

_PAYMENTS_TRIED_MAX: Final = 5  # payments that are fetched to tell whether a new key is for a known account


def live_account_id(provider: str, number: int) -> str:
    """Return the id of a live account, such as `stripe-2`.

    Account 1 has the plain provider name, under which all money was booked before accounts had numbers.
    """
    return provider if number == 1 else f"{provider}-{number}"


class AccountNumbers:
    """Stores the provider's own id (empty if unknown) of each numbered account, including removed
    accounts.
    """

    def __init__(self, documents: Documents, signer: Signer, entropy: Entropy) -> None:
        self._ids = RecordStore(documents, signer, entropy, "payment_account_ids", list[str])
        self._payments = payment_records(documents, signer, entropy)

    async def assign(
        self,
        organizer: str,
        provider_name: str,
        provider: PaymentProvider,
        credentials: ProviderAccount,
        provider_id: str,
        now_ms: int,
    ) -> int:
        """Return the number (from 1) of the account that the credentials belong to, adding it if it is new.

        If the provider's account id is unknown, an account is recognized by whether the credentials can read
        its payments.
        """
        record = await self._ids.get(organizer, provider_name)
        # Account n is at index n - 1. Account 1 always exists, at first with an unknown id.
        ids = [*record.value] if record else [""]
        if provider_id and provider_id in ids:
            return ids.index(provider_id) + 1
        for number, known_id in enumerate(ids, start=1):
            if known_id and provider_id:
                continue  # both ids are known, and they differ
            account_id = live_account_id(provider_name, number)
            if await self._may_be_same_account(organizer, account_id, provider, credentials):
                ids[number - 1] = known_id or provider_id
                break
        else:
            ids.append(provider_id)
            number = len(ids)
        if not await self._ids.put(organizer, provider_name, record, ids, now_ms):
            raise Unavailable("another key is being saved")
        return number

    async def _may_be_same_account(
        self, organizer: str, account_id: str, provider: PaymentProvider, credentials: ProviderAccount
    ) -> bool:
        """Whether the credentials can read one of the account's newest payments, or it has no payments."""
        refusals = 0
        async for record in self._payments.scan(organizer):
            payment = record.value
            if payment.account_id == account_id and payment.provider_id and not payment.has_test_id:
                with suppress(Rejected):
                    # Fetching a payment of another account raises `Rejected`.
                    await provider.look(credentials, payment.provider_id)
                    return True
                refusals += 1
                if refusals == _PAYMENTS_TRIED_MAX:
                    break
        return not refusals
