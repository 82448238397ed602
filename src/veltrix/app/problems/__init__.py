"""Detects operational problems, and alerts the operator."""
