"""A fake Slack-compatible webhook that records alerts and counts heartbeats."""

import json
from dataclasses import dataclass, field


@dataclass
class Chat:
    """An ASGI application that stores posted messages, counts GETs as heartbeats, and responds with
    `status`.
    """

    messages: list[str] = field(default_factory=list)
    heartbeats: int = 0
    status: int = 200

    async def __call__(self, scope, receive, send):
        body = b""
        part = {"more_body": True}
        while part.get("more_body"):
            part = await receive()
            body += part.get("body", b"")
        if scope["method"] == "GET":
            self.heartbeats += 1
        elif self.status == 200:
            self.messages.append(json.loads(body)["text"])
        await send({"type": "http.response.start", "status": self.status})
        await send({"type": "http.response.body"})

    def statuses_mentioning(self, words):
        """Return the prefix, `Problem` or `Resolved`, of each received paragraph that contains `words`."""
        parts = (part for message in self.messages for part in message.split("\n\n"))
        return [part.partition(":")[0] for part in parts if words in part]
