"""Reads the facts and commands of earlier releases, which are immutable and so keep their old shapes."""
