"""Browser test of writing, previewing and sending a message to an event's attendees."""

from __future__ import annotations

from tests.support.console.in_browser import check_page, served_console
from tests.support.platform import order_body
from veltrix.formats.texts import texts

WAIT_FOR_PREVIEW = """new Promise((done) => {
  const text = () => document.querySelector("#preview .mail-text")?.textContent ?? "";
  const poll = () => text().includes("Dear Grace!") ? done() : requestAnimationFrame(poll);
  poll();
})"""


async def test_preview_shows_the_typed_text_as_the_chosen_recipient_gets_it(tab):
    labels = texts("en", "console")
    message_labels = labels["messages"]
    async with served_console() as (platform, url, sign_in_link):
        await tab.emulate(width=390, dark=False, language="en")
        event = await platform.open_event()
        grace_id = (await platform.register(event, order_body("Grace"))).json()["registration"]["id"]
        await tab.open(sign_in_link)
        await tab.follow(labels["sign_in"]["button"])
        await tab.open(f"{url}/console/events/{event}/messages")
        await check_page(tab)
        await tab.follow(message_labels["new"])
        await tab.fill({message_labels["as"]: grace_id})
        await tab.fill({message_labels["subject"]: "News", message_labels["words"]: "Dear {{ name }}!"})
        await tab.run("document.querySelector('textarea').dispatchEvent(new Event('input', {bubbles: true}))")
        await tab.run(WAIT_FOR_PREVIEW)
        await check_page(tab)
        await tab.open_dialog(message_labels["send"])
        await check_page(tab)
        await tab.follow(message_labels["sure"])
        await check_page(tab)
