"""Scanning tickets on the door page in a browser."""

from __future__ import annotations

import json

from tests.support.house import person

SEEN = """new Promise((resolve, reject) => {
  setTimeout(() => reject(new Error(document.body.innerText)), 30_000);
  const look = () => (CONDITION ? resolve(true) : requestAnimationFrame(look));
  look();
})"""
RESULT = """(() => {
  const result = document.querySelector('[data-part="result"]');
  return result.hidden ? null : [result.className, result.innerText];
})()"""


async def seen(tab, condition):
    """Wait until this is true on the page."""
    assert await tab.run(SEEN.replace("CONDITION", condition))


async def result_of(tab, before=""):
    """The colour and the text of the result that the page shows, once it is another than before."""
    text = 'document.querySelector("[data-part=result]").innerText'
    await seen(
        tab, f"!document.querySelector('[data-part=result]').hidden && {text} !== {json.dumps(before)}"
    )
    kind, said = await tab.run(RESULT)
    return kind.split()[-1], said


async def scan(tab, text, before=""):
    """Scan as a scanner does: type, and press Enter."""
    await tab.run('document.querySelector("[data-part=input]").focus()')
    await tab.type(text)
    await tab.press("Enter")
    return await result_of(tab, before)


async def registered(house, event, *people, **more):
    """The ticket codes of new registrations."""
    codes = []
    for name in people:
        made = (await house.register(event, person(name, **more))).json()["registration"]
        codes += [seat["ticket"] for seat in made["seats"]]
    return codes
