"""Runs transcripts: golden text files of domain commands and their expected outcomes.

A file holds paragraphs. Lines that begin with `#` are prose. A paragraph is a command, a line `----`, and
its outcome. `pytest --regenerate` rewrites the outcomes. The commands are:

  event main=2 std=main:15.00     Open an event with a pool of 2 seats, and a ticket type that uses the pool.
  set waitlist=strict:3 holds=60  Change the event. `event` and `set` accept the same settings.
  open|close|call-off|end         Change the event's status.
  register ann std std            Order two "std" tickets for Ann. Options: `by=organizer`, `code=…`, `key=…`.
  confirm|release|expire ann      End Ann's seat reservation (hold). `hold=1` expires her first hold.
  extend ann s=60                 Extend her hold by 60 seconds.
  cancel ann                      Cancel her order, or only ticket 2 with `seat=2`.
  move ann seat=1 to=vip          Change the type of ticket 1.
  transfer ann to=bob             Give her order to Bob.
  check-in|undo ann seat=1        Check in ticket 1, or undo the check-in.
  erase ann                       Erase her personal data.
  continue                        Promote more people from the waitlist.
  remind                          Send the event's reminder.
  wait 90                         Advance the clock by 90 seconds, or by days with `wait day=105`.
  again                           Repeat the last command. `body=other` simulates a changed request body.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

from tests.support.domain.partition import NOW_MS, Partition, dummy_payload, event_spec, make_ticket_type
from veltrix.domain import commands
from veltrix.domain.commands import Actor, Command
from veltrix.domain.decider import Judgement
from veltrix.domain.events.event import (
    SETTINGS,
    AccessCode,
    EventSpec,
    Holds,
    PoolSpec,
    Waitlist,
    WaitlistMode,
)
from veltrix.domain.facts import Fact, FactKind
from veltrix.domain.orders.registration import Registration
from veltrix.domain.outcomes import Outcome
from veltrix.domain.values import replace

SEPARATOR = "----"
SWITCHES = {"one_per_email"}
"""Settings that a transcript can enable by name alone, without `=yes`."""


def run_transcript(path: Path) -> str:
    """Run a transcript's commands and return it with the actual outcomes."""
    runner = TranscriptRunner()
    paragraphs: list[str] = []
    for paragraph in path.read_text(encoding="utf-8").strip().split("\n\n"):
        command, separator, _ = paragraph.partition(f"\n{SEPARATOR}")
        if not separator:
            paragraphs.append(command)
            continue
        *prose, line = command.splitlines()
        paragraphs.append("\n".join([*prose, line, SEPARATOR, *runner.play(line)]))
    return "\n\n".join(paragraphs) + "\n"


