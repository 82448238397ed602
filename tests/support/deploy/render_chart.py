"""Lints and renders the chart in argv[1] with the values in argv[2], both by Helm.

Validates the result against Kubernetes' schemas, and prints it as JSON. Runs in the environment of
scripts/release-tools.sh.
"""

import json
import sys
from pathlib import Path

import helm_python
import kubernetes_validate
import yaml

chart, values = sys.argv[1], json.loads(sys.argv[2])
report = helm_python.lint(chart, values, strict=True)
# Helm's severities are 1 for information, 2 for warnings and 3 for errors.
problems = [message for message in report["messages"] if message["severity"] > 1]
if problems or report["errors"]:
    sys.exit(f"helm lint: {problems} {report['errors']}")
rendered = helm_python.Chart.load(chart).render(values, name="tickets", namespace="events")
notes = rendered.pop("veltrix/templates/NOTES.txt")
documents = [document for text in rendered.values() for document in yaml.safe_load_all(text) if document]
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
json.dump([*documents, {"kind": "Notes", "metadata": {}, "text": notes}], sys.stdout)
