"""Searches our JavaScript and CSS files for features that Safari 16.0 does not support."""

import re

import pytest

from tests.support.paths import ROOT

TOO_NEW = {
    "lookbehind": ("js", r"\(\?<[=!]"),
    "FormData with a submitter": ("js", r"new FormData\(\w+,"),
    "popovers without a check": ("js", r"(show|hide|toggle)Popover\("),
    "newer functions": ("js", r"\.(groupBy|withResolvers|canParse|fromAsync|checkVisibility)\(|Signal\.any"),
    "ranges in media queries": ("css", r"@media[^{]*[<>]"),
    "nesting": ("css", r"\n\s*&"),
}


@pytest.mark.parametrize("feature", TOO_NEW)
def test_no_file_needs_a_newer_browser(feature):
    """Safari ignores a whole script or rule for unknown syntax."""
    suffix, pattern = TOO_NEW[feature]
    files = list((ROOT / "src").rglob(f"*.{suffix}"))
    assert files
    assert [file.name for file in files if re.search(pattern, file.read_text())] == []
