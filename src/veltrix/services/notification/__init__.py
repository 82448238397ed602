"""The notification service, which sends mails and webhooks.

The planner reads facts and stores a notice (a pending delivery) for each recipient and channel. The
dispatcher claims the notices that are due and passes each to the sender of its channel. Personal data stays
encrypted until a message is rendered.
"""
