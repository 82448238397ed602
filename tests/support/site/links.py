"""Finds links in mails."""

from __future__ import annotations

import re
from email.message import EmailMessage


def link_in(mail: EmailMessage) -> str:
    """Return the path of the link that confirms an e-mail address."""
    return str(re.findall(r"/a/[\w-]+", mail.get_body(("plain",)).get_content())[0])
