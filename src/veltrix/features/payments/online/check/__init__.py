"""Tests a payment provider account by sending the requests of a sale, without recording any money."""
