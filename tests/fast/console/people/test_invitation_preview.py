"""The preview of invitations, for members with limited rights."""

from tests.support.console.browsing import running_console
from veltrix.ports.members import Role


async def test_a_manager_of_one_event_previews_invitations():
    """The preview needs the sending forecast of the mail account, which spans all events."""
    async with running_console() as (platform, _, sign_in):
        event = await platform.open_event()
        manager = await sign_in(Role.MANAGER, events=(event,))
        await manager.open(f"/console/events/{event}/invite")
        form = manager.hidden_fields() | {"addresses": "guest@example.org"}
        preview = await manager.client.post(f"/console/events/{event}/invite", data=form)
        assert (preview.status_code, "guest@example.org" in preview.text) == (200, True)
