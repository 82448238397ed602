"""`veltrix config`: shows and checks the configuration."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING, Annotated, Any, Final

import typer

from veltrix.cli.common.exit_codes import ExitCode
from veltrix.cli.common.options import ConfigFile, Json, load_config

if TYPE_CHECKING:
    from veltrix.config import LoadedConfig
    from veltrix.ops.preflight import Verdict

Production = Annotated[
    bool,
    typer.Option(
        "--production", help="Also run preflight checks for production: settings, files and running engines."
    ),
]
Processes = Annotated[
    int | None,
    typer.Option(
        "--processes",
        min=1,
        metavar="N",
        help="With --production: planned number of Veltrix processes (default: those that run).",
        show_default=False,
    ),
]
_COLOURS: Final = {"danger": "bold red", "unknown": "bold yellow", "advice": "cyan"}

app = typer.Typer(help="Show and check the configuration.", no_args_is_help=True)


def _setting_rows(loaded: LoadedConfig) -> list[dict[str, Any]]:
    """Return each setting's key, value and source as a JSON-compatible row."""
    from veltrix.config.model import SETTINGS

    rows = []
    for key, setting in SETTINGS.items():
        value = getattr(getattr(loaded.config, setting.section), setting.attribute)
        origin = loaded.origins[key]
        shown = None if value is None else setting.kind.show(value)
        rows.append({"key": key, "value": shown, "source": origin.source.value, "where": origin.where})
    return rows


@app.command("show")
def show(file: ConfigFile = None, as_json: Json = False) -> None:
    """Print all settings with value and source. Secrets are hidden."""
    from veltrix.cli.common.output import console, escape, print_json, print_table, warn
    from veltrix.config.model import SETTINGS

    loaded = load_config(file)
    rows = _setting_rows(loaded)
    if as_json:
        print_json(
            {"file": str(loaded.file) if loaded.file else None, "settings": rows, "remarks": loaded.remarks}
        )
        return
    from rich.table import Table

    table = Table(box=None, pad_edge=False, header_style="bold")
    for column in ("Setting", "Value", "From"):
        table.add_column(column, overflow="fold")
    for row in rows:
        default_description = SETTINGS[row["key"]].derived
        value = (
            f"({default_description.replace('`', '')})" if row["value"] is None else _as_toml(row["value"])
        )
        table.add_row(row["key"], escape(value), escape(row["where"] or row["source"]))
    out = console()
    file_label = escape(str(loaded.file)) if loaded.file else "none (--config, VELTRIX_CONFIG)"
    out.print(f"File: {file_label}", soft_wrap=True)
    print_table(table)
    for remark in loaded.remarks:
        warn(remark)


def _as_toml(value: Any) -> str:
    """Format the value as it is written in TOML."""
    import json

    return json.dumps(value, ensure_ascii=False)


@app.command("check")
def check(
    file: ConfigFile = None,
    as_json: Json = False,
    production: Production = False,
    processes: Processes = None,
) -> None:
    """Check the configuration and print all errors.

    With --production, also check whether settings, files and running engines are fit for production.
    """
    from dataclasses import asdict

    from veltrix.cli.common.failures import format_config_error
    from veltrix.cli.common.output import console, escape, print_json, print_text, warn
    from veltrix.config import ConfigError

    try:
        loaded = load_config(file)
    except ConfigError as error:
        if as_json:
            print_json({"ok": False, "problems": [asdict(problem) for problem in error.problems]})
        else:
            console(stderr=True).print(
                f"[bold red]Error:[/] {escape(format_config_error(error))}", soft_wrap=True
            )
        raise typer.Exit(ExitCode.NEGATIVE) from None
    if production:
        _run_preflight(loaded, processes, as_json=as_json)
        return
    if as_json:
        print_json({"ok": True, "file": str(loaded.file) if loaded.file else None, "remarks": loaded.remarks})
        return
    print_text(f"The configuration is valid ({loaded.file or 'no file'}).")
    for remark in loaded.remarks:
        warn(remark)


def _run_preflight(loaded: LoadedConfig, processes: int | None, *, as_json: bool) -> None:
    """Run and print the preflight checks."""
    import asyncio
    from dataclasses import asdict

    from veltrix.cli.common.output import print_json
    from veltrix.ops.preflight import examine

    verdict = asyncio.run(examine(loaded, processes=processes))
    if as_json:
        findings = [asdict(finding) for finding in verdict.findings]
        file = str(loaded.file) if loaded.file else None
        print_json(
            {"ok": verdict.is_production_ready, "file": file, "findings": findings, "remarks": loaded.remarks}
        )
    else:
        _print_verdict(verdict, loaded)
    if not verdict.is_production_ready:
        raise typer.Exit(ExitCode.NEGATIVE)


def _print_verdict(verdict: Verdict, loaded: LoadedConfig) -> None:
    from rich.table import Table

    from veltrix.cli.common.output import escape, print_table, print_text

    if verdict.findings:
        table = Table(box=None, pad_edge=False, header_style="bold", show_lines=False, padding=(0, 2, 1, 0))
        table.add_column("")
        for column in ("What", "Current value", "Why it matters", "What to do"):
            table.add_column(column, overflow="fold")
        for finding in verdict.findings:
            texts = (finding.what, finding.value, finding.why, finding.remedy)
            table.add_row(f"[{_COLOURS[finding.level]}]{finding.level}[/]", *map(escape, texts))
        print_table(table)
    counts = Counter(finding.level.value for finding in verdict.findings)
    summary = ", ".join(f"{counts[level]} {level}" for level in _COLOURS if counts[level]) or "no findings"
    fit = "fit" if verdict.is_production_ready else "not fit"
    print_text(f"The deployment is {fit} for production: {summary} ({loaded.file or 'no file'}).")


@app.command("reference")
def reference() -> None:
    """Print the manual's reference of all settings."""
    from veltrix.cli.common.output import print_text
    from veltrix.config.reference import reference as rendered

    print_text(rendered().rstrip("\n"))
