"""Tests how `veltrix cluster prepare`, which sets up a cluster's stores, reads the passwords of PostgreSQL
roles.
"""

import json


async def test_prepare_reads_passwords_from_a_folder(cluster, tmp_path):
    """Kubernetes mounts a secret as symlinks into a hidden folder, which must be ignored."""
    folder = tmp_path / "passwords"
    (folder / "..data").mkdir(parents=True)
    (folder / "..data" / "veltrix_audit").write_text("a secret\n")
    (folder / "veltrix_audit").symlink_to("..data/veltrix_audit")
    superuser = {"VELTRIX_POSTGRES_USER": cluster.superuser}
    code, out, err = await cluster.run(
        "cluster", "prepare", "--passwords", str(folder), "--json", **superuser
    )
    assert code == 0, err
    assert "password of veltrix_audit" in json.loads(out)["postgres"]
