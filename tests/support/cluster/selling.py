"""A local cluster with two processes of each service, a Stripe double, and a client that buys tickets."""

import asyncio
import email
import email.policy
import json
import subprocess
import sys
from dataclasses import dataclass

from tests.payment_doubles import stripe
from tests.support.cluster.console import COMMAND_S
from veltrix.lab.cluster.local import LocalCluster
from veltrix.lab.rehearsal.shop import Shop
from veltrix.ops.setup.cluster_files.topology import Kind


@dataclass
class ClusterShop:
    """A cluster, a fake Stripe account and one organizer's API client.

    A `link` is an order's secret token.
    """

    cluster: LocalCluster
    double: stripe.StripeDouble
    """The fake Stripe."""
    shop: Shop

    async def pay(self, links):
        """Pay by card through the first link, and return the fake provider's payment.

        `links` are all the registrations that this payment covers. Waits until each is confirmed.
        """
        payment = await self.open_checkout(links)
        assert self.double.pay(payment.id)
        await self.shop.wait_for_status("confirmed", links)
        return payment

    async def open_checkout(self, links):
        """Open a checkout, and return the fake Stripe's payment, whose id ends the checkout's URL."""
        return self.double.payments[(await self.shop.open_checkout(links[0])).rpartition("/")[2]]

    async def id_of(self, link):
        return (await self.shop.registration(link))["id"]

    async def invoices(self, link):
        """The numbers of an order's invoices and credit notes."""
        page = await self.shop.call("GET", f"/v1/registrations/{link}/invoices", public=True)
        return [invoice["number"] for invoice in page["items"]]

    async def until(self, condition, failure):
        """Wait until `condition()` is true. `failure` is the error message for a timeout."""

        async def attempt():
            return condition()

        return await self.shop.poll_until(attempt, failure)

    def mails_to(self, address):
        spool = self.cluster.directory / "spool"
        files = sorted(spool.rglob("*.eml"), key=lambda file: file.stat().st_mtime_ns)
        raw = [content for file in files if address.encode() in (content := file.read_bytes())]
        mails = [email.message_from_bytes(content, policy=email.policy.default) for content in raw]
        return [mail for mail in mails if mail["to"].addresses[0].addr_spec == address]

    async def apply_to_nodes(self, action, *kinds):
        """Call a method of the cluster for all nodes of these kinds."""
        await asyncio.to_thread(action, self.cluster.plan.nodes_of(*kinds))

    async def veltrix(self, *arguments):
        """Run a `veltrix` command, and return its exit code and JSON output."""
        return await asyncio.to_thread(run_veltrix, self.cluster, *arguments)


def run_veltrix(cluster, *arguments):
    options = ("--config", cluster.directory / "veltrix.toml")
    if arguments[0] == "top":
        options = ("--directory", cluster.directory)
    result = subprocess.run(
        [sys.executable, "-m", "veltrix", *arguments, "--json", *map(str, options)],
        capture_output=True,
        text=True,
        check=False,
        timeout=COMMAND_S,
        env=cluster.launcher.launch(cluster.plan.nodes_of(Kind.REGISTRATION)[0]).environment,
    )
    assert result.stdout, result.stderr
    return result.returncode, json.loads(result.stdout)
