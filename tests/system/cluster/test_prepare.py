"""`veltrix cluster prepare`."""

import json


async def test_passwords_come_from_a_folder_too(cluster, tmp_path):
    """Kubernetes shows a secret as links into a hidden folder. Only the named files count."""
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
