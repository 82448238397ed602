"""Validation of the destination to which the data directory is replicated."""

import pytest

from veltrix.config import ConfigError, load


def load_config(tmp_path, text):
    (tmp_path / "veltrix.toml").write_text(f'data.directory = "data"\n{text}')
    return load(tmp_path / "veltrix.toml").config


def test_replica_directory_is_relative_to_the_config_file(tmp_path):
    assert load_config(tmp_path, 'replica.url = "copy"').replica.url == str(tmp_path / "copy")


@pytest.mark.parametrize(
    ("text", "remedy"),
    [
        ('replica.url = "https://example.org/bucket"', "s3://BUCKET/PATH"),
        ('replica.url = "s3://bucket"', "set replica.access_key_id"),
        ('replica.url = "sftp://user@example.org/copy"', "set replica.host_key"),
        ('replica.url = "data/copy"', "another disk"),
        ('vault_replica.url = "keys"', "set replica.url"),
    ],
)
def test_unusable_destination_is_refused_with_remedy(tmp_path, text, remedy):
    with pytest.raises(ConfigError, match=remedy):
        load_config(tmp_path, text)
