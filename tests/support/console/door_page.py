"""Helpers that scan tickets on the check-in ("door") page in a Chromium tab."""

from __future__ import annotations

import json

from tests.support.platform import order_body

WAIT_SCRIPT = """new Promise((resolve, reject) => {
  setTimeout(() => reject(new Error(document.body.innerText)), 30_000);
  const look = () => (CONDITION ? resolve(true) : requestAnimationFrame(look));
  look();
})"""
RESULT = """(() => {
  const result = document.querySelector('[data-part="result"]');
  return result.hidden ? null : [result.className, result.innerText];
})()"""
"""A script that returns the CSS classes and text of the scan result, or null if none is shown."""


async def wait_on_page(tab, condition):
    """Wait until a JavaScript condition is true on the page."""
    assert await tab.run(WAIT_SCRIPT.replace("CONDITION", condition))


async def join_as_helper(tab, url, link):
    """Follow a helper's link on the server at `url`, and wait until the check-in page works."""
    await tab.emulate(width=390, dark=False, language="en")
    await tab.open(url + link[link.index("/door/") :])
    await tab.fill({"Your name": "Tom"})
    await tab.follow("Start")
    await wait_on_page(tab, "document.querySelector('[data-door]').dataset.ready")


async def result_of(tab, before=""):
    """Wait for a scan result whose text differs from `before`, and return its colour and text."""
    text = 'document.querySelector("[data-part=result]").innerText'
    await wait_on_page(
        tab, f"!document.querySelector('[data-part=result]').hidden && {text} !== {json.dumps(before)}"
    )
    kind, message = await tab.run(RESULT)
    return kind.split()[-1], message


async def scan(tab, text, before=""):
    """Type a code and press Enter, like a barcode scanner. Return the result's colour and text."""
    await tab.run('document.querySelector("[data-part=input]").focus()')
    await tab.type(text)
    await tab.press("Enter")
    return await result_of(tab, before)


async def register_tickets(platform, event, *people, **overrides):
    """Register people and return their ticket codes."""
    codes = []
    for name in people:
        registration = (await platform.register(event, order_body(name, **overrides))).json()["registration"]
        codes += [ticket["ticket"] for ticket in registration["seats"]]
    return codes
