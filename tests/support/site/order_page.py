"""Extracts visible text and amounts from an order's page and its dialogs."""

import html
import re

_AMOUNT = r"€([\d,]+(?:\.\d\d)?)"
_PHRASES = {
    "Paid": rf"{_AMOUNT} paid(?! by someone else)",
    "Paid by others": rf"{_AMOUNT} paid by someone else",
    "Fee": rf"{_AMOUNT} cancellation fee",
    "Refunded": rf"{_AMOUNT} (?:was )?refunded",
    "You get back": rf"You get {_AMOUNT} back",
    "Not decided yet": rf"Refund of {_AMOUNT} not decided yet",
    "To pay": rf"Please (?:transfer|pay) {_AMOUNT}|{_AMOUNT} to pay",
}


def main_text(page):
    """Return the text of a page's main part."""
    main = re.search(r"<main.*</main>", page, re.DOTALL)
    return " ".join(html.unescape(re.sub(r"<[^>]*>", " ", main[0] if main else page)).split())


async def fetch_page_text(platform, path):
    """Return the text of the page or dialog at this address."""
    response = await platform.public.get(path, follow_redirects=True)
    assert response.status_code == 200, response.text
    return main_text(response.text)


def amounts_by_kind(page):
    """Return the page's amounts, summed by kind and formatted with cents."""
    text = main_text(page)
    amounts = {}
    for kind, phrase in _PHRASES.items():
        matches = ["".join(match).replace(",", "") for match in re.findall(phrase, text)]
        if matches:
            amounts[kind] = f"€{sum(map(float, matches)):.2f}"
    return amounts


async def cancellation_amounts(platform, path):
    """Return the amounts shown for the first option of the cancellation dialog."""
    page = (await platform.public.get(f"{path}/cancel")).text
    text = main_text(page.split('<div class="option">')[1])
    fee = re.search(rf"The cancellation fee is {_AMOUNT}", text)
    return amounts_by_kind(text) | ({"Fee": f"€{float(fee[1]):.2f}"} if fee else {})
