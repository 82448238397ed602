"""Renders invoices as mail attachments for the notification service; implements `Attachments`.

Rendering is slow, so it runs in a separate process, and the service polls for the result:

1. The service calls `find` for a queued mail. `find` queues the mail's invoices and returns a delay.
2. A background task renders the queued invoices, in batches of one event.
3. After the delay, the service calls `find` again and gets the PDFs.

If rendering fails or the queue is too long, the mail links to its invoices instead. Results are kept only in
memory, so they are rendered again after a restart.
"""

from __future__ import annotations

import asyncio
from collections import OrderedDict, deque
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import date
from functools import partial
from statistics import median
from typing import Final

from cachetools import LRUCache

from veltrix.domain import limits
from veltrix.domain.credentials import Signer
from veltrix.domain.events.event import Event
from veltrix.domain.history.accounts import order_of_invoice
from veltrix.domain.money.invoicing import is_settled
from veltrix.domain.orders.registration import Invoice, Registration
from veltrix.domain.rules.billing import charged_to, open_invoices
from veltrix.features.invoices.branding import load_invoice_brandings
from veltrix.features.invoices.content import InvoiceTexts, kind_of, lacks_address, read_texts
from veltrix.features.invoices.layout import render_input_of
from veltrix.features.invoices.pdf import BrandingData, InvoiceRenderInput, render_pdfs
from veltrix.features.organizers.images import image_records, read_image
from veltrix.formats.formatting.formats import amount, format_day
from veltrix.formats.texts import texts
from veltrix.observability.logging import get_logger
from veltrix.ports.branding import Brandings
from veltrix.ports.documents import Documents
from veltrix.ports.errors import PortError
from veltrix.ports.isolation import Isolation
from veltrix.ports.notification.attachments import Attachment
from veltrix.ports.system import Entropy
from veltrix.ports.vault import Vault

_log = get_logger("notification")
# The estimated time to start the rendering process.
_STARTUP_S: Final = 1.0
_PER_MAIL_S: Final = 0.06
"""The initial estimate of the render time per mail.

Later estimates use the median of recent batches, which a pause of this process does not distort.
"""
_TIMED_BATCHES: Final = 3
INVOICES_MAILED_S: Final = 120.0  # how long a mail waits for invoice PDFs before it links to them instead
_CACHED_MAILS_MAX: Final = 500  # mails whose PDFs are cached; a PDF has about 50 KB


@dataclass(slots=True)
class _RenderRequest:
    """The invoices of one mail."""

    notice: str
    """The id of the queued mail."""
    event: Event
    registration: Registration
    invoices: Sequence[Invoice]
    language: str


