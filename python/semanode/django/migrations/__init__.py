"""The migrations of the table sema_fence."""
