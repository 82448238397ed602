"""Tests for organizers' legal texts (imprint, terms, privacy), and for the contact details shared by branding
and invoices.

A legal text is either a link to another site, or typed in and hosted under `/legal/`. The test platform's URL
is `http://house`, and `harness.files()` returns its mails.
"""

from __future__ import annotations

from tests.support.invoices.business import SELLER
from tests.support.messaging.accounts import mail_account_harness, until
from tests.support.platform import order_body, running_platform
from veltrix.domain import limits

LEGAL_TEXTS_PATH = "/v1/legal-texts"


async def test_a_typed_text_has_a_page_to_which_pages_and_mails_link(tmp_path):
    """The text is Markdown without HTML. It must survive a client that reads and saves the branding."""
    async with mail_account_harness(tmp_path) as harness:
        platform = harness.platform
        event = await harness.platform.open_event()
        typed = {
            "imprint": {"text": "# Us\n\n**Pottery** <script>x</script>"},
            "terms": {"url": "https://a.example/t"},
        }
        texts = (await platform.organizer.patch(LEGAL_TEXTS_PATH, json=typed)).json()
        assert texts["imprint"]["url"].endswith("/legal/acme/imprint")
        assert (texts["privacy"], texts["terms"]["url"]) == ({"text": "", "url": ""}, "https://a.example/t")
        branding = (await platform.organizer.get("/v1/branding")).json()
        assert branding["imprint"] == texts["imprint"]["url"]
        await platform.organizer.put("/v1/branding", json={name: branding[name] for name in typed})
        assert (await platform.organizer.get(LEGAL_TEXTS_PATH)).json() == texts
        page = (await platform.public.get("/legal/acme/imprint")).text
        assert "<h2>Us</h2>" in page
        assert "<b>Pottery</b>" in page
        assert "<script>x" not in page
        assert 'href="/legal/acme/imprint"' in (await platform.public.get(f"/e/{event}")).text
        await platform.register(event, order_body())
        await until(harness.files)
        assert "http://house/legal/acme/imprint" in harness.files()[0].get_body(("plain",)).get_content()
        await platform.organizer.patch(LEGAL_TEXTS_PATH, json={"imprint": {"url": "https://a.example/i"}})
        for path in ("acme/imprint", "acme/terms", "acme/logo", "other/imprint"):
            assert (await platform.public.get(f"/legal/{path}")).status_code == 404


async def test_invalid_or_overlong_legal_text_is_refused():
    async with running_platform() as platform:
        longest = "x" * limits.LEGAL_TEXT_MAX_CHARS
        assert (
            await platform.organizer.patch(LEGAL_TEXTS_PATH, json={"terms": {"text": longest}})
        ).status_code == 200
        for invalid in (
            {"text": longest + "x"},
            {"url": "javascript:x"},
            {"text": "x", "url": "https://a.example"},
        ):
            assert (
                await platform.organizer.patch(LEGAL_TEXTS_PATH, json={"terms": invalid})
            ).status_code == 422


async def test_branding_and_invoice_details_share_contact_and_address():
    """A brand name or public address that differs from the invoice details is kept."""
    async with running_platform() as platform:
        client = platform.organizer
        seller = SELLER | {"email": "one@example.org"}

        async def public_details() -> tuple[str, str, str]:
            branding = await platform.service.foundation.stores.brandings.find("acme")
            return branding.name, branding.contact, branding.address.partition(",")[0]

        await client.put("/v1/branding", json={"name": "Brand", "address": "Old Road 1"})
        await client.put("/v1/invoice-details", json=seller)
        assert await public_details() == ("Brand", "one@example.org", "Old Road 1")
        await client.put("/v1/branding", json={"name": SELLER["name"], "contact": "two@example.org"})
        assert (await client.get("/v1/invoice-details")).json()["email"] == "two@example.org"
        await client.put("/v1/invoice-details", json=seller | {"name": "New Ltd", "street": "New Road 2"})
        assert await public_details() == ("New Ltd", "one@example.org", "New Road 2")


async def test_manager_changes_the_public_contact_but_not_the_invoice_contact():
    async with running_platform() as platform:
        await platform.organizer.put("/v1/invoice-details", json=SELLER | {"email": "owner@example.org"})
        manager = platform.client(await platform.new_key("write"))
        saved = await manager.put("/v1/branding", json={"contact": "manager@example.org"})
        assert saved.json()["contact"] == "manager@example.org"
        assert (await platform.organizer.get("/v1/invoice-details")).json()["email"] == "owner@example.org"
