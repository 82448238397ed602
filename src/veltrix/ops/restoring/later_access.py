"""Finds the access that was revoked after a backup, so that `veltrix restore` can revoke it again.

Each function compares the restored data with the "later state", the surviving data that is newer than the
backup, and yields the changes to repeat. A revoked credential is always revoked again, because it is cheap to
replace and may have been stolen. A removal (`comparison.removal`), such as that of a member, can be skipped.
Access that was granted after the backup is never copied.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from dataclasses import replace
from functools import partial

from veltrix.features.door.access import DoorDevices
from veltrix.features.invitations.store import InvitationStore
from veltrix.foundation.web.authentication import has_scope
from veltrix.ops.restoring.comparison import Comparison, LaterChange
from veltrix.ops.restoring.later_state import surviving
from veltrix.pages.console.common.api import key_of
from veltrix.pages.console.common.sessions import SignIns
from veltrix.ports.members import Member, Role
from veltrix.ports.notification.settings import Endpoints, SigningSecret
from veltrix.ports.paging import all_documents


async def revoked_keys(comparison: Comparison) -> AsyncIterator[LaterChange]:
    access, later = comparison.session.foundation.ports.access, surviving(comparison.later.keys)
    for key in await access.keys():
        if await later.find(key.id) is None:
            origin = comparison.origin(key.organizer, "revokeKey", target=key.id)
            text = f"revoke the API key {key.id} {key.label}"
            yield LaterChange(key.organizer, text, partial(access.revoke, key.id), origin)


async def removed_members(comparison: Comparison) -> AsyncIterator[LaterChange]:
    """Yield removals and demotions. If they would leave no owner, the last of them is skipped."""
    later = surviving(comparison.later.members)
    for organizer in comparison.organizers:
        team = await comparison.members.members(organizer)
        changes = [
            (member, _member_change(comparison, member, await later.member(member.id))) for member in team
        ]
        owner_changes = [change for member, change in changes if member.role is Role.OWNER]
        repeated = [change for change in owner_changes if change and not change.skipped]
        affects_every_owner = len(repeated) == len(owner_changes)  # an unchanged owner has the entry None
        if repeated and affects_every_owner:
            latest = max(repeated, key=lambda change: change.origin)
            latest.skipped = "the last owner"
        for _, change in changes:
            if change:
                yield change


def _member_change(comparison: Comparison, member: Member, later: Member | None) -> LaterChange | None:
    foundation, organizer = comparison.session.foundation, member.organizer
    ports = foundation.ports
    profile = SignIns(comparison.members, foundation.signer, ports.clock, ports.entropy, None).profile(member)
    name = f"the {member.role} {member.id} {profile.name or profile.email}"
    if later is None:
        origin = comparison.origin(organizer, "removeMember", target=member.id)
        return comparison.removal(organizer, f"remove {name}", partial(_remove, comparison, member), origin)
    limited = member
    # Take the later role only if it lacks a permission of the restored role, so that no promotion is copied.
    if not all(has_scope(key_of(later), scope) for scope in key_of(member).scopes):
        limited = replace(limited, role=later.role)
    if later.events:  # no events would mean all events
        common = tuple(event for event in member.events if event in later.events)
        limited = replace(limited, events=common or later.events)
    if limited == member:
        return None
    text = f"limit {name} to {limited.role} of {len(limited.events) or 'all'} event(s)"
    origin = comparison.origin(organizer, "changeMember", target=member.id)
    return comparison.removal(organizer, text, partial(comparison.members.save, limited), origin)


async def _remove(comparison: Comparison, member: Member) -> None:
    """Remove the member last, so that an interrupted restore repeats all of this."""
    foundation = comparison.session.foundation
    await foundation.ports.documents.forget(member.organizer, member.id)
    if member.address:
        await foundation.notification.notification_settings.forget_mails(member.organizer, [member.address])
    await comparison.members.remove(member.id)


async def revoked_records(kind: str, name: str, comparison: Comparison) -> AsyncIterator[LaterChange]:
    """Yield the records of a kind that grant access by existing, and that were deleted or replaced."""
    ports, later = comparison.session.foundation.ports, surviving(comparison.later.documents)
    for organizer in comparison.organizers:
        async for document in all_documents(ports.documents, organizer, kind):
            successor = await later.document(organizer, kind, document.id)
            has_expired = 0 < document.expires_ms <= ports.clock.now_ms()
            if not has_expired and (successor is None or successor.created_ms != document.created_ms):
                text = f"revoke {name} of {document.about or document.event}"
                yield LaterChange(
                    organizer, text, partial(ports.documents.remove, organizer, kind, document.id)
                )


async def revoked_devices(comparison: Comparison) -> AsyncIterator[LaterChange]:
    foundation, doors = comparison.session.foundation, comparison.session.features.door_access
    later = DoorDevices(surviving(comparison.later.documents), foundation.ports.entropy, foundation.signer)
    for organizer in comparison.organizers:
        async for device in doors.devices.scan(organizer):
            successor = await later.records.get(organizer, device.id)
            if successor and successor.value.revoked and not device.value.revoked:
                text = f"lock out the check-in device {device.value.name}"
                yield LaterChange(organizer, text, partial(doors.revoke_device, organizer, device.id))


async def revoked_invitations(comparison: Comparison) -> AsyncIterator[LaterChange]:
    foundation, removal = comparison.session.foundation, comparison.session.features.invitations.removal
    restored = foundation.stores.invitations
    later = InvitationStore(
        surviving(comparison.later.documents), foundation.signer, foundation.ports.entropy
    )
    for organizer in comparison.organizers:
        for event_id in sorted(await restored.inviting_events(organizer)):
            if (view := await foundation.ports.queries.event(event_id)) is None:
                continue
            text = f"revoke an invitation to {view.event.spec.slug}"
            # An invitation also ends with its event, and with the erasure of its person.
            indirect = comparison.origin(organizer, "erasePerson", "deleteEvent", event=event_id)
            restored_numbers = await _numbers(restored, organizer, event_id)
            later_numbers = await _numbers(later, organizer, event_id)
            for number in sorted(restored_numbers - later_numbers):
                direct = comparison.origin(organizer, "revokeInvitation", target=str(number), event=event_id)
                repeat = partial(removal.remove, view.event, number)
                yield comparison.removal(organizer, text, repeat, direct if direct.at_ms else indirect)


async def _numbers(store: InvitationStore, organizer: str, event: str) -> set[int]:
    return {each.number async for block in store.blocks(organizer, event) for each in block.invitations}


async def removed_endpoints(comparison: Comparison) -> AsyncIterator[LaterChange]:
    """Yield deleted and disabled endpoints. One with a new URL is disabled: either URL may be wrong."""
    settings = comparison.session.foundation.notification.notification_settings
    later = surviving(comparison.later.notification_settings)
    now_ms = comparison.session.foundation.ports.clock.now_ms()
    for endpoint in await settings.endpoints():
        organizer, name = endpoint.organizer, f"the webhook endpoint {endpoint.id} {endpoint.description}"
        successor = await later.endpoint(endpoint.id)
        if successor is None:
            origin = comparison.origin(organizer, "removeEndpoint", target=endpoint.id)
            remove = partial(settings.remove_endpoint, endpoint.id)
            yield comparison.removal(organizer, f"remove {name}", remove, origin)
            continue
        if endpoint.enabled and not (successor.enabled and successor.url == endpoint.url):
            origin = comparison.origin(organizer, "changeEndpoint", target=endpoint.id)
            disable = partial(settings.put_endpoint, replace(endpoint, enabled=False))
            yield comparison.removal(organizer, f"disable {name}", disable, origin)
        secrets, later_secrets = await settings.secrets([endpoint.id]), await later.secrets([endpoint.id])
        if _active(secrets, now_ms) != _active(later_secrets, now_ms):
            origin = comparison.origin(organizer, "rotateSecret", "endSecret", target=endpoint.id)
            rotate = partial(_replace_secrets, settings, secrets, later_secrets)
            yield comparison.removal(organizer, f"replace the secrets of {name}", rotate, origin)


def _active(secrets: Sequence[SigningSecret], now_ms: int) -> set[SigningSecret]:
    return {secret for secret in secrets if secret.ends_ms is None or secret.ends_ms > now_ms}


async def _replace_secrets(
    endpoints: Endpoints, secrets: Sequence[SigningSecret], later: Sequence[SigningSecret]
) -> None:
    """Take over the later secrets. They grant nothing, and the receiver verifies webhooks with them."""
    ends_ms = {secret.id: secret.ends_ms for secret in later}
    for secret in secrets:
        # A secret that the later state lacks ends at its creation, so that it is no longer used.
        if (end_ms := ends_ms.get(secret.id, secret.created_ms)) is not None:
            await endpoints.end_secret(secret.id, end_ms)
    known = {secret.id for secret in secrets}
    for secret in later:
        if secret.id not in known:
            await endpoints.add_secret(secret)
