"""Bank transfers: imports statements, matches payments, and writes SEPA files for refunds."""
