"""Runs Veltrix with its defaults, on one machine or as a small cluster, and buys its tickets."""

from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory

from benchmarks import servers
from benchmarks.cluster import new_cluster
from benchmarks.compare.shop import CLUSTER, LANGUAGES, ONE_MACHINE, SENDER, post_order
from veltrix.lab.browsers.browser import Browser, ErrorPage
from veltrix.lab.browsers.pages import Result
from veltrix.lab.browsers.visit import Visit, Visitor, VisitorSettings
from veltrix.lab.cluster.local import ClusterError
from veltrix.lab.cluster.plan import LOOPBACK
from veltrix.lab.load.client import HttpClient, Target
from veltrix.lab.load.event import LoadEvent, publish_event, read_ledger
from veltrix.lab.load.options import SINGLES_ONLY, LoadOptions, Payment
from veltrix.lab.load.plan import Person
from veltrix.lab.rehearsal.commands import new_key
from veltrix.ops.setup.cluster_files.topology import Kind

_TICKET_TYPE = "standard"
_TIMEOUT_S = 300.0


@dataclass(frozen=True)
class VeltrixShop:
    name: str
    target: Target
    pids: Sequence[int]
    key: str

    def organizer(self) -> HttpClient:
        """Return a new API client with the organizer's key."""
        return HttpClient(self.target, self.key, _TIMEOUT_S, patience_s=_TIMEOUT_S)

    async def publish(self, slug: str, capacity: int) -> "VeltrixEvent":
        options = LoadOptions(
            url=self.target.base, capacity=capacity, waitlist=None, one_per_email=False, pools=1,
            mix=SINGLES_ONLY,
        )  # fmt: skip
        http = self.organizer()
        try:
            event = await publish_event(http, options, slug, Payment.FREE)
        finally:
            await http.close()
        return VeltrixEvent(self, event, VisitorSettings(slug, Random(), 0.0, None, None))


@dataclass(frozen=True)
class VeltrixEvent:
    shop: VeltrixShop
    event: LoadEvent
    visitor_settings: VisitorSettings

    async def order(self, http: HttpClient, person: Person) -> None:
        order = {
            "contact": {"name": person.name, "email": person.email, "locale": person.locale},
            "seats": [{"category": _TICKET_TYPE}],
        }
        headers = {
            "Authorization": f"Bearer {self.shop.key}",
            "Idempotency-Key": person.email,
            "Prefer": "wait=60",
        }
        await post_order(http, f"/v1/events/{self.event.rules.event}/registrations", order, headers)

    async def buy(self, browser: Browser, person: Person) -> bool:
        visit = Visit(0, self.event, LANGUAGES, 1, _TICKET_TYPE, is_impatient=False, person=person)
        await Visitor(visit, browser, self.visitor_settings).run()
        if visit.result not in (Result.TICKET, Result.SOLD_OUT, Result.TOO_LATE):
            raise ErrorPage(f"{visit.result}: {visit.detail}")
        return visit.result is Result.TICKET

    async def ticket_holders(self) -> list[str]:
        http = self.shop.organizer()
        try:
            orders = await read_ledger(http, self.event.rules.event)
        finally:
            await http.close()
        return [order.email for order in orders if order.status == "confirmed" for _ in order.items]


def _settings(smtp_port: int) -> dict[str, str]:
    return {
        "VELTRIX_NOTIFICATION_CHANNEL": "smtp",
        "VELTRIX_NOTIFICATION_SENDER": SENDER,
        "VELTRIX_SMTP_HOST": LOOPBACK,
        "VELTRIX_SMTP_PORT": str(smtp_port),
        "VELTRIX_SMTP_SECURITY": "none",
        "VELTRIX_SMTP_HELLO_NAME": "tickets.example.org",
        "VELTRIX_ALERTS_PROBE_PUBLIC_URL": "false",
    }


@contextmanager
def one_machine(directory: Path, smtp_port: int) -> Iterator[VeltrixShop]:
    """Run `veltrix serve` on new data below `directory`."""
    with servers.veltrix(directory, settings=_settings(smtp_port)) as server:
        assert server.key is not None
        yield VeltrixShop(ONE_MACHINE, Target.of(server.url), [server.pid], server.key)


@contextmanager
def small_cluster(directory: Path, smtp_port: int) -> Iterator[VeltrixShop]:
    """Run a new cluster of the profile `small` below `directory`."""
    with ExitStack() as stack:
        home = Path(stack.enter_context(TemporaryDirectory(prefix="cluster-", dir=directory)))
        cluster = replace(new_cluster("small", home, has_engine_host=False), variables=_settings(smtp_port))
        stack.callback(cluster.remove)
        stack.callback(cluster.down)
        try:
            cluster.up()
        except ClusterError:  # a step has timed out on a busy machine; the second call continues from there
            cluster.up()
        target = Target.of(cluster.plan.endpoints(Kind.REGISTRATION, "http")[0])
        pids = [process.pid for process in cluster.registry.find_all("*").values()]
        yield VeltrixShop(CLUSTER, target, pids, new_key(cluster))
