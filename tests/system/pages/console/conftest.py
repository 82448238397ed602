"""Browser fixtures for the console's tests."""

import pytest

from tests.support.browser import browser


@pytest.fixture(scope="module")
def shared_tab(tmp_path_factory):
    """One browser per module, because starting it takes longer than the tests."""
    with browser(tmp_path_factory.mktemp("browser")) as started:
        yield started


@pytest.fixture
async def tab(shared_tab):
    """The shared tab, reset to a blank page with no recorded errors."""
    await shared_tab.open("about:blank")
    shared_tab.errors.clear()
    return shared_tab
