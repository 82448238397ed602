"""An in-memory mail transport that stores mails and can be scripted to fail."""

from __future__ import annotations

from collections import deque

from veltrix.ports.notification.channel import Attempt, Mail, SendOutcome
from veltrix.ports.notification.notices import EMAIL


class MemoryMailbox:
    """A mail transport for tests and the simulator.

    `sent` holds the delivered mails by notice id (the id of the outgoing notification), so a mail that is
    sent twice appears once. `tries` holds every attempt in order, whatever its outcome.
    """

    def __init__(self) -> None:
        self.sent: dict[str, Mail] = {}
        self.tries: list[Mail] = []
        self._script: deque[Attempt | SendOutcome] = deque()

    @property
    def name(self) -> str:
        return EMAIL

    def script(self, *outcomes: Attempt | SendOutcome) -> None:
        """Set the outcomes of the next attempts; later ones are accepted."""
        self._script.extend(outcomes)

    async def send(self, mail: Mail) -> Attempt:
        """Record the attempt, and store the mail if the scripted outcome is accepted or unknown."""
        self.tries.append(mail)
        outcome = self._script.popleft() if self._script else SendOutcome.ACCEPTED
        attempt = Attempt(outcome) if isinstance(outcome, SendOutcome) else outcome
        if attempt.sent in (SendOutcome.ACCEPTED, SendOutcome.UNKNOWN):
            self.sent[mail.notice] = mail
        return attempt

    async def forget(self, notices: list[str]) -> None:
        for notice in notices:
            self.sent.pop(notice, None)
        self.tries = [mail for mail in self.tries if mail.notice not in notices]

    async def close(self) -> None:
        """Do nothing, since there are no connections."""
