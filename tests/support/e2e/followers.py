"""A visitor's steps to sign up on a real server."""

import re
from email import message_from_bytes, policy

from tests.support.e2e.running import ServerProcess, until


async def mailed_text(platform: ServerProcess, email: str, count: int = 1) -> str:
    """Wait until the address has so many mails, and return the text of all of them."""
    await until(lambda: len(platform.mails(email)) == count, f"{count} mail(s) to {email}")
    mails = [message_from_bytes(file.read_bytes(), policy=policy.default) for file in platform.mails(email)]
    return "".join(mail.get_body(("plain",)).get_content() for mail in mails)


async def sign_up(platform: ServerProcess, path: str, email: str) -> None:
    async with platform.public() as visitor:
        assert (await visitor.post(path, data={"email": email})).status_code == 303
        (link,) = re.findall(r"/f/[\w-]+", await mailed_text(platform, email))
        assert (await visitor.post(link)).status_code == 200
