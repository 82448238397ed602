"""Constructs what all features build on: stores, caches and the way to the log."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from veltrix.commands.announcer import Announcer
from veltrix.commands.core import Core
from veltrix.commands.settings import Settings
from veltrix.console.access.member_directory import ConsoleMembers
from veltrix.console.common.sessions import SignIns
from veltrix.domain.credentials import Signer
from veltrix.door.access import DoorDevices
from veltrix.observability.tracing import Tracer
from veltrix.payments.online.accounts import AccountStore
from veltrix.payments.online.practice_provider import PRACTICE, Practice
from veltrix.payments.online.records import payment_records
from veltrix.payments.online.refund_checks import RefundChecks
from veltrix.ports.identity import IdentityProvider
from veltrix.ports.isolation import Isolation
from veltrix.ports.payment_books import BookedProvider
from veltrix.ports.people_search import PeopleSearch
from veltrix.ports.registration import ConsolePorts, NotificationPorts, Ports
from veltrix.records.actors import Actors
from veltrix.registrations.bounced_mail import PeopleWithMail
from veltrix.registrations.live.queue_position import Lines
from veltrix.registrations.people_index import PeopleIndex
from veltrix.series.passes.visits import VisitStore
from veltrix.series.records import SeriesStore
from veltrix.web.event_streams import Hub
from veltrix.web.meters import Meters
from veltrix.web.routing import InProcessRouter


@dataclass(frozen=True, slots=True)
class Externals:
    """What the process gives to the registration service. None: this process runs without it."""

    ports: Ports
    signer: Signer
    isolation: Isolation
    meters: Meters
    tracer: Tracer
    payment_providers: Mapping[str, BookedProvider]
    notification: NotificationPorts | None
    console: ConsolePorts | None
    people: PeopleSearch | None
    """None: people are searched in this process's memory."""


class Foundation:
    """The stores of features come first, because the shared parts read them through protocols."""

    def __init__(self, externals: Externals, settings: Settings) -> None:
        ports, signer = externals.ports, externals.signer
        self.isolation = externals.isolation
        self.router = InProcessRouter()

        self.series_store = SeriesStore(ports, signer)
        self.visit_store = VisitStore(ports, signer)
        self.payment_records = payment_records(ports.documents, signer, ports.entropy)
        self.practice = Practice(ports, signer, settings.base_url)
        self.payment_accounts = AccountStore(
            ports, signer, {**externals.payment_providers, PRACTICE: self.practice}
        )
        self.sign_ins: SignIns | None = None
        self.identity_provider: IdentityProvider | None = None
        if externals.console is not None:
            self.identity_provider = externals.console.identity_provider
            self.sign_ins = SignIns(
                externals.console.members, signer, ports.clock, ports.entropy, self.series_store
            )
        members = None if self.sign_ins is None else ConsoleMembers(self.sign_ins)

        self.lines = Lines(ports.log.identity.partitions, settings.stream_coalesce_s)
        self.hub = Hub(
            ports.clock, settings.stream_clients_max, settings.stream_heartbeat_s, externals.meters
        )
        self.core = core = Core(
            ports,
            signer,
            settings,
            externals.meters,
            externals.tracer,
            notification=externals.notification,
            series_reader=self.series_store,
            online_sales=self.payment_accounts,
            announcer=Announcer(RefundChecks(self.payment_records, ports.clock), self.visit_store),
            actors=Actors(ports.access, members, DoorDevices(ports, signer)),
            on_progress=self.lines.moved,
        )
        people = externals.people or PeopleIndex(ports.queries, ports.vault, core.notes)
        self.people = PeopleWithMail(people, externals.notification, ports.queries)
