"""Checks which arguments `veltrix setup` needs on a new server."""

import pytest

from veltrix.ports.errors import Unavailable

PAST_THE_ARGUMENTS = "this test sets up no server"


@pytest.fixture(autouse=True)
def new_server(tmp_path, monkeypatch):
    """A machine without a configuration, on which the setup stops before its first change."""

    def refuse():
        raise Unavailable(PAST_THE_ARGUMENTS)

    monkeypatch.setattr("veltrix.config.model.SYSTEM_FILE", tmp_path / "veltrix.toml")
    monkeypatch.setattr("veltrix.ops.setup.server.plan.require_supported_machine", refuse)


def test_first_setup_needs_a_host_name(run_in_process):
    assert "DOMAIN" in run_in_process("setup").stderr


def test_first_setup_behind_another_proxy_needs_only_the_public_url(run_in_process):
    result = run_in_process("setup", "--set", "http.public_url=https://tickets.example.org")
    assert PAST_THE_ARGUMENTS in result.stderr
