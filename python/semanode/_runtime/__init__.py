"""What the other layers share within a process: the I/O thread, clocks, promises, timeouts and limits."""
