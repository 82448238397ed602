"""The API for the entrance: check-in, the box office, payments and helpers' devices."""
