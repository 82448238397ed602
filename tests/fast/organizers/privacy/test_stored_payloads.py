"""Tests that erasing a person and deleting form answers still work after records of the command log were
lost.

Both destroy encryption keys. The ledger database keeps copies of the encrypted data, so its keys must be
found without the log. `decryptable_data()` returns all that can still be read.
"""

import pytest

from tests.support.platform import FastPollingLog, order_body, running_platform
from tests.support.registrations.erasure import decryptable_data, erase
from tests.support.registrations.retention import delete_answers

FORM = {"questions": [{"key": "diet", "label": "Diet", "scope": "seat"}]}


class TruncatedLog(FastPollingLog):
    """A log whose start offset moves to its end on `lose`. Tests can still read the lost records."""

    start = 0

    async def lose(self):
        _, self.start = await self.bounds(0)

    async def bounds(self, partition):
        return self.start, (await super().bounds(partition))[1]


async def register_with_guest(platform, event, buyer_name):
    guest = {"name": "Greta", "email": "greta@example.org"}
    seats = [
        {"category": "std", "answers": {"diet": "vegan"}},
        {"category": "std", "attendee": guest, "answers": {"diet": "kosher"}},
    ]
    response = await platform.register(event, order_body(buyer_name) | {"seats": seats})
    assert response.status_code == 201, response.text


@pytest.mark.parametrize("rules", [{}, {"rules_version": 5}], ids=["own key", "in the contact's data"])
async def test_guest_is_erased_from_records_before_and_after_a_log_loss(rules):
    """Under the old rules version 5, a guest's data is encrypted together with the buyer's."""
    async with running_platform(log=TruncatedLog(), **rules) as platform:
        event = await platform.open_event(form=FORM)
        await register_with_guest(platform, event, "Ada")
        await platform.log.lose()
        await register_with_guest(platform, event, "Bo")
        await erase(platform, event, "greta@example.org")
        remaining = await decryptable_data(platform, event)
        assert [name for name in ("Ada", "Bo", "Greta", "kosher") if name in remaining] == ["Ada", "Bo"]


async def test_answers_from_a_lost_log_are_deleted():
    async with running_platform(log=TruncatedLog()) as platform:
        event = await platform.open_event(form=FORM, answers_kept_days=1)
        await register_with_guest(platform, event, "Ada")
        await platform.log.lose()
        await delete_answers(platform, event)
        remaining = await decryptable_data(platform, event)
        assert [text for text in ("Ada", "Greta", "vegan", "kosher") if text in remaining] == ["Ada", "Greta"]
