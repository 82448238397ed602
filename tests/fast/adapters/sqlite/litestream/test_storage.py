"""Tests that Veltrix parses an S3 replica URL in the same way as Litestream, the SQLite replication tool."""

import pytest

from veltrix.adapters.sqlite.litestream.storage import s3_options


@pytest.mark.parametrize(
    ("url", "endpoint", "region"),
    [
        ("s3://my.bucket/tickets", None, None),
        ("s3://my.bucket?endpoint=s3.example.org&region=eu", "https://s3.example.org", "eu"),
        ("s3://my.bucket/tickets?endpoint=localhost:9000", "http://localhost:9000", None),
        ("s3://my.bucket.s3.eu-3.backblazeb2.com/tickets", "https://s3.eu-3.backblazeb2.com", "eu-3"),
        ("s3://my.bucket.fra1.digitaloceanspaces.com", "https://fra1.digitaloceanspaces.com", "fra1"),
        ("s3://my.bucket.s3.amazonaws.com/tickets", "https://s3.amazonaws.com", None),
    ],
)
def test_bucket_endpoint_and_region_come_from_the_host_or_the_query(url, endpoint, region):
    """Release 0.9.0 passed all these forms to Litestream."""
    options = s3_options(url)
    assert options["bucket"] == "my.bucket"
    assert options.get("endpoint") == endpoint
    assert options.get("region") == region
