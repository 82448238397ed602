"""The confirmation shown before an organizer removes an entry from a draw (ticket lottery)."""

import pytest

from tests.support.console.browsing import a_console
from tests.support.site.entrants import entered, open_draw
from tests.support.site.ticket_form import registrations


@pytest.mark.parametrize(("rules", "action"), [(13, "cancel"), (13, "erase"), (12, "cancel")])
async def test_removing_an_entry_warns_of_the_public_proof(rules, action):
    """Under rules version 12, a removal before closing is not published in the proof."""
    async with a_console(rules_version=rules) as (house, _, sign_in):
        await house.adopted()
        event, browser = await open_draw(house), await sign_in()
        await entered(house, event, "Ada")
        (entry,) = await registrations(house, event)
        path = f"/console/events/{event}/people/{entry['id']}"
        await browser.open(path)
        confirmation = await browser.client.post(path, data=browser.hidden() | {"action": action})
    assert 'name="sure"' in confirmation.text
    assert ("public proof" in confirmation.text) == (rules == 13)
