"""Connects the published facts to everything that learns from them."""

from __future__ import annotations

from veltrix.server.fact_follower import FactFollower
from veltrix.server.wiring.features import Features
from veltrix.server.wiring.foundation import Foundation


def fact_follower(base: Foundation, features: Features) -> FactFollower:
    """The caches come first, so that features see them up to date."""
    core, registrations = base.core, features.registrations
    return FactFollower(
        core.ports.feed,
        core.gateway,
        on_fact=(
            core.cache_updates.apply,
            features.online_payments.learn,
            features.invoices.reviews.learn,
            features.series.visits.learn,
            features.series.bookings.learn,
            features.wallet_updates.learn,
            registrations.changes.publish,
            features.door_lists.publish,
        ),
        on_loss=(
            core.cache_updates.forget,
            lambda _partition: registrations.seats.forget(),
            registrations.changes.forget,
            features.door_lists.forget,
        ),
    )
