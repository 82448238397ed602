"""Lists the kinds of records whose bank details are encrypted with their payers' keys."""

from __future__ import annotations

from typing import Any

from veltrix.domain.credentials import Signer
from veltrix.features.payments.bank.refund_account_store import RefundAccountStore
from veltrix.features.payments.bank.refund_file_records import RefundFileStore
from veltrix.features.payments.bank.unmatched_payments import UnmatchedPaymentStore
from veltrix.foundation.records.personal import PersonalRecords
from veltrix.ports.documents import Documents
from veltrix.ports.queries import Queries
from veltrix.ports.system import Entropy
from veltrix.ports.vault import Vault


def bank_records(
    documents: Documents, queries: Queries, vault: Vault, signer: Signer, entropy: Entropy
) -> list[PersonalRecords[Any]]:
    """Return the record kinds with bank details.

    Refund files come first, because a returned account is stored with the key of its entry in a file.
    """
    # Each store's `personal` gives key rotation and audits access to its encrypted fields.
    return [
        RefundFileStore(documents, signer, entropy).personal,
        *RefundAccountStore(documents, vault, signer, entropy).personal,
        *UnmatchedPaymentStore(documents, queries, vault, signer, entropy).personal,
    ]
