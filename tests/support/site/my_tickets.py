"""Helpers for the "my tickets" mail, which links to all of a person's registrations."""

import inspect
import re

from tests.support.console.browsing import mails


async def wait_for_ticket_mails(platform):
    """Wait for the background tasks that send the requested mails."""
    for endpoint in platform.service.app.paths.routes:
        for operation in endpoint.operations.values():
            if operation.name == "sendMyTickets":
                # The handler is a bound method of the object that keeps the background tasks.
                for task in [*inspect.unwrap(operation.handler).__self__._tasks]:
                    await task


def ticket_link_tokens(platform):
    """Return the token from each mail's link to all tickets."""
    texts = [mail.get_body(("plain",)).get_content() for _, mail in mails(platform)]
    return [match[1] for text in texts if (match := re.search(r"/a/([\w-]+)/tickets", text))]
