"""Runs the notification service in a child process, so that mails and webhooks do not slow registrations.

Only this process writes `notices.db`, the delivery queue. As in a cluster, it receives facts on a best-effort
basis, and reads missed facts from the ledger database. It can therefore be killed at any time.

In a long rush, mails nearly double the deciding process's time for a registration. A separate process costs
about 7 % more CPU in total, so small machines do without it.
"""
