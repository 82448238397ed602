"""Measures a large on-sale: very many browsers for few tickets, behind nginx with the shipped configuration.

Meanwhile this process sends probe requests: to the console, for a check-in and for another event. The
browsers run in a separate `veltrix load` process, so that they do not delay the probes.
"""

import asyncio
import itertools
import json
import os
import re
import secrets
import shutil
import socket
import subprocess
import sys
import time
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import Any
from urllib.parse import urlsplit

import httpx

from benchmarks import servers
from benchmarks.console import signed_in
from benchmarks.doors import CheckInResult, open_phone
from benchmarks.events import create_filled_event, request_json
from benchmarks.metrics import scrape_blocking
from benchmarks.servers import ROOT, Server
from veltrix.app.process import raise_file_limit
from veltrix.lab.browsers.costs import ProcessTree, can_measure
from veltrix.lab.load.client import ClientError

_FANS_FOR_A_TICKET = 50
_PROBE_PAUSE_S = 0.25
_TIMEOUT_S = 300
_START_S = 30.0
_ROUTE = re.compile(r'route="([^"]*)",method="([^"]*)"')
_OUR_ROUTES = re.compile(r"/console|/door|/metrics|/v1/events|/e/\{organizer\}")

Probe = Callable[[], Awaitable[object]]


@dataclass
class OnSale:
    """The results of the on-sale.

    `load` is the report of `veltrix load`. `probes` holds the start time and duration of each probe, by name.
    """

    within_s: float
    load: dict[str, Any] = field(default_factory=dict)
    reached: Counter[str] = field(default_factory=Counter)
    probes: dict[str, list[tuple[float, float]]] = field(default_factory=dict)
    failed_probes: Counter[str] = field(default_factory=Counter)
    cpu_s: dict[str, float] = field(default_factory=dict)
    peak_memory_bytes: int = 0

    def rows(self) -> list[tuple[str, str, str]]:
        """Return the table rows: what, value, remark."""
        people, browsers = self.load["people"], self.load["browsers"]
        sent = sum(tally["requests"] for tally in browsers["requests"].values())
        cpu_us = {name: used_s / people * 1e6 for name, used_s in self.cpu_s.items()}
        generator_us = browsers["generator_cpu_us_per_person"]
        rows = [
            (
                f"{people:,} browsers within {self.within_s:g} s behind nginx, all see their result after",
                f"{browsers['all_seen_s']:.1f} s",
                f"VERDICT {self.load['verdict']} {self.load['note']}",
            )
        ]
        for name, result in browsers["results"].items():
            waited = ", ".join(f"{key} {result['waited'][f'{key}_ms']:,.0f}" for key in ("p50", "p99", "max"))
            rows.append((f"  {name.replace('_', ' ')}", f"{result['count']:,}", f"waited {waited} ms"))
        rows += [
            ("peak memory of Veltrix", f"{self.peak_memory_bytes / 2**20:,.0f} MiB", "goal: below 2,048 MiB"),
            (
                "CPU of Veltrix for each person",
                f"{cpu_us['veltrix']:,.0f} µs",
                f"nginx {cpu_us['nginx']:,.0f} µs, generator {generator_us:,.0f} µs",
            ),
            ("requests that reached Veltrix", f"{self.reached.total():,}", f"of {sent:,}"),
            *((f"  {route}", f"{count:,}", "") for route, count in self.reached.most_common()),
        ]
        return rows + [self._probe_row(name) for name in self.probes]

    def _probe_row(self, name: str) -> tuple[str, str, str]:
        began_s = self.load["began_unix_s"]
        ended_s = began_s + self.load["browsers"]["all_seen_s"]
        times_ms = sorted(
            took_s * 1e3 for at_s, took_s in self.probes[name] if began_s <= at_s + took_s and at_s <= ended_s
        )
        if self.failed_probes[name] or not times_ms:
            return f"meanwhile, {name}", "failed", f"{self.failed_probes[name]} of {len(self.probes[name])}"
        remark = (
            f"p99 {times_ms[len(times_ms) * 99 // 100]:,.0f}, max {times_ms[-1]:,.0f} ms of {len(times_ms)}"
        )
        return f"meanwhile, {name}", f"p50 {median(times_ms):,.0f} ms", remark


