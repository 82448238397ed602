"""Conformance tests for `NotificationSettingsStore`.

It stores webhook endpoints, signing secrets, suppressed addresses, mail templates, and the queue of admin
actions (tasks for the notification service).
"""

from __future__ import annotations

import asyncio

import pytest

from tests.support.conformance.adapters import AdapterUnderTest
from tests.support.conformance.settings_examples import ENDPOINT, secret, template
from veltrix.domain import limits
from veltrix.domain.values import replace
from veltrix.ports.errors import Rejected, Unavailable
from veltrix.ports.notification.admin_actions import AdminAction, AdminActionKind
from veltrix.ports.notification.notices import NoticeFilter, NoticeStatus
from veltrix.ports.notification.settings import (
    Endpoint,
    NotificationSettingsStore,
    Reason,
    Scheme,
    Suppression,
)


async def test_endpoint_can_be_stored_and_replaced_but_not_change_organizer(
    notification_settings: AdapterUnderTest[NotificationSettingsStore],
):
    other = Endpoint("ep_0", "another", "https://example.net/")
    await notification_settings.adapter.put_endpoint(ENDPOINT)
    await notification_settings.adapter.put_endpoint(other)
    assert await notification_settings.adapter.endpoint("ep_1") == ENDPOINT
    assert await notification_settings.adapter.endpoint("ep_9") is None
    assert await notification_settings.adapter.endpoints() == [other, ENDPOINT]
    assert await notification_settings.adapter.endpoints("org") == [ENDPOINT]
    changed = replace(ENDPOINT, kinds=frozenset(), enabled=False, changed_ms=300)
    await notification_settings.adapter.put_endpoint(changed)
    assert await notification_settings.adapter.endpoints("org") == [changed]
    with pytest.raises(Rejected):
        await notification_settings.adapter.put_endpoint(replace(ENDPOINT, organizer="another"))
    assert await notification_settings.adapter.endpoint("ep_1") == changed


async def test_endpoint_count_is_limited_per_organizer(
    notification_settings: AdapterUnderTest[NotificationSettingsStore],
):
    for number in range(limits.ENDPOINTS_PER_ORGANIZER_MAX):
        await notification_settings.adapter.put_endpoint(replace(ENDPOINT, id=f"ep_{number}"))
    with pytest.raises(Rejected):
        await notification_settings.adapter.put_endpoint(replace(ENDPOINT, id="ep_more"))
    await notification_settings.adapter.put_endpoint(replace(ENDPOINT, url="https://example.org/other"))
    await notification_settings.adapter.put_endpoint(replace(ENDPOINT, id="ep_more", organizer="another"))


async def test_new_secret_sets_the_expiry_of_older_secrets_of_its_scheme(
    notification_settings: AdapterUnderTest[NotificationSettingsStore],
):
    """Adding a secret also deletes expired ones: "a" ends at 300, and is gone after "d" is added at 350."""
    await notification_settings.adapter.put_endpoint(ENDPOINT)
    await notification_settings.adapter.add_secret(secret("a", created_ms=100))
    await notification_settings.adapter.add_secret(secret("x", created_ms=110, scheme=Scheme.V1A))
    await notification_settings.adapter.add_secret(secret("b", created_ms=200), others_end_ms=300)
    assert await notification_settings.adapter.secrets(["ep_1", "ep_9"]) == [
        secret("b", created_ms=200),
        secret("x", created_ms=110, scheme=Scheme.V1A),
        replace(secret("a", created_ms=100), ends_ms=300),
    ]
    await notification_settings.adapter.add_secret(secret("c", created_ms=250), others_end_ms=400)
    ends = {stored.id: stored.ends_ms for stored in await notification_settings.adapter.secrets(["ep_1"])}
    assert ends == {"c": None, "b": 400, "x": None, "a": 300}
    await notification_settings.adapter.add_secret(secret("d", created_ms=350))
    assert [stored.id for stored in await notification_settings.adapter.secrets(["ep_1"])] == [
        "d",
        "c",
        "b",
        "x",
    ]
    with pytest.raises(Rejected):
        await notification_settings.adapter.add_secret(secret("d", created_ms=360))
    with pytest.raises(Rejected):
        await notification_settings.adapter.add_secret(secret("e", created_ms=360, endpoint="ep_9"))
    assert await notification_settings.adapter.end_secret("x", ends_ms=1_000)
    assert not await notification_settings.adapter.end_secret("y", ends_ms=1_000)


async def test_removing_an_endpoint_deletes_its_secrets(
    notification_settings: AdapterUnderTest[NotificationSettingsStore],
):
    await notification_settings.adapter.put_endpoint(ENDPOINT)
    await notification_settings.adapter.add_secret(secret("a", created_ms=100))
    assert await notification_settings.adapter.remove_endpoint("ep_1")
    assert not await notification_settings.adapter.remove_endpoint("ep_1")
    assert await notification_settings.adapter.secrets(["ep_1"]) == []


