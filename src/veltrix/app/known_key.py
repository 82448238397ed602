"""Verifies the master key by trial decryption, for data from releases that stored no key fingerprint.

It tries the secrets of webhook endpoints and the accounts of team members. Their column `sealed` is encrypted
with keys derived from the master key.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any, Final

from veltrix.adapters.master_key import derive
from veltrix.adapters.sqlite.database import query_file
from veltrix.adapters.sqlite.tables import MembersFile, OutreachFile
from veltrix.formats.encoding.encryption import DecryptionError, decrypt_secret, members_key

_SECRETS: Final = "SELECT endpoint, id, sealed FROM secrets ORDER BY created_ms DESC LIMIT 100"
_MEMBERS: Final = """
SELECT organizer, id, sealed FROM members WHERE sealed <> x'' ORDER BY created_ms DESC LIMIT 100
"""


def master_key_may_match(directory: Path, master_key: bytes) -> bool:
    """Return whether the key decrypts any stored secret or member, or there is nothing to decrypt."""
    secrets = query_file(directory / "outreach.db", OutreachFile.kind, "secrets", _SECRETS)
    members = query_file(directory / "members.db", MembersFile.kind, "members", _MEMBERS)
    if not secrets and not members:
        return True
    # "outreach" and "links" are the fixed labels from which the two keys are derived.
    if _decrypts_any(derive(master_key, "outreach"), secrets):
        return True
    return _decrypts_any(members_key(derive(master_key, "links")), members)


def _decrypts_any(key: bytes, rows: list[tuple[Any, ...]]) -> bool:
    for owner, name, sealed in rows:
        try:
            decrypt_secret(sealed, key, owner, name)
        except DecryptionError:
            continue
        return True
    return False
