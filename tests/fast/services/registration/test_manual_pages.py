"""The manual that the server serves at `/docs`, and its search."""

import re
from urllib.parse import urldefrag, urljoin

import pytest

from tests.support.platform import running_platform
from veltrix.app.problems.alerts import MANUAL_PAGES
from veltrix.formats.manual.pages import all_pages
from veltrix.observability.problems import ProblemKind
from veltrix.observability.rules.alerts import alerts


def links_of(html):
    return re.findall(r'<(?:a|img) [^>]*?(?:href|src)="([^"]+)"', html)


async def test_links_and_anchors_from_manual_pages_and_alerts_resolve():
    links = {
        urljoin(f"/docs/{path}", link) for path, page in all_pages().items() for link in links_of(page.html)
    }
    assert "/docs/pictures/people.webp" in links
    links |= {f"/docs/{MANUAL_PAGES[kind]}" for kind in ProblemKind}
    links |= {f"/docs/runbooks.md#{alert.anchor}" for alert in alerts()}
    async with running_platform() as platform:
        for path, anchor in (urldefrag(link) for link in sorted(links) if link.startswith("/")):
            response = await platform.public.get(path)
            assert response.status_code == 200, path
            assert not anchor or f'id="{anchor}"' in response.text, (path, anchor)


def test_pages_have_no_inline_styles_or_scripts():
    """The content security policy would block them."""
    assert not [path for path, page in all_pages().items() if re.search(r"<script|<[^>]* style=", page.html)]


@pytest.mark.parametrize("path", ["conf.py", "operators", "%2E%2E/README.md", "api/none.md"])
async def test_files_that_are_not_manual_pages_return_404(path):
    async with running_platform() as platform:
        assert (await platform.public.get(f"/docs/{path}")).status_code == 404


async def test_the_search_finds_sections_and_operations():
    """A section with the words in its heading comes first. Case and punctuation do not matter."""
    async with running_platform() as platform:
        page = (await platform.public.get("/docs", params={"q": "Replicate, continuously?"})).text
        first = next(link for link in links_of(page) if ".md#" in link)
        assert first == "/docs/operators/backup.md#replicate-continuously"
        page = (await platform.public.get("/docs", params={"q": "online payment problems"})).text
        assert 'id="listOnlinePaymentProblems"' in page and 'id="register"' not in page


async def test_search_without_results_says_so_and_escapes_the_query():
    async with running_platform() as platform:
        page = (await platform.public.get("/docs", params={"q": '"><xyzzy>'})).text
        assert "No results" in page and "<xyzzy>" not in page
