"""Creates sample data for consents, withdrawals and erasures that concern several events."""

from __future__ import annotations

from tests.support.filling.announcements import CLUB
from tests.support.filling.platform import RemotePlatform

WORDINGS = {"spring": "Tell Harbour Ltd", "summer": "Tell Harbour Ltd", "autumn": "Tell Lighthouse Ltd"}
"""The label of each event's consent question."""


async def handle_privacy_requests(platform: RemotePlatform) -> None:
    """Withdraw a consent that two of three events word alike, erase a person, and count expired names."""
    orders = []
    for slug, label in WORDINGS.items():
        questions = [
            {"key": "sponsor", "label": label, "kind": "consent"},
            {"key": "news", "label": "Send me news", "kind": "permission"},
        ]
        event = await platform.create_event(CLUB, slug, form={"questions": questions})
        answers = {"sponsor": True, "news": True}
        orders.append(await platform.register_guest(event, "Cosima Consent", answers=answers))
        await platform.register_guest(event, "Evan Everywhere", answers=answers)
    withdrawal = {"email": "cosima@example.org", "registration": orders[0]["id"], "key": "sponsor"}
    await platform.api(CLUB, "POST", "/v1/people/consent-withdrawals", withdrawal)
    for path, body in (
        ("/v1/people/erasures", {"email": "evan@example.org"}),
        ("/v1/name-expiry/counts", {"months": 12}),
    ):
        job = await platform.wait_for_job(CLUB, await platform.api(CLUB, "POST", path, body))
        assert job["status"] == "done", job
    for email in ("cosima@example.org", "evan@example.org"):
        platform.record_example(CLUB, email=email)
