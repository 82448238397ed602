"""Tests that a cluster's directory with a seed keeps the passwords that were derived from the seed."""

from veltrix.ops.setup.cluster_files.passwords import SEED_FILE, Passwords

DERIVED_BY_1_0_0 = {
    "identity": "d469d656221d843334ab686a67a471f7b0222cd3b8f32a23991684c99f967e7c",
    "backup": "4e50f396fc63478ec0b548729c6c495063ba57d63d2b6d25f3c3edd31d1a01cc",
    "veltrix_owner": "da4ad1ab7dab1ad772aadc5cf1891ff0be5889b585d88b3c718ff691198f61a1",
}


def test_saved_passwords_no_longer_depend_on_the_seed(tmp_path):
    (tmp_path / SEED_FILE).write_bytes(bytes(range(32)))
    Passwords.load(tmp_path).save(tmp_path)
    (tmp_path / SEED_FILE).unlink()
    assert Passwords.load(tmp_path).by_purpose.items() >= DERIVED_BY_1_0_0.items()
