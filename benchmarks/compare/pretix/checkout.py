"""A person's way through pretix's pages, with the requests that pretix's script asynctask.js makes."""

import asyncio
import json
import re
from collections.abc import Mapping
from typing import Any
from urllib.parse import urlencode

from veltrix.lab.browsers.browser import Browser, ErrorPage, Step
from veltrix.lab.browsers.pages import Page
from veltrix.lab.load.plan import Person

_FIRST_POLL_S = 0.1
_POLL_S = 0.25
_SOLD_OUT_NOTICE = re.compile(r"availability-box (gone|unavailable)")
"""Marks a product that is sold out, or whose remaining tickets are all in carts."""
_SOLD_OUT_MESSAGE = "no longer available"
_NAME_FIELD = re.compile(r'name="(\d+-attendee_name_parts_\d)"')


async def buy(browser: Browser, event_path: str, person: Person) -> bool:
    """Put a ticket into the cart, enter name and address, and confirm. Return False if none is left."""
    page = await _open(browser, Step.EVENT_PAGE, event_path)
    if page.element("checkout-button-primary"):  # from an attempt that failed
        next_url = f"{event_path}checkout/start"
    elif _SOLD_OUT_NOTICE.search(page.html):
        return False
    else:
        action, quantity = _element(page, "/cart/add")["action"], _element(page, 'name="item_')["name"]
        task = await _run_task(browser, Step.DETAILS, action, _form(page, {quantity: "1", "ajax": "1"}))
        if not task["success"]:
            return await _show_refusal(browser, task)
        next_url = task["redirect"]

    page = await _open(browser, Step.DETAILS, next_url)
    details = {"email": person.email} | dict.fromkeys(_NAME_FIELD.findall(page.html), person.name)
    page = await _open(browser, Step.FORM, browser.address, _form(page, details))
    if "/checkout/confirm/" not in browser.address:
        raise ErrorPage("the details were not accepted")

    task = await _run_task(browser, Step.ORDER, browser.address, _form(page, {"ajax": "1"}))
    if not task["success"]:
        return await _show_refusal(browser, task)
    await _open(browser, Step.OWN_PAGE, task["redirect"])
    if "/order/" not in browser.address:
        raise ErrorPage("the order's page did not appear")
    return True


async def _open(browser: Browser, step: Step, url: str, form: str | None = None) -> Page:
    page = await browser.open(step, url, form)
    if page is None:
        raise ErrorPage(f"{step}: a redirect to another site")
    return page


def _element(page: Page, marker: str) -> dict[str, str]:
    attributes = page.element(marker)
    if attributes is None:
        raise ErrorPage(f"a page without {marker}: {page.heading}")
    return attributes


def _form(page: Page, values: Mapping[str, str]) -> str:
    token = _element(page, 'name="csrfmiddlewaretoken"')
    return urlencode({token["name"]: token["value"], **values})


async def _run_task(browser: Browser, step: Step, action: str, form: str) -> dict[str, Any]:
    """Submit a form that starts a Celery task, and poll until the task has a result."""
    task = await _fetch_json(browser, step, action, form)
    check_url, pause_s = task.get("check_url", ""), _FIRST_POLL_S
    while "redirect" not in task:
        await asyncio.sleep(pause_s)
        task, pause_s = await _fetch_json(browser, Step.LINE, check_url), _POLL_S
    return task


async def _fetch_json(browser: Browser, step: Step, url: str, form: str | None = None) -> dict[str, Any]:
    response = await browser.fetch(step, url, "X-Requested-With: XMLHttpRequest\r\n", form)
    if response.status != 200:
        raise ErrorPage(f"{step}: {response.status}")
    return dict(json.loads(response.body))


async def _show_refusal(browser: Browser, task: Mapping[str, Any]) -> bool:
    """Load the page with a failed task's message. Any message but “sold out” counts as an error page."""
    await _open(browser, Step.RELOAD, task["redirect"])
    if _SOLD_OUT_MESSAGE not in task["message"]:
        raise ErrorPage(task["message"])
    return False
