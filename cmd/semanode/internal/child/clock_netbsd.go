package child

const clockMonotonic = 3 // CLOCK_MONOTONIC, which package unix does not define for NetBSD
