"""Generates all requests of a load test from a seed, already encoded, so that sending them is cheap."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from random import Random
from typing import Any, Final

import msgspec

from veltrix.lab.invariants.history import Kind
from veltrix.lab.load.client import Target, request_bytes
from veltrix.lab.load.event import LoadEvent
from veltrix.lab.load.options import Gaps, LoadOptions

DOMAINS: Final = ("example.com", "example.org", "example.net")  # reserved by RFC 2606

# locale: given names, family names; a name that is not ASCII has its ASCII spelling behind a slash.
_NAMES: Final[dict[str, tuple[str, str]]] = {
    "en": (
        "Olivia Amelia Isla Grace Noah Oliver George Arthur Priya Imani",
        "Smith Jones Taylor Brown Williams Wilson Davies Patel Evans Okafor",
    ),
    "en-US": (
        "Emma Sophia Ava Mia Liam James Ethan Mason Jasmine Diego",
        "Johnson Miller Davis Garcia Martinez Anderson Thomas Jackson Nguyen Lee",
    ),
    "de": (
        "Anna Lena Jürgen/juergen Jonas Felix Käthe/kaethe Sabine Ömer/oemer Björn/bjoern",
        "Müller/mueller Schmidt Weber Schäfer/schaefer Koch Groß/gross Yılmaz/yilmaz Krüger/krueger",
    ),
    "de-CH": (
        "Reto Urs Beat Regula Vreni Nadja",
        "Keller Meier Huber Frei Zürcher/zuercher Gerber",
    ),
    "fr": (
        "Camille Léa/lea Chloé/chloe Louis Hugo Zoé/zoe François/francois Inès/ines Théo/theo",
        "Martin Bernard Dubois Lefèvre/lefevre Moreau Laurent Girard Benoît/benoit Diallo",
    ),
    "es": (
        "Lucía/lucia Sofía/sofia Hugo Mateo Begoña/begona José/jose Íñigo/inigo Carmen",
        "García/garcia Fernández/fernandez López/lopez Muñoz/munoz Pérez/perez Ruiz Núñez/nunez Vega",
    ),
    "it": (
        "Giulia Aurora Leonardo Francesco Niccolò/niccolo Matteo Chiara Elena Davide",
        "Rossi Russo Ferrari Esposito Bianchi Romano Colombo Ricci Marino Greco",
    ),
    "pl": (
        "Zuzanna Łucja/lucja Małgorzata/malgorzata Jakub Michał/michal Paweł/pawel Wojciech",
        "Nowak Kowalski Wiśniewska/wisniewska Wójcik/wojcik Kamiński/kaminski Mazur Król/krol",
    ),
    "pt-BR": (
        "Ana João/joao Júlia/julia Antônio/antonio Gabriel Conceição/conceicao",
        "Silva Souza Araújo/araujo Gonçalves/goncalves Lima",
    ),
    "nl": (
        "Sanne Daan Femke Bram Lotte Jeroen",
        "Jansen Bakker Visser Smit Mulder Bos",
    ),
    "sv": (
        "Åsa/asa Björn/bjorn Linnéa/linnea Örjan/orjan Elsa Nils",
        "Andersson Lindström/lindstrom Nyström/nystrom Berg Åkesson/akesson Holm",
    ),
    "tr": (
        "Ayşe/ayse Çağla/cagla Emre İpek/ipek Oğuz/oguz Gül/gul",
        "Yılmaz/yilmaz Demir Şahin/sahin Çelik/celik Öztürk/ozturk Aydın/aydin",
    ),
    "ja": (
        "さくら/sakura 陽翔/haruto 葵/aoi 蓮/ren 結衣/yui 大輔/daisuke",
        "佐藤/sato 鈴木/suzuki 高橋/takahashi 田中/tanaka 山本/yamamoto 中村/nakamura",
    ),
    "el": (
        "Μαρία/maria Γιώργος/giorgos Ελένη/eleni Νίκος/nikos",
        "Παπαδόπουλος/papadopoulos Γεωργίου/georgiou Οικονόμου/oikonomou Νικολάου/nikolaou",
    ),
}


@dataclass(frozen=True, slots=True)
class Person:
    """A made-up person, with the names of their companions. `email` is unique in a run."""

    name: str
    email: str
    locale: str
    party: tuple[str, ...] = ()


def _parse_names(names: str) -> tuple[tuple[str, str], ...]:
    pairs = (name.partition("/") for name in names.split())
    return tuple((native, latin or native.lower()) for native, _, latin in pairs)


_NAMES_BY_LOCALE: Final = [
    (locale, _parse_names(given), _parse_names(family)) for locale, (given, family) in _NAMES.items()
]


def draw_person(random: Random, number: int, tag: str, ticket_count: int) -> Person:
    """Generate a random person with `ticket_count - 1` companions.

    `tag` and `number` make the address unique.
    """
    locale, given_names, family_names = random.choice(_NAMES_BY_LOCALE)
    given, given_latin = random.choice(given_names)
    family, family_latin = random.choice(family_names)
    companions = tuple(
        _full_name(locale, random.choice(given_names)[0], family) for _ in range(ticket_count - 1)
    )
    email = f"{given_latin}.{family_latin}.{tag}{number}@{random.choice(DOMAINS)}"
    return Person(_full_name(locale, given, family), email, locale, companions)


def _full_name(locale: str, given: str, family: str) -> str:
    return f"{family} {given}" if locale == "ja" else f"{given} {family}"


_encode = msgspec.json.Encoder().encode
_STUDENT_SHARE = 0.25


@dataclass(slots=True)
class Request:
    """A request and, after the run, its result. `Attempt` describes the fields that both classes have."""

    person: int
    kind: Kind
    key: str
    email: str
    name: str
    ticket_types: tuple[str, ...]
    """The ticket type of each requested ticket."""
    payload: bytes
    """The encoded HTTP request. For a cancellation, it is built during the run."""
    intended_ns: int | None = None
    sent_ns: int = 0
    received_ns: int | None = None
    status: int = 0
    body: bytes = b""
    location: str = ""
    decided_status: int = 0
    decided_body: bytes = b""
    decided_ns: int | None = None
    timed_out: bool = False
    target: str = ""
    impatient: bool = False
    first_sent_ns: int = 0
    """When the first attempt was sent; 0 in the first attempt itself."""
    previous_attempts: int = 0
    retry: Request | None = None
    """The next attempt of the same request."""
    polls_for: Request | None = None
    """For a poll after a 202: the original request, whose `decided_…` fields receive the result."""

    @property
    def last_attempt(self) -> Request:
        """The last attempt of this request."""
        request = self
        while request.retry is not None:
            request = request.retry
        return request

    @property
    def final_response(self) -> tuple[int, bytes]:
        """The status and body of the last attempt's response, or of the result fetched after its 202."""
        last = self.last_attempt
        return (last.decided_status, last.decided_body) if last.decided_status else (last.status, last.body)


