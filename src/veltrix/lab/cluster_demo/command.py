"""Starts the demo's cluster with its monitoring, runs the sale, and stops everything."""

from __future__ import annotations

import asyncio
import os
import shutil
import sys
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Final

from rich.console import Console

from veltrix.domain.identifiers import partition_of
from veltrix.lab.cluster.local import PLAN_FILE, ClusterError, LocalCluster
from veltrix.lab.cluster.monitoring import PROMETHEUS, Monitoring
from veltrix.lab.cluster.plan import Profile
from veltrix.lab.cluster.tools import Tools
from veltrix.lab.cluster_demo import watching
from veltrix.lab.cluster_demo.recording import Recording
from veltrix.lab.cluster_demo.report import REPORT_FILE, write_report
from veltrix.lab.cluster_demo.sale import RUSH_BROWSERS, Sale
from veltrix.lab.cluster_demo.view import View
from veltrix.lab.rehearsal.commands import ORGANIZER, new_sign_in_path
from veltrix.lab.rehearsal.faults import FaultContext
from veltrix.lab.rehearsal.interruptions import in_thread, run_and_clean_up
from veltrix.lab.rehearsal.journeys import open_free_event, open_paid_event
from veltrix.lab.rehearsal.measures import OffsetWatcher
from veltrix.lab.rehearsal.stage import Stage, set_up_stage
from veltrix.ops.setup.cluster_files.topology import SERVICES, Kind

DIRECTORY: Final = Path("var/demo-cluster")
_PROGRAM: Final = os.path.relpath(Path(sys.executable).with_name("veltrix"))
_SLUG: Final = "concert"


class ClusterDemo:
    """One run of the demo, on a new cluster that replaces that of the last run."""

    def __init__(self, tools: Tools, console: Console) -> None:
        self._console = console
        self._cluster = _new_cluster(tools)
        self._monitoring = Monitoring(self._cluster)
        self._recording = Recording()
        self._view = View(self._cluster.plan, self._recording, console)

    def run(self) -> bool:
        """Return whether the demo passed. In a terminal, the cluster stays up until a signal arrives."""
        try:
            run_and_clean_up(self._run(), self._stop)
        except KeyboardInterrupt:
            if not self._recording.verdict:
                raise
        except ExceptionGroup as errors:
            raise errors.exceptions[0] from None
        self._print_result()
        return not self._recording.failures

    async def _run(self) -> None:
        recording = self._recording
        recording.announce("Starting three nodes each of etcd, Kafka and PostgreSQL, and the services")
        recording.note("Early failover of PostgreSQL is on, as in a newly deployed cluster")
        async with asyncio.TaskGroup() as group:
            tasks = [group.create_task(self._view.run())]
            async with set_up_stage(self._cluster, recording.show_progress, RUSH_BROWSERS) as stage:
                free_event, paid_event = await self._open_shop(stage)
                deciders = self._cluster.plan.nodes_of(Kind.PROCESSING)
                offsets = OffsetWatcher(deciders, interval_s=watching.INTERVAL_S)
                context = FaultContext(stage.cluster, [partition_of(free_event)], offsets)
                watchers = (
                    offsets.watch(),
                    watching.watch_nodes(context, recording),
                    watching.watch_brokers(context, recording),
                    watching.watch_prometheus(stage.client, self._monitoring.url(PROMETHEUS), recording),
                )
                tasks += map(group.create_task, watchers)
                try:
                    await self._play(stage, Sale(stage, free_event, paid_event, context, recording))
                finally:
                    for task in tasks:
                        task.cancel()

    async def _open_shop(self, stage: Stage) -> tuple[str, str]:
        """Start the monitoring, and show its address. Open a free and a paid event, and return their ids."""
        recording = self._recording
        recording.announce("Starting the monitoring, and opening two events")
        problems, _, free_event, paid_event = await asyncio.gather(
            in_thread(self._monitoring.up, recording.show_progress),
            self._note_sign_in_link(stage),
            open_free_event(stage, slug="open-day", title="Open day"),
            open_paid_event(stage, slug=_SLUG, title="The show must go on"),
        )
        if problems:
            raise ClusterError(problems[0])
        recording.hints = {
            "Shop": f"{stage.url}/e/{ORGANIZER}/{_SLUG}",
            "Graphs": self._monitoring.graphs_url(),
            "Mails": f"not sent, but written to {DIRECTORY}/spool",
        }
        for label, hint in recording.hints.items():
            recording.note(f"{label}: {hint}")
        return free_event, paid_event

    async def _note_sign_in_link(self, stage: Stage) -> None:
        """Log a new link that signs in to the console. The live view would break the link into two lines."""
        path = await asyncio.to_thread(new_sign_in_path, stage.cluster)
        self._recording.note(f"Console: {stage.url}{path}")

    async def _play(self, stage: Stage, sale: Sale) -> None:
        """Run the sale and write the report. In a terminal, then keep the cluster up for the user."""
        recording = self._recording
        await sale.play()
        write_report(recording, DIRECTORY)
        if recording.failures or not sys.stdout.isatty():
            return
        self._print_result()
        await self._note_sign_in_link(stage)
        broker = recording.leader(Kind.KAFKA)
        recording.hints["Kill a node"] = f"{_PROGRAM} cluster kill {broker} -d {DIRECTORY}"
        recording.hints["Revive all"] = f"{_PROGRAM} cluster up -d {DIRECTORY}"
        recording.announce("Passed. Your turn: buy a ticket, and kill a node from another terminal")
        await sale.sell(recording.rate_per_s / 10)  # leaves the cores to the user
        recording.announce("The simulated buyers have left")
        await asyncio.Event().wait()

    def _print_result(self) -> None:
        self._view.print_result()
        report = self._cluster.directory / REPORT_FILE
        self._console.print(f"\nReport: {report.as_uri()}", markup=False, soft_wrap=True)

    def _stop(self) -> None:
        """Stop quickly. Only PostgreSQL ends gracefully, because it has shared memory to release."""
        cluster = self._cluster
        with suppress(OSError):  # the terminal may be gone
            sys.stderr.write("Stopping the cluster\n")
        cluster.kill(cluster.plan.nodes_of(*SERVICES, Kind.KAFKA))
        cluster.stop(cluster.plan.nodes_of(Kind.POSTGRES))
        cluster.kill(cluster.plan.nodes)
        self._monitoring.down()
        cluster.down()


def _new_cluster(tools: Tools) -> LocalCluster:
    directory = DIRECTORY.resolve()
    if (directory / PLAN_FILE).exists():
        previous = LocalCluster.open(directory, tools)
        if previous.is_running:
            raise ClusterError(
                "the cluster of another demo is running", f"{_PROGRAM} cluster down -d {DIRECTORY}"
            )
        previous.remove()
        shutil.rmtree(directory, ignore_errors=True)
    cluster, _ = LocalCluster.create(directory, tools, Profile.HA)
    # On few cores, TLS handshakes keep the brokers from their heartbeats, and prolong the start.
    plan = replace(cluster.plan, is_secured=False, has_early_failover=True)
    plan.write(directory / PLAN_FILE)
    return replace(cluster, plan=plan)
