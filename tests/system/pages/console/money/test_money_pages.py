"""Browser tests of the bank statement import and the payment account check, at phone width."""

from __future__ import annotations

import json
from contextlib import closing

from tests.payment_doubles.stripe import StripeDouble
from tests.support.browser import browser
from tests.support.console.in_browser import check_page, served_console
from tests.support.payments.questions import StatementImporter, statement
from tests.support.payments.transfers import TRANSFER_PAYMENT, order_by_transfer
from veltrix.adapters.payment_providers.stripe import Stripe

DROP_FILE = """{{
  const files = new DataTransfer(), field = document.querySelector("[type=file]");
  files.items.add(new File([{}], "bank.csv"));
  field.files = files.files;
  field.dispatchEvent(new Event("change", {{ bubbles: true }}));
}}"""


async def test_bank_file_is_kept_while_another_encoding_is_chosen(tmp_path):
    async with served_console() as (platform, url, sign_in_link):
        await platform.open_event(**TRANSFER_PAYMENT)
        content = statement("2026-04-20,9.00,Michał Wąsik,,Bilet dla Małgorzaty Żółtowskiej").encode("cp1250")
        with browser(tmp_path) as tab:
            await tab.emulate(width=320, dark=False, language="en")
            await tab.open(sign_in_link)
            await tab.follow("Sign in")
            await tab.open(f"{url}/console/finances")
            await tab.run(DROP_FILE.format(f"new Uint8Array({list(content)})"))
            await tab.until("document.querySelector('dialog bdi')?.textContent === 'Micha³ W¹sik'")
            await tab.click("Choose another encoding")
            await check_page(tab)
            await tab.run("document.querySelector('[name=encoding]').value = 'windows-1250'")
            await tab.click("Use this encoding")
            await tab.until("document.querySelector('dialog bdi')?.textContent === 'Michał Wąsik'")
            await tab.click("Record payments")
            await tab.until("!document.querySelector('dialog [name=encoding]')")
        assert "Michał Wąsik" in str(await StatementImporter(platform).questions())


async def test_dropped_bank_file_is_previewed_recorded_and_its_unmatched_payment_assigned(tmp_path):
    """The statement has Ada's payment with its reference, a payment without a reference, and a bank fee."""
    async with served_console() as (platform, url, sign_in_link):
        event = await platform.open_event(**TRANSFER_PAYMENT)
        importer = StatementImporter(platform)
        ada, bob = [await order_by_transfer(platform, event, name) for name in ("Ada", "Bob")]
        rows = (f"25.00,Ada,,{ada['payment']['reference']}", "9.00,Aunt,,a gift", "-5.00,,,fee")
        with browser(tmp_path) as tab:
            await tab.emulate(width=320, dark=True, language="en")
            await tab.open(sign_in_link)
            await tab.follow("Sign in")
            await tab.open(f"{url}/console/finances")
            await tab.run(DROP_FILE.format(json.dumps(statement(*(f"2026-04-20,{row}" for row in rows)))))
            await tab.until(
                "document.querySelector('dialog h1')?.textContent === '1 payment to record (€25)'"
            )
            await check_page(tab)
            assert await importer.paid(ada) == [0]
            await tab.open_dialog("Record payments")
            await tab.follow("Answer questions")
            await check_page(tab)
            await tab.open_dialog("Find the order")
            await tab.fill({"Name, e-mail or reference": "Bob"})
            await tab.open_dialog("Search")
            await check_page(tab)
            await tab.follow("Record payment")
            assert await importer.paid(ada, bob) == [2500, 900]
            for path in ("finances?month=2026-04", f"events/{event}/payments", "invoices", "payment-account"):
                await tab.open(f"{url}/console/{path}")
                await check_page(tab)


async def test_account_check_with_failed_and_waiting_steps_fits_a_phone(tmp_path):
    """The key may not read the balance, so one step fails. Another waits for Stripe's dispute test card."""
    with closing(StripeDouble()) as fake_stripe, browser(tmp_path) as tab:
        fake_stripe.secret, fake_stripe.unreadable_resources = "rk_test_1", ("balance",)
        stripe = Stripe(fake_stripe.url)
        async with served_console(payment_providers={"stripe": stripe}) as (platform, url, sign_in_link):
            await platform.organizer.put(
                "/v1/payment-account", json=fake_stripe.account | {"notice_secret": ""}
            )
            await tab.emulate(width=320, dark=False, language="en")
            await tab.open(sign_in_link)
            await tab.follow("Sign in")
            await tab.open(f"{url}/console/payment-account")
            await tab.follow("Check this account")
            fake_stripe.pay([*fake_stripe.payments][-1])
            await tab.follow("Continue")
            await tab.until("document.body.textContent.includes('4000 0000 0000 0259')")
            await check_page(tab)
            await tab.open(f"{url}/console/payment-account")
            await check_page(tab)
        await stripe.close_connections()
