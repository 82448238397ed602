"""The command line: it reads arguments, calls `app`, `ops` or `lab`, and prints the result.

`main` is what the `veltrix` command runs. Everything else is imported when needed, so that it starts fast.
"""

import sys


def main() -> None:
    """Run the command that the arguments name, and end with its exit code."""
    if sys.argv[1:] == ["--version"]:  # fast path that avoids importing the argument parser
        from veltrix.cli.commit import version_string

        sys.stdout.write(f"{version_string()}\n")
        return
    from veltrix.cli.app import run

    sys.exit(run())
