"""Helpers for tests of invoices that are attached to mails."""

from tests.support.payments.shop import eventually
from veltrix.features.invoices.attachments import InvoiceAttachments


async def wait_for_attachments(files, *notice):
    """Poll until `files.find` returns a result instead of a retry delay, and return it."""
    results = []

    async def ready():
        results.append(files.find(*notice))
        return not isinstance(results[-1], float)

    await eventually(ready)
    return results[-1]


async def invoice_attachments(platform, isolation):
    """Return an `InvoiceAttachments` that uses the platform's stores."""
    base = platform.service.foundation
    ports = base.ports
    return InvoiceAttachments(
        ports.vault, ports.documents, base.stores.brandings, base.signer, ports.entropy, isolation
    )
