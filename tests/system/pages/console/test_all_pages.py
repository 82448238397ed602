"""Crawls all pages of a platform filled with sample data, and checks links, caching and translations.

A reader is a kind of visitor. Each reader crawls in one language, or in all languages with `pytest --full`.
The crawl starts from the GET requests that were recorded while the data was created.
"""

from __future__ import annotations

import asyncio
import re
import tempfile
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import urlsplit

import httpx
import pytest

from tests.support.filling.conference import CONFERENCE
from tests.support.filling.crawl import Crawler, CrawlResult, Page, has_placeholder
from tests.support.filling.fill import fill
from tests.support.filling.platform import RemotePlatform
from tests.support.filling.served import empty_platform
from tests.support.filling.site_map import NOT_LINKED, READERS, is_api, start_paths
from veltrix.domain import limits
from veltrix.formats.texts import CONSOLE_LANGUAGES, DEFAULT, texts

PUBLIC_PREFIXES = (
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
"""Path prefixes that the crawler of public pages follows."""
ERROR_PATHS = (
    "/nothing",
    "/e/acme/gone",
    "/r/r1gone",
    "/o/o1gone",
    "/tickets/gone",
    "/d/gone",
    "/console/sign-in/gone",
)
"""Paths that respond with a 404 or 410 page."""
Pages = dict[tuple[str, str], CrawlResult]
"""Crawl results by reader and language."""


@pytest.fixture(scope="module")
def crawled(full: bool) -> tuple[Pages, set[str]]:
    """The crawl results, and all GET routes outside the API."""
    return asyncio.run(_crawl_all(full))


def _readers_and_languages(full: bool) -> Iterator[tuple[str, str]]:
    """Yield (reader, language) pairs. Even without `full`, every reader and language occurs."""
    for number, reader in enumerate(READERS):
        for language in CONSOLE_LANGUAGES if full else [CONSOLE_LANGUAGES[number % len(CONSOLE_LANGUAGES)]]:
            yield reader, language


async def _crawl_all(full: bool) -> tuple[Pages, set[str]]:
    with tempfile.TemporaryDirectory() as directory:
        async with empty_platform(Path(directory)) as (platform, _):
            await fill(platform)
            router = platform.connect.router
            console, public = Crawler(router, ("/console",)), Crawler(router, PUBLIC_PREFIXES)
            pages: Pages = {}
            for reader, language in _readers_and_languages(full):
                paths = start_paths(platform, reader)
                client = platform.connect(**platform.users.get(reader, {}), **{"accept-language": language})
                crawler = console if reader and "/console" in paths else public
                pages[reader or "guest", language] = await crawler.crawl(client, paths)
            for language in CONSOLE_LANGUAGES:
                pages["lost", language] = await _fetch_error_pages(
                    platform.connect(**{"accept-language": language})
                )
            await _compare_visitors(platform, pages)
            routes = {endpoint.path for endpoint in router.routes if "GET" in endpoint.operations}
            return pages, {route for route in routes if not is_api(route)}


async def _compare_visitors(platform: RemotePlatform, pages: Pages) -> None:
    """Record cacheable responses that set a cookie, or differ between a member and an anonymous visitor."""
    visitors = [platform.connect(**next(iter(platform.users.values()))), platform.connect(cookie="a=b")]
    paths = {path for crawl in pages.values() for path in crawl.public}
    request_paths = {request.path for request in platform.recorded_requests}
    comparison = pages["visitors", DEFAULT] = CrawlResult()
    with pytest.MonkeyPatch.context() as patch:
        for name in ("EVENT_PAGE", "CHECKOUT_VIEW", "SERIES_PAGE", "EVENT_LIST"):
            patch.setattr(limits, f"{name}_FRESH_S", 0.0)
        for path in sorted(paths | set(filter(is_api, request_paths))):
            responses = [await visitor.get(path) for visitor in visitors]
            if any("public" in response.headers.get("cache-control", "") for response in responses):
                comparison.public.append(path)
                if responses[0].content != responses[1].content or any(
                    response.cookies for response in responses
                ):
                    comparison.broken.append(f"{path} is public, but not the same for everybody")


async def _fetch_error_pages(client: httpx.AsyncClient) -> CrawlResult:
    crawl = CrawlResult()
    for path in ERROR_PATHS:
        response = await client.get(path, headers={"accept": "text/html"})
        assert response.status_code in (404, 410), (path, response.status_code)
        crawl.pages[path] = Page(response.text)
    return crawl


def test_crawl_reaches_every_route(crawled):
    """If this fails for a new page, use its feature in tests/support/filling, and link to the page."""
    pages, routes = crawled
    reached = {route for crawl in pages.values() for route in crawl.routes}
    assert sorted(routes - reached - NOT_LINKED.keys()) == []


def test_every_link_leads_to_a_page(crawled):
    broken = [
        f"{reader} ({language}): {problem}"
        for (reader, language), crawl in crawled[0].items()
        for problem in crawl.broken
    ]
    assert broken == []


def test_cacheable_responses_are_the_same_for_every_visitor(crawled):
    """A proxy may serve them to anyone.

    Orders, previews, the console and the API (except a draw's files) must never be cacheable.
    """
    comparison = crawled[0]["visitors", DEFAULT]
    assert comparison.broken == []
    is_draw_file = re.compile(r"/v1/events/\w+/draw(/entries|/results)?").fullmatch
    path_prefixes = {
        urlsplit(path).path.split("/")[1] for path in comparison.public if not is_draw_file(path)
    }
    assert {"", "e", "series", "assets"} <= path_prefixes
    assert path_prefixes.isdisjoint({"d", "door", "i", "o", "pay", "preview", "r", "t", "u", "v1"})
    assert all(
        path.startswith("/console/assets/") for path in comparison.public if path.startswith("/console")
    )


def test_no_page_has_a_leftover_placeholder_or_missing_text(crawled):
    catalogue_texts = {
        text for language in CONSOLE_LANGUAGES for text in _strings(texts(language, "console"))
    }
    problems = {
        f"{text[:200]!r} on {path}"
        for crawl in crawled[0].values()
        for path, page in crawl.pages.items()
        for text in page.texts
        if has_placeholder(text) and text not in catalogue_texts
    }
    assert sorted(problems) == []


@pytest.mark.parametrize("translated", CONSOLE_LANGUAGES[1:])
def test_translated_pages_have_no_english(crawled, translated):
    english, translations = (
        {*_strings(texts(locale, "console")), *_strings(texts(locale, "pages"))}
        for locale in (DEFAULT, translated)
    )
    english_only = english - translations - {*_strings(CONFERENCE)}
    untranslated = {
        f"{text!r} on {path}"
        for (_, language), crawl in crawled[0].items()
        for path, page in crawl.pages.items()
        for text in page.texts
        if language == translated and text in english_only
    }
    assert sorted(untranslated) == []


def _strings(value: object) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, dict | list | tuple):
        for item in value.values() if isinstance(value, dict) else value:
            yield from _strings(item)
