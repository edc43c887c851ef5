"""Acquires, renews and releases grants through a `Backend`. It does not know which code holds them."""
