"""An upgrade scenario: bookings of both dates of a weekly series begin on one version and finish on the
next.
"""

import re
from html import unescape

from tests.support.released.behaviour import shop
from tests.support.released.behaviour.site import ORGANIZER, Site


def begin_bookings(site: Site) -> None:
    """Ada has sent her form and is yet to pay online. Bob has only opened his form."""
    site.api("PUT", "/v1/payment-account", site.provider.account)
    event = shop.open_event(site, payment=shop.PAYMENT | {"online": {"minutes": 600}}).rpartition("/")[2]
    series = site.api("POST", "/v1/series", {"event": event, "rule": "FREQ=WEEKLY;COUNT=2", "open": True})[
        "id"
    ]
    path = f"/e/{ORGANIZER}/{series}/dates"
    forms = {}
    for name, payment in ("Ada", "online"), ("Bob", "at_door"):
        # The query selects all dates, and two tickets of the type "std".
        page = site.fetch("GET", f"{path}?all=1&n.std=2").text
        hidden = re.findall(r'<input type="hidden" name="([^"]+)" value="([^"]*)"', page)
        forms[name] = (
            {field: unescape(value) for field, value in hidden} | shop.contact(name) | {"payment": payment}
        )
    site.memory.notes["bookings"] = path, forms, _order(site, path, forms["Ada"])


def finish_bookings(site: Site) -> None:
    """Ada sends her form again and pays, and Bob sends his."""
    path, forms, unpaid_link = site.memory.notes["bookings"]
    assert _order(site, path, forms["Ada"]) == unpaid_link
    shop.pay_online(site, shop.Order(link=unpaid_link))
    for link in unpaid_link, _order(site, path, forms["Bob"]):
        dates = site.api("GET", f"/v1/registrations/{link}/dates", public=True)["dates"]
        assert [date["status"] for date in dates] == ["confirmed"] * 2


def _order(site: Site, path: str, form: dict[str, str]) -> str:
    """Send a form, and return the link of its first date."""
    return re.split(r"[/?]", site.send("POST", path, data=form).headers["location"])[2]