async def test_suppressions_are_keyed_by_organizer_address_and_category(
    notification_settings: AdapterUnderTest[NotificationSettingsStore],
):
    first = Suppression("org", "a1", "reminder", Reason.UNSUBSCRIBE, created_ms=100, detail="by link")
    all_categories = Suppression("org", "a1", "*", Reason.BOUNCE, created_ms=200)
    others = [
        Suppression("org", "b2", "*", Reason.MANUAL, created_ms=300),
        Suppression("x", "a1", "*", Reason.MANUAL, created_ms=1),
    ]
    assert await notification_settings.adapter.suppress([first, all_categories, *others]) == 4
    assert await notification_settings.adapter.suppress([replace(first, reason=Reason.MANUAL)]) == 0
    assert await notification_settings.adapter.suppressed([("org", "a1"), ("org", "c3"), ("x", "a1")]) == {
        ("org", "a1"): frozenset({"reminder", "*"}),
        ("x", "a1"): frozenset({"*"}),
    }
    assert await notification_settings.adapter.suppressed([]) == {}
    page = await notification_settings.adapter.suppressions("org", after=None, limit=2)
    assert page == [all_categories, first]
    assert await notification_settings.adapter.suppressions("org", ("a1", "reminder"), limit=5) == [others[0]]
    assert await notification_settings.adapter.unsuppress("org", "a1", "*")
    assert not await notification_settings.adapter.unsuppress("org", "a1", "*")
    assert await notification_settings.adapter.suppressed([("org", "a1")]) == {
        ("org", "a1"): frozenset({"reminder"})
    }


async def test_template_versions_must_be_consecutive(
    notification_settings: AdapterUnderTest[NotificationSettingsStore],
):
    await notification_settings.adapter.save_template(template(1))
    await notification_settings.adapter.save_template(template(2))
    await notification_settings.adapter.save_template(template(1, "de"))
    saves = [notification_settings.adapter.save_template(template(2, "de")) for _ in range(3)]
    results = await asyncio.gather(*saves, return_exceptions=True)
    assert sum(isinstance(outcome, Rejected) for outcome in results) == 2
    with pytest.raises(Rejected):
        await notification_settings.adapter.save_template(template(9, "fr"))
    assert await notification_settings.adapter.template("org", "confirmed", "en") == template(2)
    assert await notification_settings.adapter.template("org", "confirmed", "en", version=1) == template(1)
    assert await notification_settings.adapter.template("org", "confirmed", "fr") is None
    assert await notification_settings.adapter.templates("org") == [template(2, "de"), template(2)]
    assert await notification_settings.adapter.templates() == [template(2, "de"), template(2)]
    assert await notification_settings.adapter.drop_template("org", "confirmed", "en")
    assert not await notification_settings.adapter.drop_template("org", "confirmed", "en")
    assert await notification_settings.adapter.templates("other") == []


async def test_concurrent_admin_actions_get_consecutive_numbers(
    notification_settings: AdapterUnderTest[NotificationSettingsStore],
):
    wanted = NoticeFilter(
        "org",
        ("ntc_1",),
        "evt",
        registration=None,
        statuses=frozenset({NoticeStatus.DEAD}),
        channel="webhook",
        target="ep_1",
    )
    action = AdminAction(
        AdminActionKind.REPLAY,
        "org",
        created_ms=100,
        wanted=wanted,
        target="ep_1",
        addresses=("a1", "b2"),
        payload=b"\x00sealed",
        by="key_1",
    )
    numbers = await asyncio.gather(*(notification_settings.adapter.add_action(action) for _ in range(5)))
    assert sorted(numbers) == [1, 2, 3, 4, 5]
    assert (
        await notification_settings.adapter.add_action(
            AdminAction(AdminActionKind.PING, "org", created_ms=200, target="ep_1")
        )
        == 6
    )
    assert await notification_settings.adapter.actions(after_seq=4, limit=10) == [
        replace(action, seq=5),
        AdminAction(AdminActionKind.PING, "org", created_ms=200, target="ep_1", seq=6),
    ]
    assert len(await notification_settings.adapter.actions(after_seq=0, limit=3)) == 3


async def test_batch_of_admin_actions_is_appended_in_order_without_duplicates(
    notification_settings: AdapterUnderTest[NotificationSettingsStore],
):
    actions = [
        AdminAction(AdminActionKind.TICKETS, "org", created_ms=1, request=name)
        for name in ("b", "a", "b", "c")
    ]
    assert await notification_settings.adapter.add_actions(actions) == [1, 2, 1, 3]
    assert [
        stored.request for stored in await notification_settings.adapter.actions(after_seq=0, limit=10)
    ] == [
        "b",
        "a",
        "c",
    ]
    assert await notification_settings.adapter.add_actions([]) == []