@dataclass(slots=True)
class Script:
    """One person's requests. `duplicate` repeats the first step concurrently on a second connection."""

    steps: list[Request]
    duplicate: Request | None = None
    next_step: int = 0
    """The index of the next step to send."""
    pending_requests: int = field(default=0)
    """The number of requests that await a response."""

    def requests(self) -> Iterator[Request]:
        """Return all requests in the order in which they may be sent, each followed by its retries."""
        steps = list(self.steps)
        if self.duplicate is not None:
            steps.insert(1, self.duplicate)
        for step in steps:
            request: Request | None = step
            while request is not None:
                yield request
                request = request.retry


class Planner:
    """Creates scripts. The same seed, tag and event give the same bytes."""

    def __init__(self, options: LoadOptions, load_event: LoadEvent, target: Target, tag: str) -> None:
        self._options = options
        self._load_event = load_event
        self._target = target
        self._tag = tag
        self._random = Random(f"{options.seed}/people")  # noqa: S311 - must be reproducible
        self._key_random = Random(f"{options.seed}/{tag}/keys")  # noqa: S311 - keys of made-up people
        self._impatience_random = Random(f"{options.seed}/moods")  # noqa: S311 - likewise
        self._path = f"/v1/events/{load_event.rules.event}/registrations"
        weights = options.mix.party_weights[: load_event.tickets_per_registration]
        self._sizes = list(range(1, len(weights) + 1))
        self._weights = list(weights)
        # The ticket type with the fewest pools counts as the standard type.
        self._standard_type, *self._other_types = sorted(
            load_event.rules.ticket_types, key=lambda key: len(load_event.rules.ticket_types[key])
        )

    def scripts(self, count: int) -> list[Script]:
        """Return the scripts of `count` people."""
        return [self._script(number) for number in range(count)]

    def _script(self, number: int) -> Script:
        random = self._random
        mix = self._options.mix
        size = random.choices(self._sizes, self._weights)[0]
        person = draw_person(random, number, self._tag, size)
        ticket_types = tuple(self._draw_ticket_type() for _ in range(size))
        key = self._key()
        first = self._register(number, Kind.REGISTER, key, person, ticket_types)
        # Always draw all six numbers, so that changing one share does not affect the other behaviours.
        duplicate_roll, retry_roll, other_body_roll, again_roll, cancel_roll, position_roll = (
            random.random() for _ in range(6)
        )
        script = Script([first])
        if duplicate_roll < mix.duplicates:
            script.duplicate = self._repeat_as(Kind.DUPLICATE, first)
        if retry_roll < mix.retries:
            script.steps.append(self._repeat_as(Kind.RETRY, first))
        if other_body_roll < mix.other_bodies:
            other_person = Person(person.name + " jr.", person.email, person.locale, person.party)
            script.steps.append(self._register(number, Kind.OTHER_BODY, key, other_person, ticket_types))
        later_steps: list[Request] = []
        if cancel_roll < mix.cancels:
            later_steps.append(
                Request(
                    number, Kind.CANCEL, self._key(), person.email, person.name, ticket_types, payload=b""
                )
            )
        if again_roll < mix.again and self._load_event.rules.one_per_email:
            second_registration = self._register(number, Kind.AGAIN, self._key(), person, ticket_types)
            later_steps.insert(0 if position_roll < 0.5 else len(later_steps), second_registration)
        script.steps += later_steps
        return script

    def _draw_ticket_type(self) -> str:
        if self._other_types and self._random.random() < _STUDENT_SHARE:
            return self._random.choice(self._other_types)
        return self._standard_type

    def _key(self) -> str:
        return f"{self._key_random.getrandbits(128):032x}"

    def _repeat_as(self, kind: Kind, first: Request) -> Request:
        repeat = Request(
            first.person, kind, first.key, first.email, first.name, first.ticket_types, first.payload
        )
        repeat.impatient = first.impatient
        return repeat

    def _register(
        self, number: int, kind: Kind, key: str, person: Person, ticket_types: tuple[str, ...]
    ) -> Request:
        headers = {
            "Content-Type": "application/json",
            "Accept-Language": person.locale,
            "Idempotency-Key": key,
        }
        impatient = self._impatience_random.random() < self._options.mix.impatient
        wait_s = 0 if impatient else self._options.wait_s
        if wait_s is not None:
            headers["Prefer"] = f"wait={wait_s}"
        body = _encode(self._body(person, ticket_types))
        payload = request_bytes(self._target, "POST", self._path, headers, body)
        request = Request(number, kind, key, person.email, person.name, ticket_types, payload)
        request.impatient = impatient
        return request

    def _body(self, person: Person, ticket_types: tuple[str, ...]) -> dict[str, Any]:
        companions = (None, *person.party)
        tickets: list[dict[str, Any]] = []
        for ticket_type, name in zip(ticket_types, companions, strict=True):
            ticket: dict[str, Any] = {"category": ticket_type}
            if name is not None:
                ticket["attendee"] = {"name": name}
            if self._load_event.ticket_answers:
                ticket["answers"] = dict(self._load_event.ticket_answers)
            tickets.append(ticket)
        body: dict[str, Any] = {
            "contact": {"name": person.name, "email": person.email, "locale": person.locale},
            "seats": tickets,
            "form_version": self._load_event.form_version,
        }
        if self._load_event.answers:
            body["answers"] = dict(self._load_event.answers)
        if self._options.access_code is not None:
            body["access_code"] = self._options.access_code
        return body


def cancel_bytes(target: Target, link: str, key: str, wait_s: int) -> bytes:
    """Return a request that cancels the registration behind a link."""
    headers = {"Content-Type": "application/json", "Idempotency-Key": key, "Prefer": f"wait={wait_s}"}
    return request_bytes(target, "POST", f"/v1/registrations/{link}/cancel", headers, b"{}")


def draw_schedule(rate_per_s: float, duration_s: float, gaps: Gaps, seed: int) -> list[int]:
    """Return when people come, in nanoseconds after the start."""
    random = Random(f"{seed}/schedule")  # noqa: S311 - must be reproducible
    mean_s = 1.0 / rate_per_s
    at_s = 0.0
    schedule: list[int] = []
    while True:
        at_s += random.expovariate(rate_per_s) if gaps is Gaps.EXPONENTIAL else random.uniform(0, 2 * mean_s)
        if at_s >= duration_s:
            return schedule
        schedule.append(round(at_s * 1e9))
