"""Invoices as attachments of mails."""

from tests.support.payments.shop import eventually
from veltrix.invoices.attachments import InvoiceAttachments


async def found(files, *notice):
    """What a mail gets in the end."""
    answers = []

    async def ready():
        answers.append(files.find(*notice))
        return not isinstance(answers[-1], float)

    await eventually(ready)
    return answers[-1]


async def files_of(house, isolation):
    """The port, with the house's stores."""
    base = house.service.base
    ports = base.ports
    return InvoiceAttachments(
        ports.vault, ports.documents, base.stores.brandings, base.signer, ports.entropy, isolation
    )
