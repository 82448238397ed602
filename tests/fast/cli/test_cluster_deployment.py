"""Tests what `veltrix cluster deploy` and the routine commands do before Ansible runs."""

import tarfile
import zipfile
from pathlib import Path

import pytest

import veltrix
from tests.support.cluster.guide import PUBLIC_NAME, write_inputs
from tests.support.cluster.machines import NAMES
from veltrix.ops.setup.cluster_deployment.deployment import Deployment, PlaybookFailed, locked
from veltrix.ops.setup.cluster_files import credentials
from veltrix.ops.setup.cluster_files.passwords import Passwords

pytestmark = pytest.mark.extended

PACKAGE = f"veltrix-{veltrix.__version__}-py3-none-any.whl"
DEPLOY = ("deploy", *NAMES, "--package", PACKAGE)
ADDED = "Added early_failover = true to cluster/deployment.toml"


class Operator:
    """Runs commands with a stand-in for Ansible, which fails for the playbook `failing`."""

    def __init__(self, directory, run):
        self.directory, self._run = directory, run
        self.playbooks, self.failing = [], None
        self.settings = directory / "deployment.toml"

    def run(self, *arguments):
        result = self._run("cluster", *arguments)
        return result.returncode, " ".join(result.stderr.split())

    def run_ansible(self, playbook, _options):
        self.playbooks.append(playbook)
        if playbook == self.failing:
            raise PlaybookFailed

    def has_fence(self):
        with tarfile.open(self.directory / f"{NAMES[0]}.tar") as archive:
            return "etc/veltrix/postgres/pre_promote.py" in archive.getnames()

    def supply_certificate(self, name, days):
        authority = credentials.Credentials(self.directory.with_name("authority"))
        authority.create()
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(credentials, "CERTIFICATE_DAYS", days)
            (self.directory / "public.pem").write_bytes(authority.issue("site", [name])["tls.pem"])


@pytest.fixture
def operator(tmp_path, run_in_process, monkeypatch):
    operator = Operator(write_inputs(tmp_path / "cluster"), run_in_process)
    zipfile.ZipFile(tmp_path / PACKAGE, "w").close()
    monkeypatch.setattr(Deployment, "_run_ansible", operator.run_ansible)
    return operator


@pytest.mark.parametrize(
    ("name", "days", "reason"),
    [
        (PUBLIC_NAME, -0.5, "expired on"),
        ("example.org", 90, "is for example.org, not"),
        ("*.org", 90, "is for"),
    ],
)
def test_bad_certificate_stops_a_deployment_but_no_recovery(operator, name, days, reason):
    operator.supply_certificate(name, days)
    code, error = operator.run(*DEPLOY)
    assert (code, reason in error, operator.playbooks) == (2, True, [])
    for recovery in [("generate", *NAMES), (*DEPLOY, "--install-only"), ("replace", NAMES[0])]:
        code, warning = operator.run(*recovery)
        assert (code, reason in warning) == (0, True)


@pytest.mark.parametrize("name", [PUBLIC_NAME, "*.example.org"])
def test_valid_certificate_is_accepted(operator, name):
    operator.supply_certificate(name, 90)
    operator.settings.write_text("early_failover = true")
    assert operator.run(*DEPLOY) == (0, "")


@pytest.mark.parametrize(
    ("old", "new", "reason"),
    [
        ("[smtp]", '[smtp]\nsecurity = "tls"\nport = 2465', "at port 465"),
        ("[smtp]", "[smtp]\nport = 465", "at port 465"),
        ("[smtp]", '[smtp]\nmicrosoft_tenant = "acme"', "OAuth"),
        ("you@", "zoë@", "ASCII"),
    ],
)
def test_mails_that_alertmanager_cannot_send_are_omitted_with_the_reason(operator, old, new, reason):
    settings = operator.directory / "settings.toml"
    settings.write_text(settings.read_text().replace(old, new))
    code, warning = operator.run(*DEPLOY)
    assert (code, "Alertmanager sends no mails" in warning, reason in warning) == (0, True, True)
    assert b"smarthost" not in (operator.directory / f"{NAMES[0]}.tar").read_bytes()


