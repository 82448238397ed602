"""The settings of the continuous backup (replica).

The vault, which holds the encryption keys for personal data, can have its own destination. `setting` takes a
type, a default and a description; `derived` is what the manual shows in place of a default of None.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from veltrix.config.kinds import (
    Duration,
    FilePath,
    InvalidSetting,
    Secret,
    StringKind,
    Text,
    password,
    password_file,
    setting,
)
from veltrix.domain import limits

_REMOTE: Final = re.compile(r"s3://[\w.-]+(/[^?#]*)?(\?[^#]+)?|sftp://[^:@/]+@[\w.-]+(:\d{1,5})?/[^?#]*")


@dataclass(frozen=True)
class ReplicaUrl(StringKind):
    description: str = "`s3://` or `sftp://` URL, or a directory"

    def parse(self, value: Any, base: Path) -> str:
        """Validate a replica destination, making a directory absolute."""
        text = Text().parse(value, base).removeprefix("file://")
        if ":" not in text.partition("/")[0]:  # no URL scheme, so it is a directory
            return str(FilePath().parse(text, base))
        if not _REMOTE.fullmatch(text):
            raise InvalidSetting(
                "is not a destination",
                'write "s3://BUCKET/PATH", "sftp://USER@HOST/PATH" or a directory, without a password',
            )
        return text


@dataclass(frozen=True, slots=True)
class ReplicaDestination:
    """A separate destination for the vault's replica. Without `url`, the vault goes to `[replica]`."""

    url: str | None = setting(
        ReplicaUrl(),
        None,
        "Destination, such as `s3://bucket/tickets?endpoint=https://s3.example.org&region=eu`.",
        derived="not used",
    )
    access_key_id: str | None = setting(
        Text(), None, "S3 access key. `password` is its secret.", derived="no login"
    )
    password: Secret | None = password()
    password_file: Path | None = password_file()
    ssh_key_file: Path | None = setting(FilePath(), None, "Private key for SFTP.", derived="`password`")
    host_key: str | None = setting(
        Text(max_chars=4_096),
        None,
        "The SFTP server's public key, from `ssh-keyscan`: ECDSA, if it has one.",
        derived="none",
    )


@dataclass(frozen=True, slots=True)
class Replica(ReplicaDestination):
    """Continuous backup of one machine. `url` turns it on. The replica has personal data and its keys."""

    retention_s: float = setting(
        Duration(limits.REPLICA_SNAPSHOT_S, limits.REPLICA_RETENTION_MAX_S),
        limits.REPLICA_RETENTION_S,
        "How far back a restore can go. Erased keys leave the replica at most two days later.",
    )
