"""Packaging: the version, bundled files, lock files, declared dependencies and licences."""

import hashlib
import json
import re
import sys
import tomllib
from importlib import metadata

import veltrix
from tests.support.paths import ROOT


def test_installed_version_matches_pyproject():
    project = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]
    assert veltrix.__version__ == project["version"]


def test_wheel_includes_deploy_and_docs():
    """`veltrix cluster up` looks for dashboards in veltrix/deploy."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))
    assert project["tool"]["hatch"]["build"]["targets"]["wheel"]["force-include"] == {
        "deploy": "veltrix/deploy",
        "docs": "veltrix/docs",
        "requirements-image.lock": "veltrix/locks/veltrix.lock",
        "requirements-patroni.lock": "veltrix/locks/patroni.lock",
    }
    assert (ROOT / "deploy" / "grafana" / "dashboards").is_dir()


def test_image_lock_has_every_dependency_at_the_tested_version():
    locks = [
        dict(re.findall(r"^(\S+)==(\S+)", (ROOT / name).read_text(encoding="utf-8"), re.MULTILINE))
        for name in ("requirements-image.lock", "requirements-dev.lock", "requirements.lock")
    ]
    project = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]
    del project["optional-dependencies"]["deploy"]  # for the operator's computer
    needed = (project["dependencies"], *project["optional-dependencies"].values())
    names = {re.match(r"[\w-]+", requirement)[0].lower() for group in needed for requirement in group}
    assert names - locks[0].keys() == set(), "run make lock"
    for other in locks[1:]:
        assert {name for name in locks[0].keys() & other.keys() if locks[0][name] != other[name]} == set()


def test_the_doors_decoder_is_the_locked_one():
    lock = json.loads((ROOT / "scripts/decoder.lock.json").read_text("utf-8"))
    assets = ROOT / "src/veltrix/pages/console/door/assets"
    names = ("zxing_license.txt", "zxing_reader.js", "zxing_reader.wasm")
    hashes = {name: hashlib.sha256((assets / name).read_bytes()).hexdigest() for name in names}
    assert hashes == lock["sha256"], "run scripts/update_decoder.py"


def test_every_imported_package_is_declared():
    """A transitive dependency can disappear in an update."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]
    groups = (project["dependencies"], *project["optional-dependencies"].values())
    declared = {re.match(r"[\w-]+", requirement)[0] for group in groups for requirement in group}
    statement = re.compile(
        r"^ *(?:from (\w+)[\w.]* import |import (\w+)[\w.]*(?: as \w+)?(?:  #|$))", re.MULTILINE
    )
    imported = {
        "".join(names)
        for file in (ROOT / "src").rglob("*.py")
        for names in statement.findall(file.read_text("utf-8"))
    }
    provided = {
        module
        for module, packages in metadata.packages_distributions().items()
        if declared & {package.lower().replace("_", "-") for package in packages}
    }
    assert imported - provided - sys.stdlib_module_names == {"veltrix"}


def test_copyleft_dependencies_are_named_in_the_manual_and_on_the_image():
    """The manual lists exactly the shipped packages whose metadata names such a licence."""
    shipped = re.findall(
        r"^(\S+)==\S+ \\", (ROOT / "requirements-image.lock").read_text("utf-8"), re.MULTILINE
    )
    copyleft = {
        name
        for name in shipped
        for field, value in metadata.metadata(name).items()
        if field in ("License", "License-Expression", "Classifier") and re.search(r"GPL|\bMPL\b", value)
    }
    listed = dict(
        re.findall(r"\| `(\S+)` \| (\S+)", (ROOT / "docs/operators/licences.md").read_text("utf-8"))
    )
    assert listed.keys() == copyleft
    assert all(
        licence in (ROOT / "deploy/image/Dockerfile").read_text("utf-8") for licence in listed.values()
    )
