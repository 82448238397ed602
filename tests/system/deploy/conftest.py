"""Fixtures for the tests that run containers."""

import pytest

import veltrix
from tests.support.deploy.images import private_images
from tests.support.paths import ROOT


@pytest.fixture(scope="session")
def images():
    """A storage with the image `veltrix:VERSION` of this checkout."""
    with private_images() as images:
        images.build_veltrix(ROOT, veltrix.__version__)
        yield images
