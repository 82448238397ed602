"""Waiting for a job that the console started."""

import asyncio
import re

from tests.support.clock import within
from tests.support.platform import POLL_S


async def wait_for_job_page(browser):
    """Reload the open job page until the job has ended, and return its HTML."""
    async with within(30):
        text = await browser.open(browser.page.url.path)
        while "data-refresh" in text:
            await asyncio.sleep(POLL_S)
            text = await browser.open(browser.page.url.path)
    return text


def figures(page: str) -> dict[str, str]:
    """Return a page's key figures by label."""
    return dict(re.findall(r"<dt>([^<]+)</dt>\s*<dd>\s*<strong>([^<]+)", page))