async def measure(
    directory: Path | None, settings: Mapping[str, str], fans: int, within_s: float, typing_s: float
) -> OnSale:
    """Start Veltrix and nginx, and sell one ticket for every 50 people."""
    assert can_measure(), "this system does not tell the CPU time of other processes"
    sale, port = OnSale(within_s), _free_port()
    proxy_url = f"http://127.0.0.1:{port}"
    proxy_settings = {
        "VELTRIX_HTTP_PUBLIC_URL": proxy_url,
        "VELTRIX_HTTP_TRUSTED_PROXIES": "127.0.0.1/32",
        **settings,
    }
    async with AsyncExitStack() as stack:
        veltrix = stack.enter_context(servers.veltrix(directory, settings=proxy_settings))
        nginx_pid = await stack.enter_async_context(_nginx(directory, port, urlsplit(veltrix.url).netloc))
        probes = await _probes(stack, veltrix, proxy_url)
        for probe in probes.values():  # the first request compiles templates
            await probe()
        trees = {"veltrix": ProcessTree(veltrix.pid), "nginx": ProcessTree(nginx_pid)}
        reached, cpu_s = _requests(veltrix), {name: tree.cpu_s() for name, tree in trees.items()}
        probing = [asyncio.create_task(_repeat(sale, name, probe)) for name, probe in probes.items()]
        try:
            sale.load = await _load(veltrix, proxy_url, fans, within_s, typing_s)
        finally:
            for task in probing:
                task.cancel()
            await asyncio.gather(*probing, return_exceptions=True)
        sale.cpu_s = {name: tree.cpu_s() - cpu_s[name] for name, tree in trees.items()}
        sale.peak_memory_bytes = trees["veltrix"].peak_memory_bytes()
        sale.reached = _requests(veltrix) - reached
    return sale


async def _load(
    veltrix: Server, proxy_url: str, fans: int, within_s: float, typing_s: float
) -> dict[str, Any]:
    assert veltrix.platform is not None
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-m", "veltrix", "load", veltrix.url, "--browsers", f"--proxy={proxy_url}",
        f"--api-key={veltrix.key}", f"--registrants={fans}", f"--over={within_s}", f"--typing={typing_s}",
        f"--capacity={max(1, fans // _FANS_FOR_A_TICKET)}", "--waitlist=0", "--pools=1", "--payment=door",
        "--singles-only", f"--timeout={_TIMEOUT_S}", f"--spool={veltrix.platform.spool}", "--json",
        stdout=subprocess.PIPE,
    )  # fmt: skip
    output, _ = await process.communicate()
    assert output, f"veltrix load ended with exit code {process.returncode}"
    report: dict[str, Any] = json.loads(output)
    assert not process.returncode, report.get("error") or {
        name: check for name, check in report["checks"].items() if check["breaches"]
    }
    return report


def _requests(veltrix: Server) -> Counter[str]:
    """Return the requests by route, without those that only this benchmark and the checks make."""
    counts: Counter[str] = Counter()
    for name, labels, value in scrape_blocking(veltrix.url).samples:
        route = _ROUTE.search(labels) if name == "veltrix_http_requests_total" else None
        if route and not _OUR_ROUTES.match(route[1]):
            counts[f"{route[2]} {route[1]}"] += round(value)
    return counts


