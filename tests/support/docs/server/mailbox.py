"""A script that runs an SMTP server with required authentication on port 2525."""

import time

from aiosmtpd.controller import Controller
from aiosmtpd.smtp import AuthResult, LoginPassword


def login(server, session, envelope, mechanism, credentials):
    """Accept only the test's username and password."""
    return AuthResult(success=credentials == LoginPassword(b"me", b"s3cret"), handled=False)


class Mailbox:
    """An aiosmtpd handler that accepts and discards every mail."""

    async def handle_DATA(self, server, session, envelope):  # noqa: N802 - aiosmtpd looks for this name
        return "250 OK"


if __name__ == "__main__":
    Controller(
        Mailbox(), "127.0.0.1", 2525, authenticator=login, auth_required=True, auth_require_tls=False
    ).start()
    while True:
        time.sleep(600)
