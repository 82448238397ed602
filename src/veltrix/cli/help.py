"""Formats the help pages: groups commands by purpose, and adds usage examples."""

from __future__ import annotations

from typing import Any, Final

from typer.core import TyperGroup

GROUPS: Final = {
    "Daily use": (
        "serve",
        "setup",
        "event",
        "key",
        "member",
        "template",
        "endpoint",
        "suppression",
        "person",
        "payments",
        "draw",
    ),
    "Watch and repair": (
        *("doctor", "top", "trace", "notice", "audit", "backup", "restore", "vault", "record", "bounce"),
        *("config", "version"),
    ),
    "Cluster": ("run", "cluster", "move"),
    "Try and test": ("demo", "plan", "load", "simulate"),
}
EXAMPLES: Final = {
    "serve": "veltrix serve --port 8081",
    "setup": "veltrix setup tickets.example.org you@example.org",
    "run": "veltrix run registration --config cluster.toml",
    "demo": "veltrix demo --people 1000",
    "load": "veltrix load http://127.0.0.1:8080 --registrants 5000",
    "plan": "veltrix plan --people 100000 --seats 2000",
    "doctor": "veltrix doctor --mail-to me@example.org",
    "top": "veltrix top",
    "trace": "veltrix trace reg_0123456789abcdef",
    "audit": "veltrix audit",
    "move": "veltrix move --data /var/lib/veltrix --config cluster.toml",
    "backup": "veltrix backup /var/backups/veltrix --keep 14",
    "restore": "veltrix restore --from /var/backups/veltrix/2026-12-20T03-30-00Z",
    "bounce": "veltrix bounce < report.eml",
    "draw verify": "veltrix draw verify draw-proof.json draw-entries.txt draw-results.txt --entry 7KQ4-9XWD",
    "event list": "veltrix event list --organizer acme",
    "key create": "veltrix key create --organizer acme --scope read --label Website",
    "key list": "veltrix key list",
    "key revoke": "veltrix key revoke key_0123456789",
    "member invite": "veltrix member invite --organizer acme --email ada@example.org --role manager",
    "member list": "veltrix member list --organizer acme",
    "member remove": "veltrix member remove mem_0123456789",
    "endpoint create": "veltrix endpoint create https://example.org/hooks --organizer acme",
    "endpoint list": "veltrix endpoint list",
    "notice list": "veltrix notice list --status dead",
    "notice replay": "veltrix notice replay --status dead",
    "suppression add": "veltrix suppression add ada@example.org --organizer acme",
    "suppression list": "veltrix suppression list --organizer acme",
    "suppression remove": "veltrix suppression remove ada@example.org --organizer acme",
    "person export": "veltrix person export ada@example.org --url https://tickets.example.org",
    "person erase": "veltrix person erase ada@example.org --url https://tickets.example.org",
    "vault check": "veltrix vault check",
    "vault save-key": "veltrix vault save-key",
    "vault recover": "veltrix vault recover --from /var/backups/2026-12-20T03-30-00Z",
    "record list": "veltrix record list",
    "record skip": "veltrix record skip 0 1234 --reason 'reported as a defect'",
    "config show": "veltrix config show --config veltrix.toml",
    "config check": "veltrix config check --production",
    "cluster up": "veltrix cluster up --profile ha",
    "cluster deploy": "veltrix cluster deploy a.internal b.internal c.internal --package dist/veltrix-*.whl",
    "cluster generate": "veltrix cluster generate a.internal b.internal c.internal",
    "cluster prepare": "veltrix cluster prepare --config cluster.toml",
    "cluster settings set": "veltrix cluster settings set processing.rules_version=16",
    "simulate soak": "veltrix simulate soak --minutes 10",
}


class Commands(TyperGroup):
    """The commands of `veltrix`, in groups."""

    def format_commands(self, ctx: Any, formatter: Any) -> None:
        """List the commands by group, without truncating their descriptions."""
        for title, names in GROUPS.items():
            with formatter.section(title):
                formatter.write_dl(
                    [(name, self.commands[name].get_short_help_str(limit=200)) for name in names]
                )

    def get_command(self, ctx: Any, cmd_name: str) -> Any:
        """Return the command, with an example appended to its help."""
        command = super().get_command(ctx, cmd_name)
        if command is not None:
            _add_examples(command, cmd_name)
        return command


def _add_examples(command: Any, path: str) -> None:
    if example := EXAMPLES.get(path):
        command.epilog = f"\b\nExample:\n  {example}"  # \b keeps Click from rewrapping the paragraph
    for name, subcommand in getattr(command, "commands", {}).items():
        _add_examples(subcommand, f"{path} {name}")
