"""Ties a lease to the code that runs under it: who holds it, and how that code learns of a loss."""
