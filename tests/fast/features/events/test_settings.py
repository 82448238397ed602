"""Tests run for every boolean or numeric event setting in `SETTINGS`, so new ones are covered automatically.

A numeric setting ranges from `least` to `most`. `since` is the first supported rules version that accepts the
setting. `fields_of` and `patch_of` convert an event to the console's form fields, and those fields to an API
patch.
"""

import msgspec
import pytest

from tests.support.domain.partition import event_spec, partition_with_rules
from tests.support.matrix.origins import non_default_value
from tests.support.platform import EVENT, running_platform
from veltrix.domain.commands import CreateEvent
from veltrix.domain.events.event import SETTINGS
from veltrix.domain.limits import BASE_RULES
from veltrix.domain.rules_versions import required_rules
from veltrix.domain.validation.event import check_spec
from veltrix.features.events.copies import copy_request_body
from veltrix.foundation.schemas.events import EventIn
from veltrix.pages.console.setup.event_patches import fields_of, patch_of

pytestmark = pytest.mark.extended

every_setting = pytest.mark.parametrize("name", SETTINGS)
OLDEST_SETTINGS = {
    "seats_per_registration", "seats_per_person", "one_per_email", "passing_on", "returning",
    "answers_kept_days", "archived", "returning_until", "attendee_names",
}  # fmt: skip
"""The settings whose defaults are part of stored request bodies and fingerprints. Never extend this set."""


@every_setting
async def test_a_setting_passes_through_the_api_the_form_and_a_copy(name):
    """A copy omits an unused setting unless it is one of the oldest, and is never archived."""
    setting = SETTINGS[name]
    value = non_default_value(name)
    async with running_platform() as platform:
        default_event = (await platform.organizer.post("/v1/events", json=EVENT)).json()
        changed = (
            await platform.organizer.post("/v1/events", json=EVENT | {"slug": "b", name: value})
        ).json()
    assert (default_event[name], changed[name]) == (setting.default, value)
    assert patch_of(fields_of(changed, ("en",)), default_event, ("en",)).body == {name: value}
    assert patch_of(fields_of(default_event, ("en",)), changed, ("en",)).body == {name: setting.default}
    assert copy_request_body(changed)[name] == (False if name == "archived" else value)
    assert (name in copy_request_body(default_event)) == (name in OLDEST_SETTINGS)


@pytest.mark.parametrize("name", [name for name, setting in SETTINGS.items() if not setting.is_switch])
async def test_a_number_outside_its_range_is_refused(name):
    """The API checks every range. The rules also check those of all but the oldest settings."""
    setting = SETTINGS[name]
    async with running_platform() as platform:
        for value in (setting.least - 1, setting.most + 1):
            response = await platform.organizer.post("/v1/events", json=EVENT | {name: value})
            assert [error["field"] for error in response.json()["errors"]] == [f"/{name}"]
            if name not in OLDEST_SETTINGS:
                assert [fault.field for fault in check_spec(event_spec(**{setting.attribute: value}))] == [
                    name
                ]


@every_setting
def test_a_setting_needs_its_rules_version(name):
    """The base version ignores later settings, as its release does."""
    setting = SETTINGS[name]
    spec = event_spec(**{setting.attribute: non_default_value(name)})
    partition = partition_with_rules(BASE_RULES)
    assert required_rules(CreateEvent(spec, "")) == setting.since
    stored = partition.event(partition.create(spec, opened=False)).spec
    assert stored == (event_spec() if setting.since > BASE_RULES else spec)


def test_newer_settings_do_not_change_the_fingerprint_of_a_request():
    """A retry is recognized by a hash of its parsed body, so an upgrade must not add defaults to that
    body.
    """
    body = msgspec.to_builtins(msgspec.convert(EVENT, EventIn))
    assert SETTINGS.keys() & body.keys() <= OLDEST_SETTINGS
