"""Tests the console's confirmation dialog for cancelling or erasing an entry in a draw (ticket lottery).

Each draw publishes a proof with which anybody can verify the result. Since version 13 of the business rules,
that proof counts the entries removed before closing, so the dialog must warn the organizer.
"""

import pytest

from tests.support.console.browsing import running_console
from tests.support.site.entrants import create_confirmed_entry, open_draw
from tests.support.site.ticket_form import registrations


@pytest.mark.parametrize("action", ["cancel", "erase"])
async def test_removing_an_entry_warns_of_the_public_proof(action):
    async with running_console() as (platform, _, sign_in):
        await platform.wait_for_rules_adoption()
        event = await open_draw(platform)
        browser = await sign_in()
        await create_confirmed_entry(platform, event, "Ada")
        (entry,) = await registrations(platform, event)
        path = f"/console/events/{event}/people/{entry['id']}"
        await browser.open(path)
        confirmation = await browser.client.post(path, data=browser.hidden_fields() | {"action": action})
    # Only confirmation dialogs have the field `sure`.
    assert 'name="sure"' in confirmation.text
    assert "public proof" in confirmation.text
