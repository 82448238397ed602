"""Tests the console's invitation preview for a team member whose access is restricted to one event."""

from tests.support.console.browsing import running_console
from veltrix.ports.members import Role


async def test_a_manager_of_one_event_previews_invitations():
    """The preview estimates when the mails will be sent, from data that spans all the organizer's events."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        manager = await sign_in(Role.MANAGER, events=(event,))
        await manager.open(f"/console/events/{event}/invite")
        form = manager.hidden_fields() | {"addresses": "guest@example.org"}
        preview = await manager.client.post(f"/console/events/{event}/invite", data=form)
        assert preview.status_code == 200
        assert "guest@example.org" in preview.text
