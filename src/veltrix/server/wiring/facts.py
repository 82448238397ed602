"""Registers the listeners for facts (published state changes), and for gaps in the feed of facts."""

from __future__ import annotations

from veltrix.server.fact_follower import FactFollower
from veltrix.server.wiring.features import Features
from veltrix.server.wiring.foundation import Foundation
from veltrix.site.event.preloading import EventPreloader


def fact_follower(base: Foundation, features: Features, preloader: EventPreloader) -> FactFollower:
    """Build the follower with all its listeners. Caches come first, so that features see them up to date."""
    registrations = features.registrations
    return FactFollower(
        base.ports.feed,
        base.submitter.gateway,
        on_fact=(
            base.cache_updates.apply,
            base.journal.apply_fact,
            features.online_payments.on_fact,
            base.billing.reconciler.apply_fact,
            features.passes.visits.apply_fact,
            features.draw_worker.apply_fact,
            features.wallet_updates.apply_fact,
            features.invitations.reviews.apply_fact,
            features.tasks.list.apply_fact,
            registrations.changes.publish,
            features.door_lists.publish,
            preloader.apply_fact,
        ),
        on_loss=(
            base.cache_updates.invalidate_partition,
            base.journal.reset_partition,
            lambda _partition: features.draw_worker.rescan(),
            lambda _partition: registrations.seats.refresh_all(),
            lambda _partition: features.tasks.list.note_lost_facts(),
            registrations.changes.reset_partition,
            features.door_lists.reset_partition,
        ),
    )
