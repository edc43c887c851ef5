import io.github.semanode.LockLostException;
import io.github.semanode.Sema;
import io.github.semanode.SemaLock;
import java.time.Duration;

/**
 * Usage: Program ENDPOINT SEMANODE
 *
 * <p>A program written for the library of 4e0889fc, with the API that this release added. It must keep compiling and
 * working with every later library and node, so do not adapt it to a change in either.
 */
record Program(Sema alice, String endpoint, String semanode) {
    public static void main(String[] args) throws Exception {
        String endpoint = args[0];
        try (Sema alice = Sema.builder().endpoints(endpoint).owner("alice").build()) {
            new Program(alice, endpoint, args[1]).interruptOnLoss();
        }
    }

    private void interruptOnLoss() throws Exception {
        SemaLock view = alice.lock("view").ttl(Duration.ofSeconds(10)).asLock().interruptOnLoss();
        view.lock();
        new ProcessBuilder(semanode, "release", "view", "--force", "--endpoints", endpoint)
                .inheritIO()
                .start();
        try {
            Thread.sleep(60_000);
            throw new AssertionError("the loss did not interrupt the holder");
        } catch (InterruptedException expected) {
            unlockLost(view);
        }
    }

    private static void unlockLost(SemaLock view) {
        try {
            view.unlock();
        } catch (LockLostException expected) {
            return;
        }
        throw new AssertionError("unlock did not report the loss");
    }
}
