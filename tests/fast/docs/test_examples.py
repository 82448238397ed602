"""Checks that our curl substitute can parse the examples of the API manual."""

from __future__ import annotations

import re
import shlex

import pytest

from tests.support.docs import curl, pages
from tests.support.docs.examples import examples

PAGES = [page for page in pages.api_pages() if examples(page)]
# `api` is the quick start's wrapper of curl.
_COMMAND = re.compile(r"\b(?:curl|api) ((?:[^|>\n'\"]|'[^']*'|\"(?:[^\"\\]|\\[\s\S])*\")*)")


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_curl_substitute_parses_every_example(page):
    """The substitute runs the examples on machines without curl."""
    # Join continued lines, and take each command's arguments up to a pipe or redirection.
    commands = _COMMAND.findall("".join(block.text for block in examples(page)).replace("\\\n", " "))
    assert commands
    for command in commands:
        # Strip a here-document or closing shell syntax. `parse_args` fails on an unsupported option.
        curl.parser().parse_args(shlex.split(re.sub(r"<<'END'.*|\)$|; }$", "", command.strip())))
