CREATE INDEX CONCURRENTLY IF NOT EXISTS order_rows_before_format_2
    ON registration.order_rows (event, format, seq) WHERE format < 2;
