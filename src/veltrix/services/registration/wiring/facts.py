"""Lists the reactions to facts, and the listeners for published facts and for gaps in their feed."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from veltrix.features.payments.online.reactions import PaymentReactions
from veltrix.features.privacy.consent_withdrawals import ConsentWithdrawals
from veltrix.features.upgrades.adoptions import Adoptions
from veltrix.foundation.jobs.reactions import Reaction
from veltrix.pages.site.event.preloading import EventPreloader
from veltrix.services.registration.fact_follower import FactFollower
from veltrix.services.registration.wiring.features import Features
from veltrix.services.registration.wiring.foundation import Foundation


def all_reactions(base: Foundation, features: Features) -> list[Reaction[Any]]:
    """List the reactions. Work that must follow a fact belongs here, and not among the listeners."""
    payments = PaymentReactions(base.stores.reactions, features.online_payments, base.stores.unaccounted)
    postponed_work = (payments.check_failures, features.bank_refunds.files.schedule_unreserved_files)
    return [
        payments.refunds,
        payments.lost_checkouts,
        features.series.follower.reaction,
        features.passes.visits.reaction,
        features.wallet_updates.reaction,
        features.invitations.reviews.reaction,
        features.repairs.codes.reaction,
        ConsentWithdrawals(base.stores.reactions, base.event_cache, features.mails.news_consents).reaction,
        base.billing.reconciler.reaction,
        base.billing.cancelled_events.reaction,
        base.billing.vat_corrections.reaction,
        features.tasks.order_mails.reaction,
        Adoptions(base.stores.reactions, features.repairs.runners, postponed_work).reaction,
    ]


def fact_follower(
    base: Foundation, features: Features, reactions: Sequence[Reaction[Any]], preloader: EventPreloader
) -> FactFollower:
    """Build the follower with all its listeners. Caches come first, so that features see them up to date."""
    registrations = features.registrations
    return FactFollower(
        base.ports.feed,
        base.submitter.gateway,
        on_fact=(
            base.cache_updates.apply,
            base.journal.apply_fact,
            base.orders.writer.apply_fact,
            base.people.apply_fact,
            features.names.apply_fact,
            *(reaction.apply_fact for reaction in reactions),
            features.draw_worker.apply_fact,
            features.online_payments.requested_polls.apply_fact,
            features.tasks.list.apply_fact,
            registrations.changes.publish,
            features.door_lists.publish,
            preloader.apply_fact,
        ),
        on_loss=(
            base.cache_updates.invalidate_partition,
            base.journal.reset_partition,
            base.orders.writer.reset_partition,
            base.people.reset_partition,
            features.names.reset_partition,
            *(reaction.reset_partition for reaction in reactions),
            lambda _partition: features.draw_worker.rescan(),
            lambda _partition: registrations.seats.refresh_all(),
            lambda _partition: features.tasks.list.note_lost_facts(),
            registrations.changes.reset_partition,
            features.door_lists.reset_partition,
        ),
        on_head=[reader.note_head for reader in (base.orders.writer, *reactions)],
    )
