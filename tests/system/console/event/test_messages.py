"""Browser test of writing, previewing and sending a message to an event's attendees."""

from __future__ import annotations

from tests.support.console.in_browser import a_site, look
from tests.support.house import person
from veltrix.texts import texts

SEEN = """new Promise((done) => {
  const text = () => document.querySelector("#preview .mail-text")?.textContent ?? "";
  const look = () => text().includes("Dear Grace!") ? done() : requestAnimationFrame(look);
  look();
})"""


async def test_preview_shows_the_typed_text_as_the_chosen_recipient_gets_it(tab):
    labels = texts("en", "console")
    words = labels["messages"]
    async with a_site() as (house, url, link):
        await tab.look(width=390, dark=False, language="en")
        event = await house.open_event()
        grace = (await house.register(event, person("Grace"))).json()["registration"]["id"]
        await tab.open(link)
        await tab.follow(labels["sign_in"]["button"])
        await tab.open(f"{url}/console/events/{event}/messages")
        await look(tab)
        await tab.follow(words["new"])
        await tab.fill({words["as"]: grace})
        await tab.fill({words["subject"]: "News", words["words"]: "Dear {{ name }}!"})
        await tab.run("document.querySelector('textarea').dispatchEvent(new Event('input', {bubbles: true}))")
        await tab.run(SEEN)
        await look(tab)
        await tab.open_dialog(words["send"])
        await look(tab)
        await tab.follow(words["sure"])
        await look(tab)
