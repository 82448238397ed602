"""The API for the entrance: check-in, walk-in sales, cash payments and helpers' devices."""
