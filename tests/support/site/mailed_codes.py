"""Finds the code that confirms an address in the mails that a platform has sent."""

from __future__ import annotations

import re
from collections.abc import Iterable
from email import message_from_string
from email.policy import default


def mailed_code(mails: Iterable[str], link: str) -> str | None:
    """Return the code for the registration with this link; None if no mail has it yet."""
    for mail in mails:
        text = message_from_string(mail, policy=default).get_body(("plain",)).get_content()
        if match := re.search(rf"/r/{link}\?code=([\w-]+)", text):
            return match[1]
    return None
