"""The stored rows from which lists, totals, tasks, bank matching and books read orders."""