async def _probes(stack: AsyncExitStack, veltrix: Server, proxy_url: str) -> dict[str, Probe]:
    """Return the probes by name. All of them go through the proxy."""
    proxied, organizer = replace(veltrix, url=proxy_url), veltrix.http()
    event = await create_filled_event(organizer, "other", 500)
    exported = await organizer.request("GET", f"/v1/events/{event}/export?by=seat")
    tickets = itertools.cycle([json.loads(line)["ticket"] for line in exported.body.splitlines()])
    link = (await request_json(organizer, "POST", f"/v1/events/{event}/doors"))["url"]
    phone = await open_phone(CheckInResult(1, 0.0), proxied, event, link[link.index("/door/") :])
    for client in (organizer, phone.scans, phone.lists):
        stack.push_async_callback(client.close)
    member = await stack.enter_async_context(signed_in(proxied))
    visitor = await stack.enter_async_context(httpx.AsyncClient(base_url=proxy_url, timeout=_TIMEOUT_S))

    async def open_console() -> None:
        (await member.get("/console")).raise_for_status()

    async def order() -> None:
        key = secrets.token_hex(16)
        body = {"contact": {"name": "Ada", "email": f"{key}@example.org"}, "seats": [{"category": "std"}]}
        (await visitor.get("/e/bench/other")).raise_for_status()
        headers = {"Idempotency-Key": key, "Prefer": "wait=60"}
        (
            await visitor.post(f"/v1/events/{event}/registrations", json=body, headers=headers)
        ).raise_for_status()

    return {
        "the console's list of events": open_console,
        "a scan at the door": lambda: phone.scan([(0.0, next(tickets))]),
        "another event's page and an order": order,
    }


async def _repeat(sale: OnSale, name: str, probe: Probe) -> None:
    times = sale.probes[name] = []
    while True:
        began_s = time.time()
        try:
            await probe()
        except (httpx.HTTPError, ClientError, ValueError, KeyError) as error:
            sys.stderr.write(f"{name}: {error!r}\n")
            sale.failed_probes[name] += 1
        times.append((began_s, time.time() - began_s))
        await asyncio.sleep(_PROBE_PAUSE_S)


def _free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return int(listener.getsockname()[1])


def nginx_configuration(home: Path, port: int, backend: str) -> str:
    """Return the shipped configuration for this machine: other ports and directories, and no TLS."""
    shipped = (ROOT / "deploy/proxies/nginx.conf").read_text(encoding="utf-8")
    for pattern, replacement in {
        r"127\.0\.0\.1:8080": backend,
        r"listen 80;": f"listen unix:{home}/redirect;",
        r"listen 443 ssl http2": f"listen 127.0.0.1:{port} backlog=4096",
        r"ssl_certificate\w* [^;]*;": "",
        r"proxy_cache_path \S+": f"proxy_cache_path {home}/cache",
    }.items():
        shipped, count = re.subn(pattern, replacement, shipped)
        assert count, f"the shipped configuration has no {pattern}"
    files = min(raise_file_limit() or 100_000, 100_000)
    # The browsers fill one process's limit on open files, and nginx needs two files for each waiting browser.
    # With only two workers, nginx would come close to their limits, and then close connections.
    workers = max(4, os.cpu_count() or 1)
    temporary = "".join(
        f"{kind}_temp_path {home}/{kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
    )
    user = "" if os.geteuid() else "user root;"  # or else its workers may not use the directory
    return (
        f"daemon off; {user} pid {home}/pid; error_log stderr; worker_processes {workers};\n"
        f"events {{ worker_connections {files}; }}\nhttp {{ access_log off; {temporary}\n{shipped}}}\n"
    )


@asynccontextmanager
async def _nginx(directory: Path | None, port: int, backend: str) -> AsyncIterator[int]:
    """Run nginx, and yield its process id."""
    program = shutil.which("nginx") or shutil.which("nginx", path=f"/usr/sbin:{ROOT}/.engines/bin")
    assert program, "nginx is not installed: run `make tools SOME=nginx`"
    with TemporaryDirectory(prefix="veltrix-nginx-", dir=directory) as name:
        configuration = Path(name) / "nginx.conf"
        configuration.write_text(nginx_configuration(Path(name), port, backend), encoding="utf-8")
        process = await asyncio.create_subprocess_exec(program, "-c", configuration, "-e", "stderr")
        try:
            async with asyncio.timeout(_START_S):
                while not (Path(name) / "pid").exists():  # it listens by then
                    assert process.returncode is None, "nginx did not start"
                    await asyncio.sleep(0.05)
            yield process.pid
        finally:
            if process.returncode is None:
                process.terminate()
            await process.wait()
