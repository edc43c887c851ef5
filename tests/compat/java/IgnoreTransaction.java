import io.github.semanode.Hold;
import io.github.semanode.Sema;

/**
 * Usage: IgnoreTransaction ENDPOINT SEMANODE
 *
 * <p>A program whose lock no transaction keeps. Change it only for an intended break in tests/compat/breaks.txt.
 */
record IgnoreTransaction(Sema alice) {
    public static void main(String[] args) throws Exception {
        try (Sema alice = Sema.builder().endpoints(args[0]).owner("alice").build()) {
            IgnoreTransaction program = new IgnoreTransaction(alice);
            long first = program.charge();
            if (program.charge() <= first) {
                throw new AssertionError("the second block continued the first grant");
            }
        }
    }

    private long charge() throws Exception {
        try (Hold hold = alice.lock("charge").ignoreTransaction().acquire()) {
            return hold.token();
        }
    }
}
