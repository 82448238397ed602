"""A scenario for comparing releases: sends valid and invalid requests to every operation in the OpenAPI
description.

It needs no assertions, because `Site` records the responses for the comparison.
"""

from __future__ import annotations

import re

from tests.support.released.behaviour import shop
from tests.support.released.behaviour.site import ORGANIZER, Site

SKIPPED_PATHS = {"/v1/measurement": "starts a load test", "/v1/events/{event}/plan": "depends on the machine"}


def prepare(site: Site) -> None:
    """Create objects for the common path parameters, and save this version's list of operations."""
    event = shop.open_event(site)
    order = shop.register(site, event, "Ada", "std", "vip", payment="transfer", invoice=shop.COMPANY)
    shop.pay_by_bank(site, order, 110)
    site.memory.notes["parameters"] = {
        "event": event.rpartition("/")[2],
        "ref": order.id,
        "order": site.api("GET", "/v1/journal")["items"][0]["order"],
        "endpoint": site.api("GET", "/v1/endpoints")["items"][0]["id"],
        "job": site.api("POST", f"{event}/exports", {"format": "csv"})["id"],
        "invoice": "1",
        "kind": "confirmed",
        "locale": "en",
        "organizer": ORGANIZER,
    }
    reader = site.command(f"key create --organizer {ORGANIZER} --scope read --json")
    site.memory.notes["reader"] = re.search(r'vk_[^"]+', reader)[0]
    site.memory.notes["operations"] = [
        (method.upper(), path, "requestBody" in operation)
        for path, methods in site.api("GET", "/openapi.json")["paths"].items()
        for method, operation in methods.items()
        if path not in SKIPPED_PATHS
    ]


def probe(site: Site) -> None:
    """Call every operation, GETs first. Requests with several errors reveal the order of validation."""
    notes = site.memory.notes
    for method, template, has_body in sorted(
        notes["operations"], key=lambda operation: operation[0] != "GET"
    ):
        known = re.sub(r"\{(\w+)\}", lambda name: notes["parameters"].get(name[1], "unknown"), template)
        unknown = re.sub(r"\{\w+\}", "unknown", template)
        requests = [
            ("without a key", "", known),
            ("with a key for reading", notes["reader"], f"{known}?unknown=1"),
            ("", site.memory.key, f"{unknown}?unknown=1"),
        ]
        if unknown != template:
            requests.append(("", site.memory.key, unknown))
        if method == "GET" or has_body:
            requests.append(("", site.memory.key, known))
        for remark, key, path in dict.fromkeys(requests):
            headers = {"authorization": f"Bearer {key}"} if key else {}
            body = {"unknown": 1} if has_body else None
            site.send(method, path, remark=remark, settle=False, headers=headers, json=body)
        site.loop.skip(1)  # stays below the rate limits
    site.wait(1)
