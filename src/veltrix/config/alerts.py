"""The settings of alerts to the operator."""

from __future__ import annotations

import re
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from veltrix.config.kinds import Choice, Flag, InvalidSetting, Mailbox, Secret, SecretText, Url, setting


@dataclass(frozen=True)
class SecretUrl(SecretText):
    """A URL that may have a token in its credentials, path or query."""

    description: str = "secret URL"

    def parse(self, value: Any, base: Path) -> Secret:
        text = super().parse(value, base).reveal().strip()
        try:
            # Validate only the scheme, host and port, because `Url` rejects the other parts.
            Url().parse(re.sub(r"//(?:[^/?]*@)?([^/?]*).*", r"//\1", text), base)
        except InvalidSetting:  # the original message may quote the secret
            raise InvalidSetting(
                "is not a valid URL", 'write it like "https://chat.example.org/hooks/abc"'
            ) from None
        return Secret(text)


@dataclass(frozen=True, slots=True)
class Alerts:
    """Messages to the operator when a problem begins and ends."""

    mail_to: str | None = setting(Mailbox(), None, "Recipient of alerts. Needs `[smtp]`.", derived="no mails")
    chat_url: Secret | None = setting(
        SecretUrl(), None, "Incoming webhook of a chat, or URL of an ntfy topic.", derived="no chat"
    )
    chat_format: str = setting(Choice(("slack", "ntfy")), "slack", "The format that `chat_url` takes.")
    heartbeat_url: Secret | None = setting(
        SecretUrl(), None, "URL that gets a GET request every 30 seconds.", derived="no heartbeat"
    )
    probe_public_url: bool = setting(
        Flag(), True, "Report an HTTPS `http.public_url` that this machine cannot open."
    )