class InvoiceAttachments:
    """Renders the invoices of mails in batches. Results that no mail fetches are eventually evicted."""

    def __init__(
        self,
        vault: Vault,
        documents: Documents,
        brandings: Brandings,
        signer: Signer,
        entropy: Entropy,
        isolation: Isolation,
    ) -> None:
        self._vault = vault
        self._read_image = partial(read_image, image_records(documents, signer, entropy))
        self._brandings = brandings
        self._isolation = isolation
        self._waiting: OrderedDict[str, _RenderRequest] = OrderedDict()
        self._rendered: LRUCache[str, list[Attachment]] = LRUCache(_CACHED_MAILS_MAX)
        self._task: asyncio.Task[None] | None = None
        self._per_mail_s = deque([_PER_MAIL_S] * _TIMED_BATCHES, maxlen=_TIMED_BATCHES)

    def find(
        self,
        notice: str,
        event: Event,
        registration: Registration,
        invoices: Sequence[Invoice],
        language: str,
    ) -> Sequence[Attachment] | float:
        """Return the attachments of the mail whose id is `notice`, or the seconds to wait for them.

        If the wait would be too long, return only links, because the tickets in the same mail are urgent.
        """
        if notice in self._rendered:
            return self._rendered.pop(notice)
        queue_positions = {mail_id: index for index, mail_id in enumerate(self._waiting)}
        wait_s = _STARTUP_S + queue_positions.get(notice, len(queue_positions)) * median(self._per_mail_s)
        if wait_s > INVOICES_MAILED_S:
            self._waiting.pop(notice, None)
            return _link_only_attachments(_RenderRequest(notice, event, registration, invoices, language))
        if notice not in self._waiting:
            self._waiting[notice] = _RenderRequest(notice, event, registration, invoices, language)
            if self._task is None or self._task.done():
                self._task = asyncio.create_task(self._run(), name="notification/invoices")
        return wait_s

    async def close(self) -> None:
        """Stop rendering."""
        if self._task is not None:
            self._task.cancel()
            await asyncio.gather(self._task, return_exceptions=True)

    async def _run(self) -> None:
        clock = asyncio.get_running_loop().time
        while self._waiting:
            began_s = clock()
            first = next(iter(self._waiting.values()))
            same_event = [queued for queued in self._waiting.values() if queued.event.id == first.event.id]
            batch = same_event[: limits.INVOICE_RENDER_BATCH]
            try:
                attachments_by_mail = await self._render_batch(batch)
            except PortError as error:  # `find` queues these mails again when they are retried
                _log.warning("invoices_postponed", event=first.event.id, error=str(error))
                self._waiting.clear()
                return
            except Exception as error:  # mails must not wait for a failed rendering
                _log.exception("invoices_not_drawn", event=first.event.id, error=type(error).__name__)
                attachments_by_mail = [_link_only_attachments(queued) for queued in batch]
            for request, attachments in zip(batch, attachments_by_mail, strict=True):
                # `find` may have given up on this mail during the rendering.
                if self._waiting.pop(request.notice, None) is not None:
                    self._rendered[request.notice] = attachments
            self._per_mail_s.append(max(_PER_MAIL_S, (clock() - began_s - _STARTUP_S) / len(batch)))

    async def _render_batch(self, batch: Sequence[_RenderRequest]) -> list[list[Attachment]]:
        """Return the attachments of each mail. If the batch fails, each invoice is retried alone."""
        # Decrypt the names and addresses on the invoices. They are None if their key is gone.
        all_texts = await read_texts(self._vault, [queued.registration for queued in batch])
        to_render = list[tuple[_RenderRequest, Invoice, InvoiceRenderInput]]()
        texts_by_name = dict[str, InvoiceTexts]()
        for request, contents in zip(batch, all_texts, strict=True):
            for invoice, content in zip(request.registration.invoices or (), contents, strict=True):
                if content is not None and invoice in request.invoices:
                    to_render.append((request, invoice, render_input_of(invoice, content)))
                    texts_by_name[invoice.name] = content
        inputs = [render_input for _, _, render_input in to_render]
        brandings = await load_invoice_brandings(self._brandings, self._read_image, batch[0].event, inputs)
        pdfs = await self._render_pdfs(brandings, inputs)
        attachments_by_mail: dict[str, list[Attachment]] = {queued.notice: [] for queued in batch}
        for (request, invoice, _), pdf in zip(to_render, pdfs, strict=True):
            file_name = f"{invoice.name}.pdf"
            notes = _notes(request, invoice, texts_by_name[invoice.name])
            title = f"{kind_of(invoice, texts_by_name[invoice.name], request.language)} {invoice.name}"
            attachments_by_mail[request.notice].append(
                Attachment(
                    title,
                    file_name,
                    invoice.number,
                    content=pdf,
                    cancels=invoice.cancels is True,
                    notes=notes,
                )
            )
        return list(attachments_by_mail.values())

    async def _render_pdfs(
        self, brandings: BrandingData, documents: Sequence[InvoiceRenderInput]
    ) -> list[bytes]:
        with suppress(Exception):  # retry even a single invoice, because a pause can cause a timeout
            return await render_pdfs(self._isolation, brandings, documents)
        return [await self._render_single(brandings, render_input) for render_input in documents]

    async def _render_single(self, brandings: BrandingData, render_input: InvoiceRenderInput) -> bytes:
        """Return the PDF of one invoice, or empty bytes if rendering fails."""
        try:
            return (await render_pdfs(self._isolation, brandings, [render_input]))[0]
        except Exception as error:
            _log.warning("invoice_not_drawn", invoice=render_input.data["title"], error=type(error).__name__)
            return b""


def _notes(request: _RenderRequest, invoice: Invoice, content: InvoiceTexts | None = None) -> list[str]:
    """Return the sentences that the mail adds about an invoice, unless the invoice has been cancelled.

    They list the dates that it covers, say that it has been paid since it was issued, and point out a missing
    address.
    """
    order = order_of_invoice(request.registration, invoice)
    invoices = open_invoices(request.registration, order)
    if invoice not in invoices:
        return []
    templates = texts(request.language, "invoices")["mail"]
    placeholders = {"name": invoice.name}
    placeholders["amount"] = amount(invoice.total_minor(), invoice.currency, request.language)
    days = sorted({date.fromisoformat(line.day) for line in invoice.lines if line.day})
    placeholders["days"] = " · ".join(format_day(day, request.language) for day in days)
    note_keys = []
    if days:
        note_keys.append("dates_receipt" if content is not None and content.receipt else "dates")
    charged = charged_to(order, request.event, request.registration, invoice.language)
    if is_settled(invoice, charged.paid_for(invoice, invoices)):
        note_keys.append("settled")
    if content is not None and lacks_address(invoice, content):
        note_keys.append("no_address")
    return [templates[key].format(**placeholders) for key in note_keys]


def _link_only_attachments(request: _RenderRequest) -> list[Attachment]:
    return [
        Attachment(
            invoice.name,
            f"{invoice.name}.pdf",
            invoice.number,
            cancels=invoice.cancels is True,
            notes=_notes(request, invoice),
        )
        for invoice in request.invoices
    ]
