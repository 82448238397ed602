"""Tests `veltrix vault check` and `recover`, which find lost invoice keys and copy them from a backup.

The vault stores a key for each encrypted payload. Keys of personal data are never recovered.
"""

import json
from uuid import UUID

from tests.support.e2e.running import person
from tests.support.invoices.business import ADDRESS, SELLER, TAXED_EVENT
from veltrix.adapters.sqlite import SqliteLedger, SqliteVault


async def create_invoiced_order(platform):
    """Return a new registration that has an invoice, and an API key."""
    _, created = await platform.run(
        *("key", "create", "--organizer", "acme", "--json"),
        *("--scope", "admin", "--scope", "write", "--scope", "read"),
    )
    key = json.loads(created)["key"]
    event = await platform.open_event(key, **TAXED_EVENT)
    async with platform.organizer(key) as client:
        assert (await client.put("/v1/invoice-details", json=SELLER)).is_success
        body = person(1) | {"seats": [{"category": "std"}], "invoice": ADDRESS}
        response = await client.post(f"/v1/events/{event}/registrations", json=body)
    ledger = await SqliteLedger.open(platform.directory / "ledger.db", read_only=True)
    registration = await ledger.registration(response.json()["registration"]["id"])
    await ledger.close()
    return registration, key


async def test_an_invoice_is_recovered_on_one_machine(platform, tmp_path):
    """The audit fails until the key is recovered. Recovery is refused while the platform runs."""
    registration, key = await create_invoiced_order(platform)
    [invoice] = registration.invoices
    _, output = await platform.run("backup", str(tmp_path / "backups"), "--json")
    recover_command = "vault", "recover", "--from", json.loads(output)["directory"]
    # Exit code 1 reports unreadable data. Higher codes mean that the command could not run.
    assert (await platform.run(*recover_command))[0] > 1
    # Naming the parent directory of the backups, instead of one backup, is a usage error.
    assert (await platform.run("vault", "recover", "--from", str(tmp_path / "backups")))[0] == 2
    await platform.stop()
    vault = await SqliteVault.open(platform.directory / "vault.db")
    await vault.destroy([invoice.payload.key_id])
    await vault.close()
    code, output = await platform.run("audit")
    assert code == 1 and "PASS" not in output and "1 unreadable" in output
    code, output = await platform.run("vault", "check")
    assert code == 1 and f"order {invoice.order}, {registration.id}: cannot decrypt PARTY-0001" in output
    code, output = await platform.run(*recover_command)
    assert code == 0 and "Recovered 1 invoice key(s)" in output
    await platform.start()
    async with platform.organizer(key) as client:
        assert (
            ADDRESS["name"] in (await client.get(f"/v1/registrations/{registration.id}/invoices/1/xml")).text
        )
    assert (await platform.run("audit"))[1].rstrip().endswith("personal data and invoices can be decrypted")


async def test_an_invoice_but_no_person_is_recovered_in_a_cluster(platform, cluster):
    """The backup is a second database on the vault's server."""
    registration, _ = await create_invoiced_order(platform)
    await platform.stop()
    assert (await cluster.veltrix("move", "--data", str(platform.directory)))[0] == 0
    vault = cluster.config.postgres.vault_database
    await cluster.sql(f"CREATE DATABASE {vault}_old TEMPLATE {vault}")
    try:
        for payload in (registration.payload, registration.invoices[0].payload):
            key_id = UUID(payload.key_id.removeprefix("key_"))
            await cluster.sql(f"DELETE FROM vault.keys WHERE id = '{key_id}'", vault=True)
        code, output, _ = await cluster.veltrix("audit", "--json")
        assert (code, len(json.loads(output)["vault"]["losses"])) == (1, 2)
        code, output, _ = await cluster.veltrix(
            "vault", "recover", "--from-database", f"{vault}_old", "--json"
        )
    finally:
        await cluster.sql(f"DROP DATABASE {vault}_old WITH (FORCE)")
    report = json.loads(output)
    assert code == 1
    assert report["recovered"] == 1
    assert report["decrypted"] == 1
    assert [loss["owner"] for loss in report["losses"]] == ["person"]
