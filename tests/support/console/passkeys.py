"""Requests of the passkeys' script."""

from __future__ import annotations

from tests.support.console.browsing import Browser


async def send(house, credential):
    """Sign in with the answer of another browser; the page that follows."""
    thief = Browser(house.client())
    await thief.open("/console/sign-in")
    await thief.send({"credential": credential}, "/console/sign-in/passkey")
    return thief.page
