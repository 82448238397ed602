"""Records which encryption keys protect invoices, and until when. Invoices must be retained by law, so they
have keys of their own that outlive the erasure of a person."""

from __future__ import annotations

import msgspec

from veltrix.domain.credentials import Signer
from veltrix.foundation.records.store import RecordStore
from veltrix.ports.documents import Documents
from veltrix.ports.system import Entropy


class InvoiceKeyRecord(msgspec.Struct):
    """Names the registration whose invoices a key protects, or the command that creates the registration.

    The record's id is the key's id, and its `about` is the path of the logo on these invoices.
    """

    registration: str = ""
    command: str = ""


def invoice_key_records(
    documents: Documents, signer: Signer, entropy: Entropy
) -> RecordStore[InvoiceKeyRecord]:
    return RecordStore(documents, signer, entropy, "invoice_key", InvoiceKeyRecord)
