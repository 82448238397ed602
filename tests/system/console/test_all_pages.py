"""Every page, with data of every kind.

Each kind of reader reads in one language; with `pytest --full` they read in all.
"""

from __future__ import annotations

import asyncio
import re
import tempfile
from collections.abc import Iterator
from email import policy
from email.parser import Parser
from pathlib import Path
from urllib.parse import urlsplit

import httpx
import pytest

from tests.support.filling.conference import CONFERENCE
from tests.support.filling.crawl import Crawler, Page, Seen, nonsense
from tests.support.filling.fill import fill
from tests.support.filling.platform import Platform
from tests.support.filling.served import URL, to_fill
from veltrix.domain import limits
from veltrix.texts import CONSOLE_LANGUAGES, DEFAULT, texts

pytestmark = pytest.mark.timeout(300)  # so that this long file begins early
PUBLIC = (
    "/console/sign-in",
    "/d/",
    "/door/",
    "/e/",
    "/embed/",
    "/legal/",
    "/o/",
    "/preview/",
    "/r/",
    "/series/",
    "/t/",
    "/tickets",
    "/u/",
)
"""Where pages for everybody are, whose links are followed too."""
LOST = (
    "/nothing",
    "/e/acme/gone",
    "/r/r1gone",
    "/o/o1gone",
    "/tickets/gone",
    "/d/gone",
    "/console/sign-in/gone",
)
"""Addresses of pages that say why they show nothing."""
READERS = ("", "owner", "viewer", "door", "phone")
"""Everybody, three members with different rights, and a phone at the door."""
STRANGERS = (
    "/",
    "/console/sign-in",
    "/docs",
    "/door/worker.js",
    "/embed.js",
    "/openapi.json",
    "/openapi-core.json",
)
"""What people open who have no link."""
NOT_LINKED = {
    "/a/{proof}": "a mail to a new address leads there",
    "/console/events/{event}/give-up-beacon": "needs a draw whose beacon is overdue",
    "/console/events/{event}/payments/online/file": "needs a payment that its provider has charged for",
    "/console/events/{event}/privacy": "its address in release 0.7; it is in the settings now",
    "/console/finances/unaccounted": "needs a payment that a restored backup lacks",
    "/console/legal": "a draft leads there while something about the seller is missing",
    "/console/payment-account/check": "needs an account at a provider; test_money_pages.py opens it",
    "/console/payment-account/check/file": "needs a checked account at a provider",
    "/console/restore": "needs a restored backup",
    "/console/sign-in/openid": "the identity provider leads there",
    "/docs/{part}": "the manual is in English only; test_manual_pages.py follows its links",
    "/docs/{part}/{file}": "the manual is in English only; test_manual_pages.py follows its links",
    "/door/{event}/payers/{registration}": "the check-in page shows it to guests who owe money",
    "/e/{event}/preview.png": "messengers find it in the head of the event's page",
    "/e/{organizer}/{slug}/dates": "pages of earlier releases led there",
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
Pages = dict[tuple[str, str], Seen]
"""What was seen, by reader and language."""


@pytest.fixture(scope="module")
def seen(full: bool) -> tuple[Pages, set[str]]:
    """All pages that readers of each kind find by links, and the routes that there are."""
    return asyncio.run(_seen(full))


def _reading(full: bool) -> Iterator[tuple[str, str]]:
    """Who reads in which language. A sample has every reader and every language."""
    for number, who in enumerate(READERS):
        for language in CONSOLE_LANGUAGES if full else [CONSOLE_LANGUAGES[number % len(CONSOLE_LANGUAGES)]]:
            yield who, language


async def _seen(full: bool) -> tuple[Pages, set[str]]:
    with tempfile.TemporaryDirectory() as directory:
        async with to_fill(Path(directory)) as (platform, _):
            await fill(platform)
            router = platform.connect.router
            console, public = Crawler(router, ("/console",)), Crawler(router, PUBLIC)
            found: Pages = {}
            for who, language in _reading(full):
                begin = [
                    each.path for each in platform.questions if each.who == who and not _is_api(each.path)
                ]
                begin += [*_mailed(platform), *STRANGERS] if not who else []
                client = platform.connect(**platform.users.get(who, {}), **{"accept-language": language})
                crawler = console if who and "/console" in begin else public
                found[who or "guest", language] = await crawler.crawl(client, begin)
            for language in CONSOLE_LANGUAGES:
                found["lost", language] = await _lost(platform.connect(**{"accept-language": language}))
            await _compare_visitors(platform, found)
            routes = {each.path for each in router.endpoints if "GET" in each.operations}
            return found, {route for route in routes if not _is_api(route)}


async def _compare_visitors(platform: Platform, pages: Pages) -> None:
    """What is public must be the same for a member and a stranger, each rendered anew, and set no cookie."""
    visitors = [platform.connect(**next(iter(platform.users.values()))), platform.connect(cookie="a=b")]
    paths = {path for it in pages.values() for path in it.public}
    questions = {question.path for question in platform.questions}
    compared = pages["visitors", DEFAULT] = Seen()
    with pytest.MonkeyPatch.context() as patch:
        for name in ("EVENT_PAGE", "CHECKOUT_VIEW", "SERIES_PAGE", "EVENT_LIST"):
            patch.setattr(limits, f"{name}_FRESH_S", 0.0)
        for path in sorted(paths | set(filter(_is_api, questions))):
            answers = [await visitor.get(path) for visitor in visitors]
            if any("public" in answer.headers.get("cache-control", "") for answer in answers):
                compared.public.append(path)
                if answers[0].content != answers[1].content or any(answer.cookies for answer in answers):
                    compared.broken.append(f"{path} is public, but not the same for everybody")


async def _lost(client: httpx.AsyncClient) -> Seen:
    """The pages of errors."""
    seen = Seen()
    for path in LOST:
        answer = await client.get(path, headers={"accept": "text/html"})
        assert answer.status_code in (404, 410), (path, answer.status_code)
        seen.pages[path] = Page(answer.text)
    return seen


def _is_api(path: str) -> bool:
    return path.startswith("/v1/")


def _mailed(platform: Platform) -> Iterator[str]:
    """The links of all mails."""
    for text in platform.mails().values():
        mail = Parser(policy=policy.default).parsestr(text)
        body = mail.get_body(("plain",))
        yield from re.findall(rf"{re.escape(URL)}(/[^\s<>]+)", body.get_content())


def test_every_page_has_data(seen):
    """If this fails for a new page, use its feature in tests/support/filling, and link to the page."""
    pages, routes = seen
    reached = {route for each in pages.values() for route in each.routes}
    assert sorted(routes - reached - NOT_LINKED.keys()) == []


def test_every_link_leads_to_a_page(seen):
    """For members of every kind, guests and strangers."""
    broken = [f"{who} ({language}): {each}" for (who, language), it in seen[0].items() for each in it.broken]
    assert broken == []


def test_what_is_public_is_the_same_for_everybody(seen):
    """A proxy may hand it to the next visitor. No address of an order, a preview or the console is,
    and of the API only the files of a draw are."""
    compared = seen[0]["visitors", DEFAULT]
    assert compared.broken == []
    is_draw_file = re.compile(r"/v1/events/\w+/draw(/entries|/results)?").fullmatch
    kinds = {urlsplit(path).path.split("/")[1] for path in compared.public if not is_draw_file(path)}
    assert {"", "e", "series", "assets"} <= kinds
    assert kinds.isdisjoint({"d", "door", "i", "o", "pay", "preview", "r", "t", "u", "v1"})
    assert all(path.startswith("/console/assets/") for path in compared.public if path.startswith("/console"))


def test_every_text_is_there(seen):
    """No placeholder is left, and no text is missing."""
    ours = {text for each in CONSOLE_LANGUAGES for text in _strings(texts(each, "console"))}
    wrong = {
        f"{text[:200]!r} on {path}"
        for it in seen[0].values()
        for path, page in it.pages.items()
        for text in page.texts
        if nonsense(text) and text not in ours
    }
    assert sorted(wrong) == []


@pytest.mark.parametrize("translated", CONSOLE_LANGUAGES[1:])
def test_translated_pages_have_no_english(seen, translated):
    """None has a text that stands in the English ones, and not in those of its language."""
    english, ours = (
        {*_strings(texts(each, "console")), *_strings(texts(each, "pages"))} for each in (DEFAULT, translated)
    )
    foreign = english - ours - {*_strings(CONFERENCE)}
    wrong = {
        f"{text!r} on {path}"
        for (_, language), it in seen[0].items()
        for path, page in it.pages.items()
        for text in page.texts
        if language == translated and text in foreign
    }
    assert sorted(wrong) == []


def _strings(value: object) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, dict | list | tuple):
        for each in value.values() if isinstance(value, dict) else value:
            yield from _strings(each)
