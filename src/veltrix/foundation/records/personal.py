"""Support for records that are partly encrypted with people's keys, so that erasing a person erases those
parts.

Each record kind provides one function that visits its ciphertexts. Key rotation and the audit of the vault
(the key store) both use that function.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Generic, NamedTuple, TypeVar

from veltrix.formats.encoding.encryption import NONCE_BYTES, decrypt_secret, encrypt_secret
from veltrix.foundation.records.store import Record, RecordStore
from veltrix.ports.system import Entropy
from veltrix.ports.vault import Vault

T = TypeVar("T")


class Ciphertext(NamedTuple):
    """Content encrypted with each of `key_ids` in turn, with `owner` and `name` as authenticated data."""

    key_ids: Sequence[str]
    content: bytes
    owner: str
    name: str

    def decrypt(self, keys: Mapping[str, bytes]) -> bytes | None:
        """Return the plaintext, or None if a key is missing. Raises `DecryptionError` for a wrong key."""
        content = self.content
        for key_id in reversed(self.key_ids):
            if key_id not in keys:
                return None
            content = decrypt_secret(content, keys[key_id], self.owner, self.name)
        return content

    def reencrypt(
        self, successors: Mapping[str, str], keys: Mapping[str, bytes], entropy: Entropy
    ) -> Ciphertext:
        """Replace the keys that have a successor. Nothing changes if an old or a new key was destroyed."""
        key_ids = [successors.get(key_id, key_id) for key_id in self.key_ids]
        content = self.decrypt(keys)
        if content is None or any(key_id not in keys for key_id in key_ids):
            return self
        for key_id in key_ids:
            content = encrypt_secret(content, keys[key_id], entropy.token(NONCE_BYTES), self.owner, self.name)
        return self._replace(key_ids=key_ids, content=content)


Transform = Callable[[Ciphertext], Ciphertext]


@dataclass(frozen=True, slots=True)
class PersonalRecords(Generic[T]):
    """A store whose records contain personal ciphertexts.

    `map_ciphertexts` returns a record's value with each ciphertext transformed.
    """

    store: RecordStore[T]
    map_ciphertexts: Callable[[Record[T], Transform], T]

    def ciphertexts(self, record: Record[T]) -> list[Ciphertext]:
        collected = []

        def collect(ciphertext: Ciphertext) -> Ciphertext:
            collected.append(ciphertext)
            return ciphertext

        self.map_ciphertexts(record, collect)
        return collected

    def key_ids(self, record: Record[T]) -> list[str]:
        return [key_id for ciphertext in self.ciphertexts(record) for key_id in ciphertext.key_ids]

    async def replace_keys(
        self,
        record: Record[T],
        successors: Mapping[str, str],
        vault: Vault,
        entropy: Entropy,
        old_keys: Mapping[str, bytes] = {},
    ) -> bool:
        """Re-encrypt and store a record. Return False after a concurrent change.

        `successors` maps old key ids to new key ids. `old_keys` supplies keys that may no longer be in the
        vault.
        """
        keys = {**old_keys, **await vault.keys([*self.key_ids(record), *successors.values()])}
        value = self.map_ciphertexts(record, lambda old: old.reencrypt(successors, keys, entropy))
        return await self.store.change(record, value) is not None
