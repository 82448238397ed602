"""Hides the machine's fonts from the PDFs that tests render in their own process.

Tests see only the fonts that Veltrix ships. For other scripts, they ask for those in .engines/fonts.
"""

import os
from contextlib import contextmanager
from unittest.mock import patch

import pytest

from tests.support.paths import SUPPORT
from tests.support.programs import installed
from veltrix.features.printing import typesetting
from veltrix.features.printing.typesetting import font_folders


def pytest_configure():
    typesetting.font_folders = lambda: [typesetting.FONTS]


@contextmanager
def system_fonts():
    """Let Veltrix search for fonts and find DejaVu, Noto and WenQuanYi, as on a server."""
    installed("fonts")
    with (
        patch.dict(os.environ, FONTCONFIG_FILE=str(SUPPORT / "pdf_fonts.conf")),
        patch.object(typesetting, "font_folders", font_folders),
    ):
        yield


@pytest.fixture(scope="module")
def compiler_with_system_fonts():
    """Veltrix's compiler, on a server that has fonts for all scripts."""
    with system_fonts():
        return typesetting.typst_compiler.__wrapped__()  # other tests share the cached one
