"""The `Backend` that calls real nodes over HTTP. It chooses a node, and repeats each call until it has a result."""
