"""Stores which keys protect invoices, and until when."""

from __future__ import annotations

import msgspec

from veltrix.domain.credentials import Signer
from veltrix.ports.documents import Documents
from veltrix.ports.system import Entropy
from veltrix.records.store import Records


class KeptKey(msgspec.Struct):
    """The registration whose invoices a key protects, or the command that makes it. The record's id is that
    of the key, and it is `about` the path of the logo on these invoices."""

    registration: str = ""
    command: str = ""


def invoice_key_records(documents: Documents, signer: Signer, entropy: Entropy) -> Records[KeptKey]:
    """Where they are stored."""
    return Records(documents, signer, entropy, "invoice_key", KeptKey)
