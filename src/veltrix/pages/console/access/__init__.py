"""Access to the console: sign-in, accounts, team members and the audit log."""
