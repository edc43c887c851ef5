package io.github.semanode;

import io.github.semanode.internal.runtime.Text;
import java.util.List;

/**
 * One name of a lock, and how much of it the lock takes.
 *
 * @param permits the permit limit, or 0 if it was not set
 */
record Claim(String name, int permits, int weight, boolean shared) {
    static final int MAX_PERMITS = 10_000;

    static Claim exclusive(String name) {
        return new Claim(Text.checkName(name), 0, 1, false);
    }

    /** Reports whether the claims can hold one name together. The smallest permit limit applies. */
    static boolean fit(List<Claim> claims) {
        int total = 0;
        int limit = Integer.MAX_VALUE;
        for (Claim claim : claims) {
            total += claim.weight;
            limit = Math.min(limit, claim.limit());
        }
        return total <= limit;
    }

    /** Reports whether this is a mutex, which needs no options in a request. */
    boolean isPlain() {
        return !shared && permits <= 1 && weight == 1;
    }

    /** Reports whether this claim keeps every other holder out. */
    boolean isExclusive() {
        return limit() <= weight;
    }

    boolean covers(Claim other) {
        boolean atLeastAsStrong = isExclusive() || equals(other);
        return name.equals(other.name) && atLeastAsStrong;
    }

    boolean conflictsWith(Claim other) {
        return name.equals(other.name) && !fit(List.of(this, other));
    }

    void validate() {
        if (shared && permits != 0) {
            throw new InvalidRequestException(
                    "lock " + Text.quote(name) + " is shared, so it has no permit limit: remove permits", name);
        }
        if (weight > limit()) {
            String message =
                    "lock " + Text.quote(name) + " has weight " + weight + ", but only " + limit() + " permits";
            throw new InvalidRequestException(message, name);
        }
    }

    private int limit() {
        return shared ? Integer.MAX_VALUE : Math.max(1, permits);
    }
}
