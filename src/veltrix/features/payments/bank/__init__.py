"""Bank transfers: imports bank statements, matches payments to registrations, and writes SEPA files for
refunds."""
