CREATE INDEX CONCURRENTLY IF NOT EXISTS order_rows_before_format_2
    ON registration.order_rows (event, format, seq) WHERE format < 2;

CREATE INDEX CONCURRENTLY IF NOT EXISTS order_rows_by_sale_date
    ON registration.order_rows (organizer, sold_day) WHERE sold_day IS NOT NULL;

CREATE INDEX CONCURRENTLY IF NOT EXISTS order_events_by_day
    ON registration.order_events (organizer, day);

CREATE INDEX CONCURRENTLY IF NOT EXISTS order_events_without_outline
    ON registration.order_events (organizer, event) WHERE outline_seq <> seq;
