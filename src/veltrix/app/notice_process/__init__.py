"""Runs the notification service in a child process, so that mail and webhooks do not slow decisions.

Only this process writes `notices.db`. As in a cluster, it receives facts on a best-effort basis and reads
missed ones from the ledger, so it can be killed at any time.
"""
