"""Where a crawl of the sample data begins, and which pages it cannot reach."""

from __future__ import annotations

import re
from collections.abc import Iterator
from email import policy
from email.parser import Parser
from functools import lru_cache

from tests.support.filling.platform import RemotePlatform

READERS = ("", "owner", "viewer", "door", "phone")
"""An anonymous visitor, three members with different roles, and a check-in phone."""
ENTRY_PATHS = (
    "/",
    "/console/sign-in",
    "/docs",
    "/door/worker.js",
    "/embed.js",
    "/openapi.json",
    "/openapi-core.json",
)
"""Paths that visitors request without following a link."""
NOT_LINKED = {
    "/a/{proof}": "a mail to a new address leads there",
    "/console/events/{event}/reissue-invoices": "needs invoices that an earlier release issued",
    "/console/events/{event}/activate-codes": "needs codes that an earlier release stored",
    "/console/events/{event}/give-up-beacon": "needs a draw whose beacon is overdue",
    "/console/events/{event}/payments/online/file": "needs a payment that its provider has charged for",
    "/console/events/{event}/privacy": "its address in release 0.7; it is in the settings now",
    "/console/finances/unaccounted": "needs a payment that a restored backup lacks",
    "/console/legal": "a draft leads there while something about the seller is missing",
    "/console/name-expiry/counts/{job}": "the form that counts expired names leads there",
    "/console/name-expiry/people": "needs people whose erasure is announced; test_expiry.py opens it",
    "/console/payment-account/check": "needs an account at a provider; test_money_pages.py opens it",
    "/console/payment-account/check/file": "needs a checked account at a provider",
    "/console/people/erasures/{job}": "an erasure leads there; test_all_people.py opens it",
    "/console/restore": "needs a restored backup",
    "/console/saved-mails": "needs mails that are saved as files; test_meetup_browser.py opens it",
    "/console/saved-mails/{notice}": "needs mails that are saved as files",
    "/console/sign-in/openid": "the identity provider leads there",
    "/docs/{part}": "the manual is in English only; test_manual_pages.py follows its links",
    "/docs/{part}/{file}": "the manual is in English only; test_manual_pages.py follows its links",
    "/door/{event}/payers/{registration}": "the check-in page shows it to guests who owe money",
    "/e/{event}/cover.png": "mails show it",
    "/e/{event}/preview.png": "messengers find it in the head of the event's page",
    "/e/{organizer}/{slug}/dates": "pages of earlier releases led there",
    "/embed/{organizer}/events": "the organizer's website frames it; test_catalogue.py opens it",
    "/f/{proof}": "a mail after a sign-up leads there; test_catalogue.py opens it",
    "/follow/{organizer}": "needs an organizer who offers following; test_catalogue.py opens it",
    "/sale-alert/{event}": "needs an organizer who offers sale alerts; test_catalogue.py opens it",
    "/hot-events": "for operators",
    "/livez": "for operators",
    "/metrics": "for operators",
    "/pay/{payer}": "guests scan its address at the door",
    "/pay/{payer}/paid": "the payment provider leads there",
    "/pay/{payer}/pay": "the page to pay loads it while many people pay",
    "/r/{link}/companion": "needs an invited guest who may still bring somebody",
    "/r/{link}/friend": "needs a friend whose mail came back",
    "/r/{link}/money-back": "needs a paid date of a series that was cancelled without refunds",
    "/r/{link}/permissions": "needs an event that asks for a permission",
    "/r/{link}/wallet": "mails lead there where wallets are configured",
    "/r/worker.js": "browsers load it to keep tickets",
    "/readyz": "for operators",
    "/r/{link}/apple-wallet/{seat}": "needs a certificate of Apple's",
    "/seats/{event}": "the script of the event's page loads it",
    "/time": "the countdown of the event's page loads it",
    "/reserved/{event}": "the script of the event's page loads it",
    "/r/{link}/checkout": "the order form leads there",
    "/r/{link}/paid": "the payment provider leads there",
    "/r/{link}/google-wallet/{seat}": "needs an account of Google's",
    "/wallet/{language}/v1/devices/{device}/registrations/{type}": "iPhones ask it for changes",
    "/wallet/{language}/v1/passes/{type}/{serial}": "iPhones ask it for changes",
}
"""Pages that no page or mail leads to, and why."""

MAIL_POLICY = policy.default.clone(header_factory=lru_cache(maxsize=1_000)(policy.default.header_factory))
"""Reads mails like the default policy, which parses a header again at each access."""


def start_paths(platform: RemotePlatform, reader: str) -> list[str]:
    """Return the pages that were recorded for a reader. An anonymous visitor also has the links in mails."""
    paths = [
        request.path
        for request in platform.recorded_requests
        if request.who == reader and not is_api(request.path)
    ]
    return paths if reader else [*paths, *_mailed_paths(platform), *ENTRY_PATHS]


def is_api(path: str) -> bool:
    return path.startswith("/v1/")


def _mailed_paths(platform: RemotePlatform) -> Iterator[str]:
    """Yield the path of every link in the sent mails."""
    for _, text in sorted(platform.mails().items()):
        mail = Parser(policy=MAIL_POLICY).parsestr(text)
        body = mail.get_body(("plain",))
        yield from re.findall(rf"{re.escape(platform.public_url)}(/[^\s<>]+)", body.get_content())
