"""Installs the programs that a local cluster, the tests and releases need into .engines.

Nothing is installed on the system, no root is needed, and the next run continues an interrupted one. Where
packages come from is up to the settings of apt, conda, Go, Maven, npm, pip and uv.

    VELTRIX_ENGINES_SYSTEM=no    use no program of the system
    VELTRIX_REQUIRE_ENGINES=1    fail if something cannot be installed (otherwise its tests are skipped)
"""
