"""Posts signed webhooks, and prevents posts to the operator's own network."""

from veltrix.adapters.outbound.guard import HostResolver
from veltrix.adapters.webhook.destinations import WebhookDestinations
from veltrix.adapters.webhook.poster import WebhookPoster

__all__ = ["HostResolver", "WebhookDestinations", "WebhookPoster"]
