"""Tests the replica's S3 client against answers in which providers differ."""

from contextlib import closing

import pytest
from botocore.stub import Stubber

from veltrix.adapters.sqlite.litestream.storage import S3Storage
from veltrix.ports.errors import Unavailable


def test_removal_ignores_only_missing_objects():
    """Amazon answers 204 for a missing object, and Google 404."""
    login = {"access-key-id": "id", "secret-access-key": "secret"}
    with closing(S3Storage("s3://bucket?endpoint=http://127.0.0.1:1", login)) as storage:
        with storage._request("") as (client, _, _):
            bucket = Stubber(client)
        for code, status in {"NoSuchKey": 404, "AccessDenied": 403}.items():
            bucket.add_response("list_objects_v2", {"Contents": [{"Key": "old/1"}]})
            bucket.add_response("delete_object", {}, {"Bucket": "bucket", "Key": "old/1"})
            bucket.add_client_error("delete_object", code, http_status_code=status)
        with bucket:
            storage.remove("old")
            with pytest.raises(Unavailable, match="AccessDenied"):
                storage.remove("old")
