"""Tests that erasing a person and deleting form answers find all of an event's commands and no others, also
after records of the command log were lost.

Both destroy encryption keys. The ledger database keeps copies of the encrypted data, so its keys must be
found without the log. `decryptable_data()` returns all that can still be read.
"""

from functools import partial
from unittest.mock import patch

import pytest

from tests.support.platform import FastPollingLog, order_body, running_platform
from tests.support.registrations.erasure import decryptable_data, erase
from tests.support.registrations.guests import keep_guests_in_contact_data
from tests.support.registrations.retention import delete_answers
from veltrix.domain import limits
from veltrix.formats.encoding.wire import decode_command
from veltrix.services.processing import batch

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
    tickets = [
        {"category": "std", "answers": {"diet": "vegan"}},
        {"category": "std", "attendee": guest, "answers": {"diet": "kosher"}},
    ]
    response = await platform.register(event, order_body(buyer_name) | {"seats": tickets})
    assert response.status_code == 201, response.text


@pytest.mark.parametrize("has_own_key", [True, False], ids=["own key", "in the contact's data"])
async def test_guest_is_erased_from_records_before_and_after_a_log_loss(has_own_key, monkeypatch):
    if not has_own_key:
        keep_guests_in_contact_data(monkeypatch)
    async with running_platform(log=TruncatedLog()) as platform:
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


class RecordingLog(FastPollingLog):
    def __init__(self):
        super().__init__()
        self.read_records = []

    async def read(self, partition, offset, max_records, wait_s):
        records = await super().read(partition, offset, max_records, wait_s)
        self.read_records += records
        return records


@pytest.mark.parametrize("delete", [partial(erase, email="greta@example.org"), delete_answers])
async def test_deletion_skips_the_commands_of_other_events(delete, monkeypatch):
    monkeypatch.setattr(limits, "READ_BATCH_MAX", 1)  # commands within one read are not skipped
    async with running_platform(log=RecordingLog()) as platform:
        event = await platform.open_event(form=FORM, answers_kept_days=1)
        other = await platform.open_event(form=FORM, ends_at="2032-05-01T18:00")
        for target, buyer in (event, "Ada"), (other, "Bo"), (event, "Cy"):
            await register_with_guest(platform, target, buyer)
        end = await platform.log_length()
        platform.log.read_records.clear()
        await delete(platform, event)
        read = {decode_command(each.value).event for each in platform.log.read_records if each.offset < end}
        assert read == {"", event}
        assert len(await guest_keys(platform, event)) == 2
        assert not await platform.vault.existing(await guest_keys(platform, event))
        assert await platform.vault.existing(await guest_keys(platform, other))


async def guest_keys(platform, event):
    commands = [decode_command(record.value) for record in await platform.log.read(0, 0, 1_000, wait_s=0)]
    guests = [guest for each in commands if each.event == event for guest in getattr(each.body, "guests", ())]
    return [guest.payload.key_id for guest in guests if guest]


async def test_guest_is_erased_from_a_command_that_processing_could_not_read():
    """An older process refuses a newer command without learning its event or its keys."""
    async with running_platform() as platform:
        await platform.wait_for_rules_adoption()
        event = await platform.open_event()
        tickets = [{"category": "std", "attendee": {"name": "Greta", "email": "greta@example.org"}}]
        with patch.object(batch, "decode_command", lambda _: decode_command(b"unreadable")):
            await platform.register(event, order_body() | {"seats": tickets})
        assert "Greta" in await decryptable_data(platform, event)
        await erase(platform, event, "greta@example.org")
        assert "Greta" not in await decryptable_data(platform, event)
