"""Runs the documentation's examples against a real platform.

A page's `sh example` blocks run in order in one shell; `retry` repeats a block until it succeeds. A `json
answer` or `json lines` block describes the previous block's output: every key must be present with the same
type, and those in `EXACT_FIELDS` must have the same value.
"""

from __future__ import annotations

import re

import pytest

from tests.support.docs import pages
from tests.support.docs.examples import (
    QUICK_START,
    compare,
    examples,
    install_curl_replacement,
    read_outputs,
    run,
    run_page_examples,
    undocumented_errors,
)
from tests.support.invoices.business import text_of_pdf

MONEY = pages.DOCS / "api/money.md"
WITH_OWN_TEST = {MONEY.name, "templates.md", "webhooks.md"}
PAGES = [page for page in pages.api_pages() if examples(page) and page.name not in WITH_OWN_TEST]


async def test_quick_start_works_with_its_own_key_and_without_curl(platform, tmp_path):
    """Also runs the `sh local` blocks, which need the server's files. Other tests are given a key."""
    page = tmp_path / QUICK_START.name
    page.write_text(pages.read(QUICK_START).replace("```sh local", "```sh example"), encoding="utf-8")
    outputs = await run(page, platform, tmp_path, install_curl_replacement(tmp_path))
    assert undocumented_errors(page, outputs) == []
    compare(page, outputs)
    printed = "".join(read_outputs(outputs).values())
    assert '"confirmed"' in printed
    assert re.search(r"^To: .*ada@example\.org", printed, re.MULTILINE)
    assert "PASS" in printed


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
async def test_api_page_examples_respond_as_documented(page, shared_platform, tmp_path):
    await run_page_examples(page, shared_platform, tmp_path)


@pytest.mark.parametrize("step", [1, -1], ids=["forwards", "backwards"])
async def test_api_page_examples_work_in_either_page_order(step, shared_platform, tmp_path):
    """No page may change quick start data that another page relies on."""
    others = [page for page in (*PAGES, MONEY) if page != QUICK_START]
    joined = tmp_path / "all.md"
    joined.write_text("\n".join(map(pages.read, others[::step])), encoding="utf-8")
    await run_page_examples(joined, shared_platform, tmp_path)


async def test_money_examples_produce_a_test_mode_invoice_for_the_price_after_refund(
    shared_platform, tmp_path
):
    await run_page_examples(MONEY, shared_platform, tmp_path)
    invoice = text_of_pdf((tmp_path / "invoice.pdf").read_bytes())
    assert "Only for practice" in invoice
    assert "€15.00" in invoice