class TranscriptRunner:
    """An interpreter for one event, which refers to registrations by name instead of id."""

    def __init__(self) -> None:
        self.partition = Partition()
        self.event = ""
        self.registrations: dict[str, str] = {}

    def play(self, line: str) -> list[str]:
        """Execute one command line and return the lines that describe its outcome."""
        verb, *words = line.split()
        arguments = [word for word in words if "=" not in word and word not in SWITCHES]
        settings: dict[str, Any] = dict(word.split("=", 1) for word in words if "=" in word)
        settings |= {word: "yes" for word in words if word in SWITCHES}
        if verb == "wait":
            self.partition.advance_time(float(arguments[0]) if arguments else float(settings["day"]) * 86_400)
            return [f"it is {self._format_elapsed(self.partition.now_ms)}"]
        if verb == "event":
            self.event = self.partition.create(
                _apply_settings(event_spec(pools=(), ticket_types=()), settings)
            )
            return self._describe_pools()
        if verb == "again":
            envelope, _ = self.partition.log[-1]
            # The fingerprint stands for a hash of the request body, and is "f" in the original command.
            judgement = self.partition.judge(replace(envelope, fingerprint=settings.get("body", "f")))
        elif verb == "register":
            judgement = self._register(arguments[0], arguments[1:], settings)
        else:
            judgement = self._submit(verb, arguments, settings)
        return [*self._describe_decision(judgement), *self._describe_pools()]

    def _register(self, person: str, ticket_types: list[str], settings: dict[str, str]) -> Judgement:
        judgement = self.partition.register(
            self.event,
            *ticket_types,
            person=person,
            actor=Actor(settings.get("by", "registrant")),
            access_code=settings.get("code"),
            key=settings.get("key"),
        )
        if judgement.decision.refusal is None:
            name = person if person not in self.registrations else f"{person}-{self.partition.envelope_count}"
            self.registrations[name] = judgement.decision.subject
        return judgement

    def _submit(self, verb: str, arguments: list[str], settings: dict[str, Any]) -> Judgement:
        name = arguments[0] if arguments else ""
        is_system = verb in ("expire", "continue", "end", "remind")
        actor = (
            Actor.SYSTEM if is_system else Actor(settings.get("by", "registrant" if name else "organizer"))
        )
        registration = (
            self.partition.registration(self.registrations[name]) if name in self.registrations else None
        )
        body = self._build_command(verb, name, registration, settings)
        holder = None
        if (
            registration is not None
            and actor is Actor.REGISTRANT
            and not isinstance(body, commands.CheckIn | commands.ErasePerson)
        ):
            holder = int(settings.get("holder", registration.holder))
        return self.partition.submit(body, self.event, actor=actor, holder=holder)

    def _build_command(
        self, verb: str, name: str, registration: Registration | None, settings: dict[str, Any]
    ) -> Command:
        lifecycle: dict[str, Command] = {
            "open": commands.OpenEvent(),
            "close": commands.CloseEvent(),
            "call-off": commands.CancelEvent(),
            "end": commands.EndEvent(),
            "continue": commands.ContinuePromotions(),
            "remind": commands.Remind(),
        }
        if verb in lifecycle:
            return lifecycle[verb]
        event = self.partition.event(self.event)
        if verb == "set":
            return commands.ChangeEvent(_apply_settings(event.spec, settings), event.version)
        if verb == "erase":
            return commands.ErasePerson(name)
        assert registration is not None, f"nobody is called {name!r}"
        ticket_number = int(settings["seat"]) if "seat" in settings else None
        payload = dummy_payload("cmd_" + "0" * 32)
        if verb in ("check-in", "undo"):
            assert ticket_number is not None
            holder = next(
                (ticket.holder for ticket in registration.items if ticket.number == ticket_number), 1
            )
            return commands.CheckIn(
                ticket_number,
                int(settings.get("ticket", holder)),
                "scan",
                scanned_at_ms=None,
                undo=verb == "undo",
            )
        bodies: dict[str, Command] = {
            "confirm": commands.ConfirmHold(registration.id, settings.get("ref")),
            "release": commands.ReleaseHold(registration.id),
            "cancel": commands.Cancel(registration.id, ticket_number),
            "extend": commands.ExtendHold(registration.id, int(settings.get("s", 60))),
            "expire": commands.ExpireHold(
                registration.id, int(settings.get("hold", registration.hold_number))
            ),
            "move": commands.Move(registration.id, ticket_number or 0, settings.get("to", "")),
            "transfer": commands.Transfer(registration.id, settings.get("to", ""), payload, ticket_number),
        }
        return bodies[verb]

    def _describe_decision(self, judgement: Judgement) -> list[str]:
        decision = judgement.decision
        lines = [self._describe_fact(fact) for fact in judgement.facts]
        if decision.refusal is not None:
            lines.append(f"refused, {decision.refusal}: {self._replace_ids(decision.detail)}")
        elif decision.outcome is not Outcome.ACCEPTED:
            lines.append(f"{decision.outcome} of #{decision.original}")
        elif not decision.own_seq:
            lines.append("accepted, nothing changes")
        if judgement.needs_continuation:
            lines.append("more promotions are due")
        return [f"#{decision.offset} {line}" for line in lines]

    def _describe_fact(self, fact: Fact) -> str:
        line = str(fact.kind)
        if fact.registration is not None and fact.registration.items:
            if fact.registration.id not in self.registrations.values():
                self.registrations[fact.registration.person] = fact.registration.id
            line += f" {self._describe_registration(fact.registration)}"
        if fact.event_after is not None:
            line += f" {fact.event_after.status}, version {fact.event_after.version}"
        if fact.kind is FactKind.EVENT_REMINDED and fact.event_after is not None:
            ahead_ms = fact.event_after.spec.starts_ms() - self.partition.now_ms
            line += f", {ahead_ms / 3_600_000:.10g} hours before it begins"
        if fact.previous is not None:
            line += f"; from {fact.previous.person} to {fact.person}"
        elif fact.person is not None:
            line += f"; {fact.person}"
        if fact.reason is not None:
            line += f"; {fact.reason}"
        for entry in fact.skipped:
            line += f"; skipped {self._name(entry.registration)}, who needs {entry.needs} of {entry.pool}"
            line += f" where {entry.free} are free"
        return line

    def _describe_registration(self, registration: Registration) -> str:
        ticket_labels = []
        for ticket in registration.items:
            price = f"{ticket.price_minor / 100:.2f} {ticket.currency}"
            label = f"{ticket.number} {ticket.ticket_type} {price}"
            if ticket.holder > 1:
                label += f" (holder {ticket.holder})"
            if ticket.checked_in_ms is not None:
                label += f" (in since {self._format_elapsed(ticket.checked_in_ms)})"
            ticket_labels.append(label if ticket.active else f"{ticket.number} given back")
        line = f"{self._name(registration.id)}: {registration.status}"
        if registration.hold_deadline_ms is not None:
            line += f" until {self._format_elapsed(registration.hold_deadline_ms)}"
            line += f" (hold {registration.hold_number})"
        if registration.external_ref is not None:
            line += f" by {registration.external_ref}"
        return f"{line}, {', '.join(ticket_labels)}"

    def _describe_pools(self) -> list[str]:
        state = self.partition.state_of(self.event)
        pools = [f"{key} {pool.taken}/{pool.capacity}" for key, pool in state.pools.items()]
        waitlist = sorted(entry for _, entries in state.waiting.lines() for entry in entries)
        waiting = ", ".join(self._name(registration) for _, registration in waitlist)
        return [f"= {', '.join(pools)}" + (f"; waiting: {waiting}" if waiting else "")]

    def _name(self, registration: str) -> str:
        names = [name for name, known in self.registrations.items() if known == registration]
        return names[-1] if names else registration

    def _replace_ids(self, text: str) -> str:
        for name, registration in self.registrations.items():
            text = text.replace(registration, name)
        return text

    def _format_elapsed(self, ms: int) -> str:
        return f"{(ms - NOW_MS) / 1000:.10g}s"


