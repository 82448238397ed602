"""An invoice keeps the branding that it was issued with."""

import io
import zipfile

from PIL import Image

from tests.support.invoices.attachments import invoice_attachments, wait_for_attachments
from tests.support.invoices.business import (
    export_accounting,
    invoicing_platform,
    register_buyer,
    request_invoice,
)
from tests.support.platform import order_body
from veltrix.adapters.isolation import Processes
from veltrix.domain import limits


async def set_branding(platform, colour):
    """Set the organizer's colour and a logo in that colour, and return the logo's path."""
    image = io.BytesIO()
    Image.new("RGB", (40, 20), colour).save(image, "PNG")
    headers = {"content-type": "image/png"}
    logo = (await platform.organizer.post("/v1/images", content=image.getvalue(), headers=headers)).json()
    saved = await platform.organizer.put("/v1/branding", json={"logo": logo["id"], "colour": colour})
    assert saved.status_code == 200, saved.text
    return logo["url"][logo["url"].index("/images/") :]


async def test_a_document_keeps_its_logo_and_colour(monkeypatch):
    """The download, the accounting archive and the mail have the same PDF.

    The old logo is kept, despite the limit on logos, until the invoice's key is destroyed.
    """
    monkeypatch.setattr(limits, "LOGOS_PER_ORGANIZER_MAX", 1)
    monkeypatch.setattr(limits, "IMAGE_FRESH_MS", 0)
    async with invoicing_platform() as (platform, event):
        base = platform.service.foundation
        logo = await set_branding(platform, "#aa0000")
        registration_id = (await platform.register(event, order_body() | {"invoice": {}})).json()[
            "registration"
        ]["id"]
        path = f"/v1/registrations/{registration_id}/invoices/1/pdf"
        original_pdf = (await platform.organizer.get(path)).content
        assert b"/Subtype/Image" in original_pdf
        for colour in ("#006600", "#0000aa"):
            await set_branding(platform, colour)
        assert (await platform.organizer.get(path)).content == original_pdf

        await platform.organizer.put("/v1/branding", json={})
        await request_invoice(platform, (await register_buyer(platform, event, "Bo"))[1])
        registration = await base.ports.queries.registration(registration_id)
        cached_event = await base.event_cache.find(event)
        with zipfile.ZipFile(
            io.BytesIO(await export_accounting(platform, registration.invoices[0].date[:7]))
        ) as archive:
            assert archive.read("PARTY-0001.pdf") == original_pdf
            assert b"/Subtype/Image" not in archive.read("PARTY-0002.pdf")
        attachment_source = await invoice_attachments(platform, Processes(max_concurrent=1))
        [attachment] = await wait_for_attachments(
            attachment_source, "ntc_1", cached_event.event, registration, registration.invoices, "en"
        )
        await attachment_source.close()
        assert attachment.content == original_pdf

        await platform.service.features.invoices.keys.destroy(
            cached_event, registration.invoices[0].payload.key_id
        )
        await set_branding(platform, "#111111")
        assert (await platform.public.get(logo)).status_code == 404
