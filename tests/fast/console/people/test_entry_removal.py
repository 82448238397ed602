"""The question before an organizer removes an entry from a draw."""

import pytest

from tests.support.console.browsing import a_console
from tests.support.site.entrants import entered, open_draw
from tests.support.site.ticket_form import registrations


@pytest.mark.parametrize(("rules", "action"), [(13, "cancel"), (13, "erase"), (12, "cancel")])
async def test_removing_an_entry_warns_of_the_public_proof(rules, action):
    """Draws of rules 12 publish no removal before closing."""
    async with a_console(rules_version=rules) as (house, _, sign_in):
        await house.adopted()
        event, browser = await open_draw(house), await sign_in()
        await entered(house, event, "Ada")
        (entry,) = await registrations(house, event)
        path = f"/console/events/{event}/people/{entry['id']}"
        await browser.open(path)
        question = await browser.client.post(path, data=browser.hidden() | {"action": action})
    assert 'name="sure"' in question.text
    assert ("public proof" in question.text) == (rules == 13)
