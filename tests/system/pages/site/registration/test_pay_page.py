"""Browser test of getting from an embedded order form to the payment provider's page, at phone width."""

import asyncio
import json
from contextlib import AsyncExitStack

import pytest

from tests.payment_doubles.double import Fault
from tests.payment_doubles.mollie import MollieDouble
from tests.payment_doubles.stripe import StripeDouble
from tests.support.browser import browser
from tests.support.organizers.websites import serve_website
from tests.support.platform import running_platform
from tests.support.serving import served
from veltrix.adapters.payment_providers.mollie import Mollie
from veltrix.adapters.payment_providers.stripe import Stripe
from veltrix.formats.formatting.formats import STANDARD_LANGUAGES
from veltrix.formats.texts import texts

PROVIDERS = {"stripe": (StripeDouble, Stripe), "mollie": (MollieDouble, Mollie)}
CLICK_CONTINUE = """(async () => {
  while (document.readyState !== "complete" || !document.getElementById("form")) {
    await new Promise(requestAnimationFrame);
  }
  document.querySelector("#form button[name=step]")?.click();
})()"""
SUBMIT_ORDER = """(async () => {
  while (document.readyState !== "complete" || !document.getElementById("name")) {
    await new Promise(requestAnimationFrame);
  }
  document.getElementById("name").value = "Ada Lovelace";
  document.getElementById("email").value = "ada.%s@example.org";
  document.getElementById("order").click();
})()"""
WAIT_FOR_ORDER_LINK = """(async () => {
  let link;
  while (!(link = document.querySelector("#arrived:not([hidden]) a"))) {
    await new Promise(requestAnimationFrame);
  }
  return [link.target, link.href];
})()"""


def in_frame(tab, script, tries=3):
    """Evaluate a script in the page's iframe, retrying if a navigation destroys its context."""
    (frame,) = tab._call("Page.getFrameTree", {})["frameTree"]["childFrames"]
    world = tab._call("Page.createIsolatedWorld", {"frameId": frame["frame"]["id"]})["executionContextId"]
    params = {"expression": script, "awaitPromise": True, "returnByValue": True, "userGesture": True}
    try:
        response = tab._call("Runtime.evaluate", params | {"contextId": world})
    except AssertionError as error:
        if tries == 1 or "context" not in str(error):
            raise
        return in_frame(tab, script, tries - 1)
    assert "exceptionDetails" not in response, response
    return response["result"].get("value")


@pytest.mark.alike
@pytest.mark.parametrize("name", PROVIDERS)
@pytest.mark.parametrize("language", STANDARD_LANGUAGES)
async def test_a_form_on_another_website_leads_to_the_provider(tmp_path, language, name):
    """The order opens outside the iframe.

    While the provider is busy, the buyer sees a translated waiting page, which then redirects automatically.
    """
    fake_server_class, adapter = PROVIDERS[name]
    labels = texts(language, "pages")
    fake_server = fake_server_class()
    provider = adapter(fake_server.url)
    cleanup = AsyncExitStack()
    cleanup.callback(fake_server.close)
    cleanup.push_async_callback(provider.close_connections)
    async with (
        cleanup,
        running_platform(payment_providers={name: provider}) as platform,
        served(platform) as url,
    ):
        await platform.wait_for_rules_adoption()
        assert (await platform.organizer.put("/v1/payment-account", json=fake_server.account)).is_success
        ticket_types = [{"key": "std", "price": {"amount_minor": 2500}}]  # a single type is preselected
        event = await platform.open_event(payment={"online": {}}, categories=ticket_types)
        script_tag = (
            f'<script src="{url}/embed.js" data-event="{event}" data-lang="{language}" async></script>'
        )
        async with serve_website(script_tag) as site:
            await platform.organizer.put("/v1/website", json={"sites": [site]})
            with browser(tmp_path) as tab:
                await tab.emulate(width=360, dark=False, language=language)
                await tab.open(site)
                fake_server.faults.extend([Fault.BUSY] * 1000)
                await asyncio.to_thread(in_frame, tab, CLICK_CONTINUE)
                await asyncio.to_thread(in_frame, tab, SUBMIT_ORDER % language)
                target, link = await asyncio.to_thread(in_frame, tab, WAIT_FOR_ORDER_LINK)
                assert target == "_blank"
                await tab.open(link)
                text = await tab.run("document.querySelector('main').innerText")
                assert labels["pay_going"] in text
                assert labels["pay_held"] in text
                assert await tab.off_screen() == []
                assert await tab.violations() == []
                fake_server.faults.clear()
                while not await tab.run(f"location.href.startsWith({json.dumps(fake_server.url)})"):
                    pass
                assert [error for error in tab.errors if "Content Security Policy" in error] == []
