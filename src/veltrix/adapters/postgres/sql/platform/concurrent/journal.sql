CREATE INDEX CONCURRENTLY IF NOT EXISTS journal_totals_by_month
    ON registration.journal_totals (organizer, month, event);
