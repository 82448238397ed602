"""A mail server on port 2525 that asks for a login, until it is killed."""

import time

from aiosmtpd.controller import Controller
from aiosmtpd.smtp import AuthResult, LoginPassword


def login(server, session, envelope, mechanism, given):
    """Accepts the user of the test."""
    return AuthResult(success=given == LoginPassword(b"me", b"s3cret"))


class Mailbox:
    """Accepts everything."""

    async def handle_DATA(self, server, session, envelope):  # noqa: N802 - aiosmtpd looks for this name
        """A mail."""
        return "250 OK"


if __name__ == "__main__":
    Controller(
        Mailbox(), "127.0.0.1", 2525, authenticator=login, auth_required=True, auth_require_tls=False
    ).start()
    while True:
        time.sleep(600)
