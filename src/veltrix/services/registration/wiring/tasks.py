"""Constructs the organizers' to-do list ("tasks") and its notifications.

Two finders detect what needs the organizer's attention: one for the whole organization, such as failing
mail, and one for each event. `TaskList` combines their results.
"""

from __future__ import annotations

from veltrix.features.door.access import DoorAccess
from veltrix.features.invoices.issuer import InvoiceDetailsOperations
from veltrix.features.messaging.bounce_inboxes import BounceInboxes
from veltrix.features.messaging.mail_backlog import MailBacklog
from veltrix.features.messaging.unsent_mails import UnsentMails
from veltrix.features.payments.bank.refund_files import RefundFiles
from veltrix.features.payments.bank.restore_operations import RestoreOperations
from veltrix.features.payments.online.lifecycle import OnlinePayments
from veltrix.features.people.expiry_records import ExpiryStore
from veltrix.features.tasks.announcer import NewsAnnouncer
from veltrix.features.tasks.change_tasks import ChangeTaskFinder
from veltrix.features.tasks.event_tasks import EventTaskFinder
from veltrix.features.tasks.notifier import TaskNotifier
from veltrix.features.tasks.operations import TaskOperations
from veltrix.features.tasks.order_mails import OrderMails
from veltrix.features.tasks.organization_tasks import OrganizationTaskFinder
from veltrix.features.tasks.task_list import TaskList
from veltrix.features.tasks.watched_events import WatchedEvents
from veltrix.foundation.jobs.runner import JobRunner
from veltrix.services.registration.wiring.console import Console
from veltrix.services.registration.wiring.foundation import Foundation


class TaskParts:
    """The organizers' to-do list and its API.

    `notifier` is None if the organizers' web console is disabled, because its mails link to console pages.
    """

    def __init__(
        self,
        base: Foundation,
        jobs: JobRunner,
        payments: OnlinePayments,
        refund_files: RefundFiles,
        invoice_details: InvoiceDetailsOperations,
        inboxes: BounceInboxes,
        console: Console | None,
        changes: ChangeTaskFinder,
        doors: DoorAccess,
    ) -> None:
        ports, stores = base.ports, base.stores
        self.restores = RestoreOperations(
            ports.clock, stores.restores, stores.unconfirmed_refunds, refund_files, invoice_details.exist
        )
        organization = OrganizationTaskFinder(
            ports,
            base.notification,
            base.settings,
            base.mail_states,
            MailBacklog(ports.clock, base.notification, stores.mail_accounts),
            UnsentMails(ports, base.signer, base.event_cache, base.notification),
            inboxes,
            stores.stalls,
            jobs,
            payments,
            stores.unmatched_payments,
            stores.unaccounted,
            invoice_details,
            stores.restores,
            stores.answer_files,
            changes,
            ExpiryStore(ports, base.signer),
            doors,
        )
        events = EventTaskFinder(
            ports,
            base.orders,
            base.people,
            stores.payments,
            self.restores,
            stores.statement_times,
            stores.invitations,
            base.notification.deliveries,
            payments.accounts,
        )
        watched = WatchedEvents(ports, base.orders, stores.restores)
        self.list = TaskList(ports, base.signer, organization, events, watched)
        self.operations = TaskOperations(
            ports, base.settings, self.list, base.people, stores.invitations, stores.series
        )
        team = None if console is None else console.subscribers
        self.order_mails = OrderMails(stores.reactions, base.signer, base.settings, team, self.list)
        self.notifier = None
        if team is not None:
            announcer = NewsAnnouncer(base.settings, team, base.record_webhooks)
            self.notifier = TaskNotifier(ports, base.signer, self.list, announcer, self.order_mails, jobs)
