"""Plays the errands of `errands.toml` in the fault simulator.

An errand is a short sequence of API calls by organizers, helpers and buyers. Steps pass data on through
placeholders: after `keep = { event = "$response.id" }`, later steps can use `$event`.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Iterator
from email import message_from_bytes, policy
from functools import cache
from importlib.resources import files
from itertools import count
from typing import Any, Final

import msgspec

from veltrix.lab.simulator.chance import LightRandom
from veltrix.lab.simulator.cluster import CSV, Cluster
from veltrix.lab.simulator.exchanges import BUYER, ERRAND_KEY_PREFIX
from veltrix.lab.simulator.workload import ask_until_answered

REPEATED_SHARE: Final = 0.3
"""The share of successful changes that are sent again, as if their response had been lost."""
_POLLS: Final = 10
_PLACEHOLDER: Final = re.compile(r"\$(\w+(?:\.\w+)*)")


class Step(msgspec.Struct, forbid_unknown_fields=True):
    """One API call of an errand."""

    call: str
    query: str = ""
    """The id of the API operation."""
    body: Any = None
    """The request body; by default the operation's documented example. A string is sent as a CSV file."""
    public: bool = False
    """Whether to send the request without an API key."""
    keep: dict[str, Any] = {}
    """Values to store for later steps, by placeholder name."""
    at_provider: dict[str, str] = {}
    """Methods to call on the simulated payment provider afterwards, each with its argument."""
    at_most: dict[str, int] = {}
    """Upper limits for numbers or list lengths in the response, which detect duplicate effects."""


class Script(msgspec.Struct):
    values: dict[str, Any]
    """The initial values of the placeholders."""
    parts: dict[str, list[Step | str]]
    """Named sequences of steps, which errands include by name."""
    errands: dict[str, list[Step | str]]

    def steps(self, name: str) -> Iterator[Step]:
        for step in self.errands.get(name) or self.parts[name]:
            if isinstance(step, str):  # the name of a part
                yield from self.steps(step)
            else:
                yield step


@cache
def load_script() -> Script:
    return msgspec.toml.decode(files(__package__).joinpath("errands.toml").read_bytes(), type=Script)


class Errands:
    """Runs errands, each until a step is refused or unanswered. `headers` carry the organizer's API key."""

    def __init__(self, cluster: Cluster, headers: dict[str, str]) -> None:
        self._cluster = cluster
        self._headers = headers
        self._numbers = count(1)
        host = next(host for host in cluster.hosts.values() if host.kind == "registration")
        routes = host.service.app.paths.routes
        self._operations = {
            operation.name: operation for route in routes for operation in route.operations.values()
        }

    async def visit(self, random: LightRandom) -> None:
        await self.play(random, random.choice(list(load_script().errands)))

    async def play(self, random: LightRandom, name: str) -> Step | None:
        """Run the named errand, and return the step at which it ended early, if any."""
        values = load_script().values | {"n": next(self._numbers)}
        for step in load_script().steps(name):
            for _ in range(_POLLS):
                values["response"] = await self._call(random, step, values)
                if values["response"] is None:
                    return step
                try:
                    values |= self._resolve(step.keep, values)
                    break
                except LookupError:  # a job or a mail is not there yet
                    await asyncio.sleep(1.0)
            else:
                return step
            for action, argument in self._resolve(step.at_provider, values).items():
                getattr(self._cluster.shop.provider, action)(argument)
            for path, limit in step.at_most.items():
                value = self._look_up(f"response.{path}", values)
                number = len(value) if isinstance(value, list) else value
                if number > limit:
                    self._cluster.defects.append(
                        f"errand {name} took effect twice: {path} is {number}, not {limit}"
                    )
        return None

    async def _call(self, random: LightRandom, step: Step, values: dict[str, Any]) -> Any:
        operation = self._operations[step.call]
        headers = {"prefer": "wait=3"} | ({} if step.public else self._headers)
        body = operation.example if step.body is None else self._resolve(step.body, values)
        if isinstance(body, str):
            headers["content-type"] = CSV
        if operation.method != "GET":
            headers["idempotency-key"] = f"{ERRAND_KEY_PREFIX}{next(self._numbers):026d}"
        path = operation.path.format_map(values)
        if step.query:
            path += f"?{self._resolve(step.query, values)}"
        request = operation.method, path, body, headers
        response = await ask_until_answered(self._cluster, random, BUYER, *request, empty={})
        if operation.method != "GET" and random.random() < REPEATED_SHARE:
            await ask_until_answered(self._cluster, random, BUYER, *request)
        return response

    def _resolve(self, template: Any, values: dict[str, Any]) -> Any:
        """Replace the placeholders. Raises `LookupError` for one that has no value."""
        if isinstance(template, dict):
            resolved = {name: self._resolve(value, values) for name, value in template.items()}
            # A table inherits the entries of the table in its `extends` key.
            return resolved.pop("extends", {}) | resolved
        if isinstance(template, list):
            return [self._resolve(value, values) for value in template]
        if not isinstance(template, str):
            return template
        if full_match := _PLACEHOLDER.fullmatch(template):
            return self._resolve(self._look_up(full_match[1], values), values)
        return _PLACEHOLDER.sub(lambda match: str(self._look_up(match[1], values)), template)

    def _look_up(self, path: str, values: dict[str, Any]) -> Any:
        """Return a placeholder's value: a dotted path into `values`, or one of two tokens taken from URLs."""
        if path == "mailed_proof":  # the token of the link /a/TOKEN in the latest mail to `$mailbox`
            sent = self._cluster.mailbox.sent.values()
            mail = [mail for mail in sent if mail.recipient == values["mailbox"]][-1]
            text: Any = message_from_bytes(mail.content, policy=policy.default).get_body(("plain",))
            return re.findall(r"/a/([\w.~-]+)", text.get_content())[0]
        if path == "invitation_link":  # the token of the first invitation in the latest response
            return values["response"]["items"][0]["url"].rpartition("/")[2]
        value: Any = values
        for name in path.split("."):
            key = int(name) if name.isdigit() else name
            value = value[key]
            if value is None:
                raise LookupError(path)
        return value
