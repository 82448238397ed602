"""Submits a passkey credential to the console, as the sign-in page's script does."""

from __future__ import annotations

from tests.support.console.browsing import Browser


async def submit_credential(platform, credential):
    """Submit the credential from a new browser session, and return the response."""
    browser = Browser(platform.client())
    await browser.open("/console/sign-in")
    await browser.send({"credential": credential}, "/console/sign-in/passkey")
    return browser.page