def test_package_of_the_running_version_is_kept_until_a_deployment_succeeds(operator):
    running = operator.directory / "package/veltrix-9.0.0-py3-none-any.whl"
    running.parent.mkdir()
    running.touch()
    for failing, is_kept in (("deploy", True), (None, False)):
        operator.failing = failing
        operator.run(*DEPLOY)
        assert running.exists() == is_kept


def test_mistyped_host_can_be_corrected(operator):
    operator.failing = "inspect"
    assert operator.run("deploy", "a.intrenal", *DEPLOY[2:])[0] == 3
    operator.failing = None
    assert operator.run(*DEPLOY)[0] == 0


@pytest.mark.parametrize("command", [DEPLOY, (*DEPLOY, "--install-only"), ("generate", *NAMES, "--json")])
def test_new_cluster_gets_early_failover_and_the_command_says_so_once(operator, command):
    for is_new in (True, False):
        code, note = operator.run(*command)
        assert (code, ADDED in note) == (0, is_new)
        assert operator.settings.read_text() == "early_failover = true\n"
        assert operator.has_fence()


@pytest.mark.parametrize(
    "content",
    [b'ssh_user = "admin"', b"# early_failover = false", b"\xef\xbb\xbfearly_failover_silence_s = 3\r\n"],
)
def test_default_is_added_after_the_operators_own_settings(operator, content):
    operator.settings.write_bytes(content)
    assert ADDED in operator.run(*DEPLOY)[1]
    assert operator.settings.read_bytes().startswith(content)
    assert operator.run("deploy") == (0, "")
    assert operator.has_fence()


@pytest.mark.parametrize(
    ("text", "is_on"), [("early_failover=true", True), ('"early_failover" = false', False)]
)
def test_new_cluster_keeps_the_operators_choice(operator, text, is_on):
    operator.settings.write_text(text)
    assert operator.run(*DEPLOY) == (0, "")
    assert (operator.settings.read_text(), operator.has_fence()) == (text, is_on)


@pytest.mark.parametrize("command", [("deploy",), ("generate",), ("patch",), ("replace", NAMES[0])])
def test_existing_cluster_without_the_setting_stays_without_early_failover(operator, command):
    operator.run(*DEPLOY)
    operator.settings.unlink()
    assert operator.run(*command) == (0, "")
    assert (operator.settings.exists(), operator.has_fence()) == (False, False)


@pytest.mark.parametrize(("failing", "is_added"), [("inspect", False), ("deploy", True)])
def test_failed_command_names_the_default_if_it_has_added_it(operator, failing, is_added):
    operator.failing = failing
    code, error = operator.run(*DEPLOY)
    assert (code, ADDED in error, operator.settings.exists()) == (3, is_added, is_added)


def test_interrupted_change_goes_on_with_the_same_passwords(operator):
    operator.run(*DEPLOY)
    operator.failing = "deploy"
    assert operator.run("change-passwords")[0] == 3
    pending = Passwords.load(operator.directory / "secrets")
    operator.failing = None
    assert operator.run("change-passwords") == (0, "")
    assert Passwords.load(operator.directory / "secrets") == Passwords(pending.by_purpose, generation=1)


@pytest.mark.parametrize("command", ["change-passwords", "renew-certificates"])
def test_secrets_stay_while_redundancy_is_missing(operator, command):
    def secrets():
        return set(map(Path.read_bytes, (operator.directory / "secrets").iterdir()))

    operator.run(*DEPLOY)
    before, operator.failing = secrets(), "check"
    assert (operator.run(command)[0], secrets()) == (3, before)


def test_second_command_is_refused_while_the_first_runs(operator):
    with locked(operator.directory):
        assert "in use by another command" in operator.run(*DEPLOY)[1]
    assert operator.playbooks == []


@pytest.mark.parametrize(
    ("arguments", "problem"),
    [
        (("deploy", *NAMES), f"--package {PACKAGE}"),
        (("deploy", *NAMES, "--package", "cluster/backup.conf"), "is not the package"),
        (("patch", "--directory", "elsewhere"), "--directory"),
    ],
)
def test_missing_input_is_explained(operator, arguments, problem):
    code, error = operator.run(*arguments)
    assert problem in error
    assert (code, operator.playbooks) == (2, [])
