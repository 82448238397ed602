"""A harness for webhook tests: the notification service with endpoints and a scripted HTTP client.

The service first plans (stores) a notice for each webhook to deliver, and then dispatches the due notices.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import Any

from tests.support.notification.harness import NotificationComponents, NotificationHarness, event_spec
from veltrix.adapters.memory import MemoryNotices, MemoryNotificationSettings
from veltrix.domain.circuit_breakers import TargetState
from veltrix.domain.events.event import PoolSpec
from veltrix.domain.facts import FactKind
from veltrix.formats.encoding.encryption import encrypt_secret
from veltrix.ports.notification.channel import Attempt, SendOutcome, WebhookPost
from veltrix.ports.notification.notices import Delivery, NoticeFilter
from veltrix.ports.notification.settings import Endpoint, Scheme, SigningSecret
from veltrix.services.notification.stores import NotificationStores

KEY = b"s" * 32
"""The key that encrypts the endpoints' signing secrets."""
DOWN = Attempt(SendOutcome.NOT_SENT, "connection refused")
OK = Attempt(SendOutcome.ACCEPTED, code=200)


@dataclass
class ScriptedPoster:
    """A webhook client that records each request and returns the result of `answer`."""

    answer: Callable[[WebhookPost], Any]
    posts: list[WebhookPost] = field(default_factory=list)

    async def post(self, post: WebhookPost) -> Attempt:
        self.posts.append(post)
        result = self.answer(post)
        return result if isinstance(result, Attempt) else await result

    async def close(self) -> None:
        """Do nothing, since there is no connection to close."""


@dataclass
class WebhookHarness:
    """A notification harness with webhook endpoints."""

    notifications: NotificationHarness
    store: MemoryNotices
    notification_settings: MemoryNotificationSettings
    poster: ScriptedPoster
    components: NotificationComponents
    event: str
    organizer: str

    @classmethod
    async def build(
        cls, answer: Callable[[WebhookPost], Any], *endpoints: Endpoint, **changes: Any
    ) -> WebhookHarness:
        """Create a harness with an open event and the given endpoints."""
        store = MemoryNotices()
        notification_settings = MemoryNotificationSettings()
        harness = await NotificationHarness(notices=store).begin()
        event = await harness.event(event_spec(pools=(PoolSpec("main", capacity=1_000),)))
        organizer = harness.facts[0].fact.organizer
        for endpoint in endpoints:
            await notification_settings.put_endpoint(replace(endpoint, organizer=organizer))
            encrypted = encrypt_secret(
                b"whsec_c2VjcmV0", KEY, nonce=b"n" * 12, owner=endpoint.id, name=f"sec_{endpoint.id}"
            )
            await notification_settings.add_secret(
                SigningSecret(f"sec_{endpoint.id}", endpoint.id, Scheme.V1, encrypted, created_ms=1)
            )
        poster = ScriptedPoster(answer)
        components = harness.new_process(
            stores=NotificationStores(
                notification_settings,
                deliveries=store,
                action_executor=store,
                webhook_transport=poster,
                secret_key=KEY,
            ),
            **changes,
        )
        return cls(harness, store, notification_settings, poster, components, event, organizer)

    async def register(self, count: int) -> None:
        """Register `count` people, and plan their notices."""
        for number in range(count):
            await self.notifications.register(self.event, f"P{number}-{self.notifications.state.next_seq}")
        await self.notifications.publish()
        await self.components.plan()

    async def dispatch(self, later_s: float = 0.0) -> None:
        """Advance the clock by `later_s`, and send the due notices."""
        self.notifications.clock.ms += round(later_s * 1000)
        await self.components.dispatch()

    async def hooks(self, **wanted: Any) -> list[Delivery]:
        """Return the webhooks, oldest first."""
        return (await self.store.search(NoticeFilter(channel="webhook", **wanted), None, 1_000))[::-1]

    async def state(self, endpoint: str = "ep_1") -> TargetState:
        """Return the state of an endpoint's circuit breaker."""
        targets = await self.store.targets([endpoint])
        return targets[0].state if targets else TargetState.CLOSED


def endpoint(name: str = "ep_1", *kinds: str, ordered: bool = False) -> Endpoint:
    """Build an endpoint that subscribes to `kinds`, by default to confirmed registrations."""
    wanted = frozenset(kinds or (FactKind.REGISTRATION_CONFIRMED.value,))
    return Endpoint(name, "", f"https://example.org/{name}", wanted, ordered)  # `build` sets the organizer
