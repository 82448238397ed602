"""Tests of the console's reports page, which sums up form answers and sales.

The imported `EVENT` has a question about diet, taxed tickets and an optional dinner.
"""

import re

from tests.support.console.browsing import running_console
from tests.support.registrations.reports import EVENT, order_with_diet


async def test_answers_and_sales_are_on_one_page():
    """Each count links to the matching people, and answers can be filtered by ticket type."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event(**EVENT)
        for name, diet in (("Ada", "vegan"), ("Bob", "all"), ("Cleo", "vegan")):
            await platform.register(event, order_with_diet(name, diet, dinner=name == "Ada"))
        ada = await sign_in()
        text = await ada.open(f"/console/events/{event}/reports")
        answers = re.findall(
            r'answer=diet%3A(\w+)&amp;status=[\w%]+">(\w+)</a>.*?<b class="number">(\d+)', text, re.DOTALL
        )
        assert answers == [("all", "Everything", "1"), ("vegan", "Vegan", "2")]
        assert "€57.00" in text  # the tax in three tickets
        assert "2 found" in await ada.open(f"/console/events/{event}/people?answer=diet%3Avegan")
        text = await ada.open(f"/console/events/{event}/reports?category=dinner")
        answers = re.findall(
            r'answer=diet%3A(\w+)&amp;status=[\w%]+">(\w+)</a>.*?<b class="number">(\d+)', text, re.DOTALL
        )
        assert answers == [("all", "Everything", "0"), ("vegan", "Vegan", "1")]
        assert 'name="q.diet"' in await ada.open(f"/console/events/{event}/reports?print=1")
        assert "Vegan" in await ada.open(f"/console/events/{event}/reports?question=diet")
        assert ">Reports" in await ada.open(f"/console/events/{event}/tickets")
