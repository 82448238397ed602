"""Tests that members can read the whole console while nothing can be written, as on a full disk."""

import asyncio
import re
from html import unescape
from unittest.mock import AsyncMock

import pytest

from tests.support.access_kinds import Site, device
from tests.support.clock import wall_clock
from tests.support.console.browsing import running_console
from tests.support.payments.transfers import TRANSFER_PAYMENT, order_by_transfer
from veltrix.domain import limits
from veltrix.ports.errors import Unavailable

pytestmark = pytest.mark.extended


def refuse(store, *methods):
    for name in methods:
        assert hasattr(store, name), name
        setattr(store, name, AsyncMock(side_effect=Unavailable("the disk is full")))


async def crawl(browser):
    """Follow all links of the console, and return the status of each page."""
    statuses, waiting = {}, ["/console"]
    while waiting:
        if (path := waiting.pop()) not in statuses:
            html = await browser.open(path)
            statuses[path] = 503 if "veltrix-waiting" in browser.page.headers else browser.page.status_code
            links = map(unescape, re.findall(r'<a [^>]*href="(/console[^"#]*)', html))
            waiting += [link for link in links if "month=" not in link and "lang=" not in link]
    return statuses


async def test_pages_searches_exports_and_the_doors_list_need_no_write(monkeypatch):
    """The disk fills during a sale, so the journal and the order rows lack the last order."""
    async with running_console() as (platform, sign_ins, sign_in):
        event = await platform.open_event(**TRANSFER_PAYMENT)
        owner, phone = await sign_in(), await device(Site(platform.client, platform.key, event=event))
        await order_by_transfer(platform, event, "Ada")
        await asyncio.sleep(5)
        refuse(platform.journal_store, "append", "reset")
        refuse(platform.order_rows, "write", "reset", "add_texts")
        await order_by_transfer(platform, event, "Grace")
        refuse(platform.documents, "add", "change", "archive", "remove", "forget", "expire")
        refuse(sign_ins.members, "seen", "save", "add_session", "end_session")
        health = type(platform.service.foundation.submitter.gateway.append_health)
        monkeypatch.setattr(health, "can_append", False)
        wall_clock.advance(limits.DAY_MS // 24)  # the session's last use is due to be saved

        statuses = await crawl(owner)
        assert {"/console/finances", f"/console/events/{event}/payments"} <= statuses.keys()
        prefix_dialog = f"/console/events/{event}/invoice-numbers"  # opening it reserves a prefix
        assert {path for path, status in statuses.items() if status != 200} == {prefix_dialog}
        assert await phone.works()
        assert "Changes cannot be saved" in await owner.open(f"/console/events/{event}")
        people = f"/console/events/{event}/people"
        page = await owner.open(f"{people}?q=grace")
        assert "grace@example.org" in page
        assert "Changes cannot be saved" in page
        found = await owner.send({"format": "csv"}, f"/console/events/{event}/exports?q=grace")
        assert ("grace@example.org" in found, "ada@example.org" in found) == (True, False)
        await owner.open(people)
        await owner.send({"action": "download"})
        assert owner.page.content.startswith(b"PK")
        editor = f"/console/events/{event}/print"
        assert f'action="{editor}/attendance-list"' in await owner.open(f"{editor}?kind=lists")
        await owner.open(f"{editor}/attendance-list")
        assert owner.page.content.startswith(b"%PDF")


async def test_forms_that_were_open_before_print_or_say_at_once_how_to_admit_people(monkeypatch):
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        site, owner = Site(platform.client, platform.key, event=event), await sign_in()
        link = await site.api("POST", f"/events/{event}/doors")
        base = f"/console/events/{event}"
        await owner.open(f"{base}/print?kind=lists")
        form = owner.hidden_fields()
        refuse(platform.documents, "add", "change")
        health = type(platform.service.foundation.submitter.gateway.append_health)
        monkeypatch.setattr(health, "can_append", False)

        await owner.send(form | {"action": "print"})
        assert owner.page.content.startswith(b"%PDF")
        for path in ("door/here", "door"):
            page = await owner.send(form | {"ticket": "T1"}, f"{base}/{path}")
            assert "already joined keep working" in page and f"{base}/print/attendance-list" in page
        refusal = await site.send("POST", link["url"], data={"name": "Ines"})
        assert (refusal.status_code, "printed list" in refusal.text) == (503, True)
