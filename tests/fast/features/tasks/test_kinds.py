"""Tests that every kind of organizer task (a to-do item in the console) is listed, notified once and
resolved.

For each kind, `causes` has an async generator of the same name. Its first step creates the situation that
needs attention, and its second step resolves it. A periodic review finds the tasks and sends a chat webhook
and a mail. The test organization runs in simulated time.
"""

from __future__ import annotations

from html import unescape

import httpx
import pytest

from tests.support.outages import in_simulated_time
from tests.support.tasks import causes
from tests.support.tasks.organization import (
    advance_to_task_review,
    crash_once,
    mails,
    running_organization,
    tasks_of_kind,
    webhook_tasks,
)
from veltrix.features.tasks.kinds import TaskKind

pytestmark = pytest.mark.extended

NEVER_NOTIFIED = {"postponed", "practice", "test_account"}
"""Tasks about test payments, which are listed but cause neither a webhook nor a mail."""
NOT_MAILED = {"mail_not_set_up", "mail_failing", "mail_deferred"}
"""Tasks about mail delivery itself, which cause a webhook but no mail."""
SNAPSHOTS = {
    "repaired_vat": "tasks/lost-vat",
    "wrong_invoices": "tasks/lost-vat",
    "lost_addresses": "tasks/lost-address",
    "unseen_consents": "tasks/unseen-consents",
}
"""The tasks that only the data of an earlier release can cause."""
"""The rules version under which a cause begins, if it includes an update."""


@pytest.mark.parametrize("kind", [kind.value for kind in TaskKind])
@in_simulated_time
async def test_a_task_is_listed_and_notified_once_and_ends_with_its_cause(kind):
    """Two processes review the tasks, and one of them dies between the webhook and the mail."""
    async with running_organization(SNAPSHOTS.get(kind, "")) as organization:
        # `add_actions` queues the webhook, so only a task that is notified causes the crash.
        crashes = crash_once(organization.platform.notification_settings, "add_actions", after=True)
        assert kind in SNAPSHOTS or not await tasks_of_kind(organization, kind)
        cause = getattr(causes, kind)(organization)
        await anext(cause)
        await organization.settle()
        for _ in range(3):
            await advance_to_task_review()
        webhooks = await webhook_tasks(organization)
        mail_texts = [text for _, text in await mails(organization)]

        (task,) = await tasks_of_kind(organization, kind)
        expected_webhooks = 0 if kind in NEVER_NOTIFIED else 1
        expected_mails = 0 if kind in NEVER_NOTIFIED | NOT_MAILED else 1
        assert [sent.kind for sent in webhooks].count(kind) == len(crashes) == expected_webhooks
        sentence = next((sent.text for sent in webhooks if sent.kind == kind), task["text"])
        assert sum(" ".join(sentence.split()) in text for text in mail_texts) == expected_mails
        assert task["text"] in unescape(
            await organization.owner.open(f"/console/events/{task['event'] or organization.event}")
        )
        assert (task["text"] in unescape(await organization.owner.open("/console"))) or kind in NOT_MAILED
        await organization.owner.open(httpx.URL(task["url"]).raw_path.decode())
        assert organization.owner.page.status_code == 200

        await anext(cause, None)
        await organization.settle()
        assert await tasks_of_kind(organization, kind) == []