async def test_forget_mails_clears_payloads_of_direct_mails_to_an_address(
    notification_settings: AdapterUnderTest[NotificationSettingsStore],
):
    """An address matches a mail's recipient (`addresses`) or its `by` field.

    The organizer's direct mail with neither address nor target is cleared too.
    """
    kind = AdminActionKind.DIRECT_MAIL
    mails = [
        AdminAction(kind, "org", created_ms=1, addresses=("ada",), payload=b"sealed", by="key_1"),
        AdminAction(kind, "org", created_ms=1, payload=b"sealed"),
        AdminAction(kind, "org", created_ms=1, addresses=("eve",), payload=b"sealed"),
        AdminAction(kind, "org", created_ms=1, target="invitation", payload=b"sealed"),
        AdminAction(kind, "other", created_ms=1, addresses=("ada",), payload=b"sealed"),
        AdminAction(AdminActionKind.MESSAGE, "org", created_ms=1, addresses=("ada",), payload=b"sealed"),
        AdminAction(kind, "org", created_ms=1, addresses=("eve",), payload=b"sealed", by="byron"),
    ]
    for action in mails:
        await notification_settings.adapter.add_action(action)
    listed = await notification_settings.adapter.direct_mails("org", ["ada", "byron"])
    assert listed == [replace(mails[0], seq=1), replace(mails[6], seq=7)]
    await notification_settings.adapter.forget_mails("org", ["ada", "byron", ""])
    assert await notification_settings.adapter.direct_mails("org", ["ada", "byron"]) == []
    remaining = await notification_settings.adapter.actions(after_seq=0, limit=10)
    assert [stored.payload for stored in remaining] == [b"", b"", *[b"sealed"] * 4, b""]
    assert remaining[0] == replace(mails[0], seq=1, payload=b"")


async def test_forget_payload_clears_only_the_given_action(
    notification_settings: AdapterUnderTest[NotificationSettingsStore],
):
    message = AdminAction(AdminActionKind.MESSAGE, "org", created_ms=1, payload=b"sealed")
    for _ in range(2):
        await notification_settings.adapter.add_action(message)
    for number in (1, 3):
        await notification_settings.adapter.forget_payload(number)
    emptied = [replace(message, seq=1, payload=b""), replace(message, seq=2)]
    assert await notification_settings.adapter.actions(after_seq=0, limit=10) == emptied


async def test_admin_action_with_a_repeated_request_id_is_stored_once(
    notification_settings: AdapterUnderTest[NotificationSettingsStore],
):
    action = AdminAction(AdminActionKind.REPLAY, "org", created_ms=100, target="ep_1", request="cmd_1")
    numbers = await asyncio.gather(*(notification_settings.adapter.add_action(action) for _ in range(5)))
    assert numbers == [1] * 5
    assert await notification_settings.adapter.add_action(replace(action, request="cmd_2")) == 2
    assert await notification_settings.adapter.add_action(replace(action, created_ms=300)) == 1
    assert [
        stored.request for stored in await notification_settings.adapter.actions(after_seq=0, limit=10)
    ] == [
        "cmd_1",
        "cmd_2",
    ]
    assert await notification_settings.adapter.add_action(replace(action, request="")) == 3
    assert await notification_settings.adapter.add_action(replace(action, request="")) == 4


async def test_revision_increases_only_when_cached_settings_change(
    notification_settings: AdapterUnderTest[NotificationSettingsStore],
):
    """In `counts`, "orders" is the stored name for admin actions."""
    revisions = [await notification_settings.adapter.revision()]

    async def step() -> None:
        revisions.append(await notification_settings.adapter.revision())

    await notification_settings.adapter.put_endpoint(ENDPOINT)
    await step()
    await notification_settings.adapter.add_secret(secret("a", created_ms=100))
    await step()
    await notification_settings.adapter.save_template(template(1))
    await step()
    await notification_settings.adapter.remove_endpoint("ep_1")
    await step()
    assert revisions == sorted(set(revisions))
    await notification_settings.adapter.suppress([Suppression("org", "a1", "*", Reason.MANUAL, created_ms=1)])
    await notification_settings.adapter.add_action(AdminAction(AdminActionKind.PING, "org", created_ms=1))
    assert await notification_settings.adapter.revision() == revisions[-1]
    assert await notification_settings.adapter.counts() == {
        "endpoints": 0,
        "secrets": 0,
        "suppressions": 1,
        "templates": 1,
        "orders": 1,
    }


async def test_notification_settings_survive_reopening(
    persistent_notification_settings: AdapterUnderTest[NotificationSettingsStore],
):
    await persistent_notification_settings.adapter.put_endpoint(ENDPOINT)
    await persistent_notification_settings.adapter.add_secret(secret("a", created_ms=100))
    await persistent_notification_settings.adapter.add_action(
        AdminAction(AdminActionKind.PING, "org", created_ms=1)
    )
    revision = await persistent_notification_settings.adapter.revision()
    reopened = await persistent_notification_settings.reopen()
    assert await reopened.endpoints() == [ENDPOINT]
    assert await reopened.secrets(["ep_1"]) == [secret("a", created_ms=100)]
    assert await reopened.revision() == revision
    assert await reopened.add_action(AdminAction(AdminActionKind.PING, "org", created_ms=1)) == 2


async def test_closed_notification_settings_store_raises_unavailable(
    notification_settings: AdapterUnderTest[NotificationSettingsStore],
):
    await notification_settings.adapter.close()
    with pytest.raises(Unavailable):
        await notification_settings.adapter.revision()
    with pytest.raises(Unavailable):
        await notification_settings.adapter.put_endpoint(ENDPOINT)
