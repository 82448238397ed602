"""Notification in a process of its own, so that mails and webhooks take no time from deciding.

It is the only one that writes `notices.db`. Facts reach it as they reach notification in a cluster: at best
effort, and else from the ledger. So it can be killed at any time.
"""
