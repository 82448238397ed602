"""Waiting for a job that the console started."""

import asyncio
import re

from tests.support.house import POLL_S


async def finished(browser):
    """The text of the open page of a job, once its work has ended."""
    async with asyncio.timeout(30):
        text = await browser.open(browser.page.url.path)
        while "data-refresh" in text:
            await asyncio.sleep(POLL_S)
            text = await browser.open(browser.page.url.path)
    return text


def figures(page: str) -> dict[str, str]:
    """The large numbers of a page, by their labels."""
    return dict(re.findall(r"<dt>([^<]+)</dt>\s*<dd>\s*<strong>([^<]+)", page))
