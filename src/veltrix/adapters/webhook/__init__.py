"""Posts signed webhooks, and prevents posts to the operator's own network."""

from veltrix.adapters.webhook.destinations import WebhookDestinations
from veltrix.adapters.webhook.poster import WebhookPoster
from veltrix.outbound.guard import HostResolver

__all__ = ["HostResolver", "WebhookDestinations", "WebhookPoster"]
