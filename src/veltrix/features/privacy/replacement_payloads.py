"""Encrypts the data that replaces a payload from which an attendee, answers or a consent were removed."""

from __future__ import annotations

from veltrix.domain.orders.registration import EncryptedPayload
from veltrix.formats.encoding.encryption import NONCE_BYTES, Person, encrypt_person
from veltrix.foundation.commands.event_cache import CachedEvent
from veltrix.foundation.commands.submitter import CommandSubmitter
from veltrix.foundation.jobs.system_commands import system_command_id


async def encrypt_replacement(
    submitter: CommandSubmitter,
    cached_event: CachedEvent,
    registration_id: str,
    data: Person,
    replaced: EncryptedPayload,
) -> EncryptedPayload:
    """Encrypt `data` under a new key, for a `RemoveAttendee` command."""
    key_id, key = await submitter.reserve.take()
    command_id = system_command_id(cached_event, registration_id, key_id)
    nonce = submitter.random_bytes.token(NONCE_BYTES)
    return encrypt_person(data, key, nonce, cached_event.event.id, command_id, key_id, replaced.form_version)
