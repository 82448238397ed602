"""A phone at the door, and what its page shows."""

import json
import re
from html import unescape

from tests.support.console.browsing import Browser


async def a_phone(house, browser, event, name="Tom", **link):
    """A helper's phone: its client, and the token that its requests carry."""
    made = (await house.organizer.post(f"/v1/events/{event}/doors", json=link)).json()
    phone = Browser(house.client())
    await phone.open(made["url"][made["url"].index("/door/") :])
    text = await phone.send({"name": name})
    door = json.loads(unescape(re.search(r'data-door="([^"]*)"', text).group(1)))
    phone.client.headers["x-door"] = door["csrf"]
    return phone.client, made
