"""`veltrix serve`, `key` and `audit` as real processes on a real data directory."""

import json
import os
import pty
import re
import signal
import socket
import subprocess
import sys
import urllib.request
from pathlib import Path

import pytest

from tests.support.cli.console import environment, veltrix
from tests.support.clock import HANG_TIMEOUT_S


class ServeProcess:
    """A `veltrix serve` process; standard error is read line by line as its log."""

    def __init__(self, home, *arguments, **variables):
        self.process = subprocess.Popen(
            [sys.executable, "-m", "veltrix", "serve", "--port", "0", *arguments],
            env=environment(home, **variables),
            cwd=home,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            encoding="utf-8",
        )
        self.log = []
        self.url = self.wait_for_log("serving")["url"]

    def wait_for_log(self, message):
        """Wait for the log line with this message, and return it."""
        assert self.process.stderr is not None
        for line in self.process.stderr:
            self.log.append(json.loads(line))
            if self.log[-1]["message"] == message:
                return self.log[-1]
        raise AssertionError(f"ended without {message!r}: {self.log}")

    def stop(self, signal_number=signal.SIGTERM):
        """Send a signal, and return the exit code and standard output."""
        self.process.send_signal(signal_number)
        out, errors = self.process.communicate(timeout=HANG_TIMEOUT_S)
        self.log += [json.loads(line) for line in errors.splitlines()]
        return self.process.returncode, out


@pytest.fixture
def start_server(tmp_path):
    """Yield a function that starts servers, and kill any that remain after the test."""
    started = []

    def start(*arguments, **variables):
        started.append(ServeProcess(tmp_path, *arguments, **variables))
        return started[-1]

    yield start
    for server in started:
        if server.process.poll() is None:
            server.process.kill()
        server.process.communicate()


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
@pytest.mark.alike  # only the first case runs without --full
def test_serve_without_a_terminal_prints_only_json_logs(start_server, number):
    platform = start_server()
    with urllib.request.urlopen(f"{platform.url}/livez", timeout=HANG_TIMEOUT_S) as response:
        assert response.status == 200
    link = platform.wait_for_log("sign_in_link")["url"]
    code, out = platform.stop(number)
    assert (code, out) == (0, "")
    assert link.startswith(f"{platform.url}/console/sign-in/"), "the first owner needs it"
    assert [line["message"] for line in platform.log if line["service"] == "serve"][-1] == "stopping"
    assert {"time", "level", "service", "message"} <= platform.log[0].keys()


def test_metrics_are_served_as_prometheus_text_and_openmetrics(start_server):
    platform = start_server()
    with urllib.request.urlopen(f"{platform.url}/metrics", timeout=HANG_TIMEOUT_S) as response:
        assert response.headers["content-type"].startswith("text/plain")
        assert b"veltrix_terms_held 1.0\n" in response.read()
    request = urllib.request.Request(
        f"{platform.url}/metrics", headers={"accept": "application/openmetrics-text;version=1.0.0"}
    )
    with urllib.request.urlopen(request, timeout=HANG_TIMEOUT_S) as response:
        assert response.headers["content-type"].startswith("application/openmetrics-text")


def test_metrics_show_usage_and_limit_of_every_bounded_resource(start_server):
    platform = start_server(VELTRIX_TRACING_ENDPOINT="http://127.0.0.1:9")
    with urllib.request.urlopen(f"{platform.url}/metrics", timeout=HANG_TIMEOUT_S) as response:
        page = response.read().decode()
    registration = {
        "connections",
        "held_requests",
        "undecided_commands",
        "stream_clients",
        "client_addresses",
    }
    processing = {"relay_buffer_facts", "feed_queue_batches"}
    expected_bounds = registration | processing | {"mails_in_flight", "webhooks_in_flight", "spans_waiting"}
    for metric in ("veltrix_bound_used", "veltrix_bound_max"):
        assert set(re.findall(rf'{metric}{{bound="(\w+)"}}', page)) == expected_bounds


def test_low_open_file_limit_is_logged_with_a_remedy(start_server):
    platform = start_server(
        VELTRIX_HTTP_PROCESSES="0",
        VELTRIX_HTTP_HELD_REQUESTS_MAX="1000000",
        VELTRIX_HTTP_STREAMS_MAX="1000000",
    )
    remark = platform.wait_for_log("configuration_remark")["remark"]
    assert "http.held_requests_max + http.streams_max = 2,000,000" in remark
    assert "ulimit -n" in remark


