"""Output and exit code of `veltrix audit`, which replays the command log and compares the result with the
ledger (the stored state).
"""

import pytest

from veltrix.ops import stores
from veltrix.ops.audit import AuditReport, Difference
from veltrix.ops.vault_audit import VaultReport


@pytest.fixture
def run_audit(run_in_process, tmp_path, monkeypatch):
    """A function that runs `veltrix audit` with a prepared audit report."""
    data = tmp_path / ".local/share/veltrix"
    data.mkdir(parents=True)
    (data / "log.db").touch()

    def run(report, *arguments):
        async def audit(config, step):
            assert config.data.directory == data
            step("Replaying", report.commands, report.commands)
            return report

        monkeypatch.setattr(stores, "audit", audit)
        return run_in_process("audit", *arguments)

    return run


def test_matching_ledger_prints_summary_and_passes(run_audit):
    result = run_audit(AuditReport(partitions=1, commands=12_345, rows={"events": 2, "seats": 7_000}))
    replayed, compared, verdict = result.stdout.splitlines()
    assert replayed.startswith("Replayed 12,345 commands of 1 partition(s) in ")
    assert compared == "Compared 2 events, 7,000 seats"
    assert verdict == "VERDICT PASS: the ledger matches the log"
    assert (result.returncode, result.stderr) == (0, "")


def test_difference_prints_both_rows_verbatim_and_fails(run_audit):
    report = AuditReport(
        partitions=1,
        commands=3,
        quarantined=1,
        difference=Difference("seats", "seats('evt_1', 7, '[bold]taken')", replay=None),
        reason="ledger and replay differ in table seats",
    )
    result = run_audit(report)
    assert "1 quarantined" in result.stdout
    assert "  ledger: seats('evt_1', 7, '[bold]taken')\n  replay: (no such row)\n" in result.stdout
    assert result.stdout.endswith("VERDICT FAIL: ledger and replay differ in table seats\n")
    assert result.returncode == 1


def test_empty_ledger_is_reported_as_empty(run_audit):
    assert "Compared nothing: the ledger is empty" in run_audit(AuditReport()).stdout


def test_skipped_key_vault_check_is_reported_and_left_out_of_verdict(run_audit):
    output = run_audit(AuditReport(vault=VaultReport(skipped="vault.db does not exist"))).stdout
    assert output.endswith("not checked: vault.db does not exist\nVERDICT PASS: the ledger matches the log\n")
