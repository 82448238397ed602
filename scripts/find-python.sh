#!/bin/sh
# Prints the path of a Python 3.11 to 3.15 that can make a virtual environment, or says how to get one.
# Each candidate is run, not just looked up: a pyenv shim exists for versions that are not selected, and
# some distributions ship a Python without venv. Packaged builds come first, because they are optimized and
# pyenv's by default are not: our tests take a third less time.
set -u

probe='
import platform, sys
if not (3, 11) <= sys.version_info[:2] <= (3, 15):
    sys.exit("is Python %d.%d" % sys.version_info[:2])
if sys.version_info[:2] == (3, 15) and (platform.system(), platform.machine()) != ("Linux", "x86_64"):
    sys.exit("is Python 3.15, for which py-arkworks-bls12381 has a wheel only on x86-64 Linux")
import ensurepip, sqlite3, ssl, venv
print(sys.executable)
'
tried=""

# Ends the script if the candidate can be used.
try() {
    command -v "$1" >/dev/null 2>&1 || return
    if found=$("$1" -c "$probe" 2>&1) && [ -n "$found" ]; then
        printf '%s\n' "$found"
        exit 0
    fi
    tried="$tried
  $1: $(printf '%s\n' "$found" | sed -n '$p')"
}

if [ -n "${PYTHON:-}" ]; then
    try "$PYTHON"
    echo "PYTHON=$PYTHON cannot be used:${tried:- not found}" >&2
    exit 1
fi

for folder in /opt/homebrew/bin/ /usr/local/bin/ /usr/bin/ ""; do
    for name in python3.13 python3.12 python3.11 python3.14 python3.15 python3 python; do
        try "$folder$name"
    done
done
for path in "${PYENV_ROOT:-${HOME:-}/.pyenv}"/versions/3.1[1-5].*/bin/python; do
    try "$path"
done

cat >&2 <<END
Veltrix needs Python 3.11 to 3.15 with venv, ssl and sqlite3. None was found.
Tried:${tried:- nothing that exists}

How to get one:
  Debian, Ubuntu   sudo apt-get install python3 python3-venv
  Fedora           sudo dnf install python3.13
  macOS            brew install python@3.13
  anywhere         pyenv install 3.13   or   uv python install 3.13
Or name one yourself: make PYTHON=/path/to/python3.13
END
exit 1
