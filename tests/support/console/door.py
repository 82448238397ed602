"""Signs in the phone of a helper (a person who checks tickets at the entrance) through a helper link."""

import json
import re
from html import unescape

from tests.support.console.browsing import Browser


async def sign_in_phone(platform, browser, event, name="Tom", **link):
    """Create a helper link and open it. Return the phone's HTTP client and the link's JSON."""
    created = (await platform.organizer.post(f"/v1/events/{event}/doors", json=link)).json()
    phone = Browser(platform.client())
    await phone.open(created["url"][created["url"].index("/door/") :])
    text = await phone.send({"name": name})
    # The page embeds a CSRF token, which its script sends in the `x-door` header.
    door = json.loads(unescape(re.search(r'data-door="([^"]*)"', text).group(1)))
    phone.client.headers["x-door"] = door["csrf"]
    return phone.client, created