def test_serve_on_a_terminal_prints_a_banner_and_stops_on_ctrl_c(tmp_path):
    master_fd, slave_fd = pty.openpty()
    script = str(Path(sys.executable).with_name("veltrix"))  # not on PATH, as in a checkout
    process = subprocess.Popen(
        [script, "serve", "--port", "0", "--data", str(tmp_path / "data")],
        env=environment(tmp_path, TERM="xterm", NO_COLOR="1", COLUMNS="300", PATH="/usr/bin:/bin"),
        stdin=slave_fd,
        stdout=slave_fd,
        stderr=slave_fd,
        start_new_session=True,
    )
    os.close(slave_fd)
    text = b""
    while b"Ctrl-C" not in text:
        text += os.read(master_fd, 65_536)
    process.send_signal(signal.SIGINT)
    while True:
        try:
            text += os.read(master_fd, 65_536)
        except OSError:  # Linux raises EIO once the other end is closed
            break
    os.close(master_fd)
    assert process.wait(timeout=HANG_TIMEOUT_S) == 0
    page = re.sub(r"\x1b\[\d*m", "", text.decode())
    url = re.search(r"Pages +(http://127\.0\.0\.1:\d+)\r\n", page)
    assert url is not None, page
    assert f"{url[1]}/docs" in page
    assert f"{url[1]}/metrics" in page
    assert re.search(rf"Data +{re.escape(str(tmp_path))}/data\r\n", page)
    assert f"written to {tmp_path}/data/spool, not sent" in page
    assert f" {script} key create --organizer acme --data {tmp_path}/data" in page
    assert page.rstrip().endswith("Stopped.")
    assert "uvicorn" not in page
    assert "Traceback" not in page


def test_port_in_use_exits_with_code_3_and_a_remedy(tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = str(listener.getsockname()[1])
        result = veltrix(tmp_path, "serve", "--port", port)
    assert result.returncode == 3
    assert port in result.stderr
    assert "0 takes a free one" in result.stderr
    assert "Traceback" not in result.stderr


def test_data_directory_in_use_exits_with_code_3_even_on_the_same_port(tmp_path, start_server):
    platform = start_server("--data", str(tmp_path / "data"))
    for port in ("0", platform.url.rpartition(":")[2]):
        result = veltrix(tmp_path, "serve", "--port", port, "--data", str(tmp_path / "data"))
        assert result.returncode == 3
        assert f"data directory {tmp_path / 'data'} is in use" in result.stderr
        assert "Traceback" not in result.stderr


def test_file_as_data_directory_exits_with_code_3(tmp_path):
    (tmp_path / "data").write_text("", encoding="utf-8")
    for data in ("data", "data/below"):
        result = veltrix(tmp_path, "serve", "--port", "0", "--data", data)
        assert result.returncode == 3, result.stderr
        assert str(tmp_path / "data") in result.stderr
        assert "Traceback" not in result.stderr


def test_key_create_and_audit_work_while_the_platform_runs(run_in_process, start_server):
    platform = start_server()
    created = json.loads(run_in_process("key", "create", "--organizer", "acme", "--json").stdout)
    request = urllib.request.Request(
        f"{platform.url}/v1/events", headers={"authorization": f"Bearer {created['key']}"}
    )
    with urllib.request.urlopen(request, timeout=HANG_TIMEOUT_S) as response:
        assert json.load(response)["items"] == []
    audited = run_in_process("audit", "--json")
    assert audited.returncode == 0, audited.stderr
    assert json.loads(audited.stdout)["verdict"] == "PASS"
    text_audit = run_in_process("audit")
    assert text_audit.stdout.rstrip().endswith(
        "VERDICT PASS: the ledger matches the log; the journal balances; "
        "personal data and invoices can be decrypted"
    )


def test_second_interrupt_exits_immediately_with_code_130(tmp_path):
    script = """
import asyncio
from veltrix.cli.serve import run_until_signal

async def platform():
    print("up", flush=True)
    try:
        await asyncio.Event().wait()
    finally:
        print("draining", flush=True)
        await asyncio.Event().wait()

run_until_signal(platform(), lambda second: print("stopping", second, flush=True))
"""
    process = subprocess.Popen(
        [sys.executable, "-c", script], env=environment(tmp_path), stdout=subprocess.PIPE, text=True
    )
    assert process.stdout is not None
    for expected, signal_number in (
        ("up", signal.SIGINT),
        ("draining", signal.SIGTERM),
        (None, signal.SIGINT),
    ):
        while expected is not None and process.stdout.readline() != f"{expected}\n":
            pass
        process.send_signal(signal_number)
    out, _ = process.communicate(timeout=HANG_TIMEOUT_S)
    assert process.returncode == 130
    assert out.endswith("stopping True\n")
