"""What the tests of the console share."""

import pytest

from tests.support.browser import browser


@pytest.fixture(scope="module")
def shared_tab(tmp_path_factory):
    """One browser for all tests: starting it takes longer than they do."""
    with browser(tmp_path_factory.mktemp("browser")) as started:
        yield started


@pytest.fixture
async def tab(shared_tab):
    """It, without the last test's page, whose site has ended."""
    await shared_tab.open("about:blank")
    shared_tab.errors.clear()
    return shared_tab