def _apply_settings(spec: EventSpec, settings: dict[str, str]) -> EventSpec:
    """Return the specification with a transcript's settings applied.

    `main=2` sets a pool's capacity, and `std=main+kitchen:15.00` defines a ticket type with pools and price.
    """
    changes: dict[str, Any] = {}
    pools = {pool.key: pool for pool in spec.pools}
    ticket_types = {item.key: item for item in spec.ticket_types}
    for key, value in settings.items():
        if key == "waitlist":
            mode, _, size = value.partition(":")
            changes[key] = None if mode == "none" else Waitlist(int(size), WaitlistMode(mode))
        elif key == "holds":
            ttl, _, by = value.partition(":")
            changes[key] = None if ttl == "none" else Holds(int(ttl), by != "organizer")
        elif key == "codes":
            codes = (item.partition(":") for item in value.split(","))
            changes["access_codes"] = tuple(AccessCode(code, uses=int(uses)) for code, _, uses in codes)
        elif key == "one_per_email":
            changes[key] = value == "yes"
        elif key in ("starts", "ends"):
            changes[f"{key}_local"] = value
        elif key == "reminders":
            changes[key] = tuple(int(item) for item in value.split(",") if item)
        elif key in ("seats_per_person", "seats_per_registration"):
            changes[SETTINGS[key].attribute] = int(value)
        elif value.isdecimal():
            pools[key] = PoolSpec(key, int(value))
        else:
            pool_keys, _, price = value.partition(":")
            minor = round(float(price or 0) * 100)
            ticket_types[key] = make_ticket_type(key, *pool_keys.split("+"), price_minor=minor)
    if not ticket_types:
        ticket_types["std"] = make_ticket_type("std", *list(pools)[:1])
    return replace(spec, pools=tuple(pools.values()), ticket_types=tuple(ticket_types.values()), **changes)
