"""The `Backend` of `semanode.testing`, which keeps its locks in memory."""
