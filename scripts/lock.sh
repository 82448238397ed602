#!/bin/sh
# Resolves the locks for Python 3.11 to 3.15 on every platform, with hashes: requirements.lock (what runs),
# requirements-image.lock (also in a cluster), requirements-dev.lock (what develops it),
# requirements-release.lock (what builds releases), requirements-patroni.lock and requirements-pretix.lock.
# The result must not say where packages come from: that is the business of whoever installs them.
set -eu

if [ ! -x .lock-venv/bin/uv ]; then
    python=$(sh scripts/find-python.sh)
    "$python" -m venv .lock-venv
    .lock-venv/bin/python -m pip install --quiet --disable-pip-version-check uv
fi

compile() {
    .lock-venv/bin/uv pip compile --quiet --universal --python-version 3.11 --generate-hashes \
        --no-header --no-annotate --no-emit-index-url --no-emit-find-links "$@" pyproject.toml
}

compile --group build --output-file requirements.lock "$@"
compile --extra cluster --extra tracing --constraints requirements.lock --output-file requirements-image.lock "$@"
compile --group build --group dev --extra cluster --extra deploy --extra tracing --constraints requirements-image.lock --output-file requirements-dev.lock "$@"

for group in release patroni pretix; do
    .lock-venv/bin/uv pip compile --quiet --universal --python-version 3.11 --generate-hashes --no-header --no-annotate \
        --no-emit-index-url --no-emit-find-links --output-file requirements-$group.lock "$@" --group pyproject.toml:$group
done

if grep -n -E '[a-z]+://|--(extra-)?index-url|--find-links' requirements*.lock; then
    echo "A lock names a host (above); not fit to be committed." >&2
    exit 1
fi
