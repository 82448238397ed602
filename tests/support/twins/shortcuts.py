"""Makes a twin cheaper. Only the results of pure functions are kept, so no stored data survives here."""

from __future__ import annotations

import gc
from collections.abc import AsyncIterable, Iterator
from contextlib import contextmanager
from functools import cache, lru_cache, partialmethod
from io import BytesIO
from unittest.mock import patch

import httpx
from httpx._urlparse import urlparse

from tests.support.growth.installation import connect_without_fsync
from veltrix.adapters.sqlite.database import Database
from veltrix.pages.kit.page_files import template_environment
from veltrix.ports.isolation import Task

_shared_templates = cache(template_environment)
_parsed_url = lru_cache(maxsize=5_000)(urlparse)
_extract_cookies = httpx.Cookies.extract_cookies


def _extract_new_cookies(cookies: httpx.Cookies, response: httpx.Response) -> None:
    if "set-cookie" in response.headers:
        _extract_cookies(cookies, response)


@lru_cache(maxsize=200)
def _task_output(task: Task, content: bytes) -> bytes:
    task(BytesIO(content), output := BytesIO(), "")
    return output.getvalue()


async def _run_once(_isolation, task: Task, content: AsyncIterable[bytes], _limits) -> BytesIO:
    """Typeset a PDF only once for the same input."""
    return BytesIO(_task_output(task, b"".join([chunk async for chunk in content])))


@contextmanager
def shortcuts() -> Iterator[None]:
    gc.disable()  # one collection at the end is cheaper, because each start creates many objects
    try:
        with (
            patch.object(Database, "connect", partialmethod(connect_without_fsync, Database.connect)),
            patch("veltrix.adapters.isolation.processes.Processes.run", _run_once),
            patch("veltrix.pages.kit.page_files.template_environment", _shared_templates),
            patch("httpx._urls.urlparse", _parsed_url),
            patch.object(httpx.Cookies, "extract_cookies", _extract_new_cookies),
        ):
            yield
    finally:
        gc.enable()
