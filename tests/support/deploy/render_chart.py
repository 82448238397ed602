"""Lints and renders the chart in argv[2] with the values in argv[3], both by the Helm in argv[1].

Validates the result against Kubernetes' schemas, and prints it as JSON. Runs in the environment
.engines/release.
"""

import json
import shutil
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

import kubernetes_validate
import yaml

program, chart, values = sys.argv[1], sys.argv[2], json.loads(sys.argv[3])
# `helm template` leaves out the notes, so a copy of the chart gets them as a document.
NOTES = """{"kind": "Notes", "metadata": {},
"text": {{ include (print .Template.BasePath "/NOTES.txt") . | toJson }} }"""


def helm(*arguments):
    """Return Helm's output. Exit if it fails, which a strict lint does for warnings too."""
    command = [program, *arguments, "--values=-", "--namespace=events"]
    done = subprocess.run(command, input=json.dumps(values), capture_output=True, text=True, check=False)
    if done.returncode:
        sys.exit(f"helm {arguments[0]}: {done.stdout}{done.stderr}")
    return done.stdout


helm("lint", "--strict", chart)
with TemporaryDirectory() as copy:
    shutil.copytree(chart, copy, dirs_exist_ok=True)
    Path(copy, "templates/notes.yaml").write_text(NOTES)
    rendered = [document for document in yaml.safe_load_all(helm("template", "tickets", copy)) if document]
documents = [document for document in rendered if document["kind"] != "Notes"]
(notes,) = [document for document in rendered if document["kind"] == "Notes"]
# The manifests of the servers that a cluster needs, such as Kafka, are next to the chart.
engines = [
    document
    for file in Path(chart).parent.glob("engines/*.yaml")
    for document in yaml.safe_load_all(file.read_text())
]
for document in documents + (engines if "cluster" in values else []):
    group = document["apiVersion"].rpartition("/")[0]
    if "." not in group or group.endswith(".k8s.io"):  # skip custom resources
        for version in ("1.27", "1.37"):  # an old and a recent version of Kubernetes
            kubernetes_validate.validate(document, version, strict=True)
json.dump([*documents, notes], sys.stdout)
