"""A property test that `read_form` parses URL-encoded bodies exactly like `urllib.parse.parse_qsl`."""

from urllib.parse import parse_qsl

import pytest
from hypothesis import given
from hypothesis import strategies as st

from veltrix.foundation.web.problems import Problem
from veltrix.pages.site.common.forms import read_form

PIECES = [b"a", b"2", b"=", b"&", b";", b"+", b"%", b"%2B", b"%26", b"%3d", b"%C3%A9", b"%C3", b"\xc3\xa9"]


@given(st.lists(st.sampled_from(PIECES), max_size=12).map(b"".join))
def test_read_form_agrees_with_parse_qsl(raw):
    try:
        expected = dict(parse_qsl(raw.decode("ascii"), keep_blank_values=True, errors="strict"))
    except ValueError:
        with pytest.raises(Problem):
            read_form(raw)
    else:
        assert read_form(raw) == expected
