"""Finds an e-mail address in many events, without loading the events or decrypting everybody.

Each event hashes addresses under its own key, so that the ledger does not reveal who attended several. The
address is therefore hashed once for each event, and the hashes are looked up together.

An encrypted index across events could not be complete: of an erased person or an old refused request, only
the event's hash remains, and an export must still list their decisions.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass, field

from veltrix.domain.identifiers import REGISTRATION, is_id
from veltrix.domain.orders.registration import Registration
from veltrix.features.registrations.attendee_lookup import Match, email_matcher, matches_among
from veltrix.formats.encoding.encryption import person_hash
from veltrix.formats.formatting.email_addresses import stored_email_forms
from veltrix.foundation.records.batches import small_batches
from veltrix.ports.queries import Queries
from veltrix.ports.vault import Vault


@dataclass(slots=True)
class AddressSearch:
    queries: Queries
    vault: Vault
    email: str
    hashes: dict[str, str] = field(default_factory=dict)
    """The address's hash in each event that was searched."""
    matches: dict[str, list[Match]] = field(default_factory=dict)
    """The registrations with the address, by event id.

    The list is empty for an event in which the address occurs only in earlier requests.
    """

    async def search(self, hash_keys: Sequence[tuple[str, str]]) -> None:
        """Search the events of these (event id, id of its hash key) pairs."""
        keys = await self.vault.keys([key_id for _, key_id in hash_keys])
        forms = stored_email_forms(self.email)
        event_hashes = list[tuple[str, str]]()
        for event, key_id in hash_keys:
            if key_id in keys:  # nobody can be found in an event whose key is destroyed
                self.hashes[event] = person_hash(keys[key_id], self.email)
                event_hashes += [(event, person_hash(keys[key_id], form)) for form in forms]
        mentions = await self.queries.mentions(event_hashes)
        self.matches |= {mention.event: [] for mention in mentions if mention.is_certain}
        subjects = {(event, subject) for event, subject, _ in mentions if is_id(REGISTRATION, subject)}
        for batch in small_batches(sorted(subjects)):
            for match in await matches_among(self.vault, await self._load(batch), email_matcher(self.email)):
                self.matches.setdefault(match.registration.event, []).append(match)
            await asyncio.sleep(0)

    async def _load(self, subjects: Sequence[tuple[str, str]]) -> list[Registration]:
        # A refused command can name a registration of another event.
        return [
            registration
            for event, subject in subjects
            if (registration := await self.queries.registration(subject)) and registration.event == event
        ]
