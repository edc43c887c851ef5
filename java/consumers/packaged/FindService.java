import static java.util.concurrent.CompletableFuture.completedFuture;

import io.github.semanode.Hold;
import io.github.semanode.Sema;
import java.time.Duration;
import java.util.List;
import java.util.ServiceLoader;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ForkJoinPool;

/** Looks up a service of its own jar on each kind of thread on which the client runs a program's code. */
public class FindService {
    public interface Parser {}

    public static class JsonParser implements Parser {}

    public static void run() throws InterruptedException {
        try (Sema sema = Sema.builder().build()) {
            CompletableFuture<Boolean> leader = new CompletableFuture<>();
            sema.lock("leader").campaign(hold -> leader.complete(findsParser()));
            require("a leader's task", leader);

            CompletableFuture<Boolean> worker = new CompletableFuture<>();
            sema.lock("feeds").spread(List.of("eu"), (shard, hold) -> worker.complete(findsParser()));
            require("a shard's task", worker);

            CompletableFuture<Boolean> listener = new CompletableFuture<>();
            try (Hold hold = sema.lock("export").atMost(Duration.ofSeconds(3)).acquire()) {
                hold.markDone();
                hold.onLost(loss -> listener.complete(findsParser()));
                require("a listener", listener);
            }

            require(
                    "an asynchronous block",
                    sema.lock("crawler").callAsync(hold -> completedFuture(findsParser()), ForkJoinPool.commonPool()));
        }
    }

    private static boolean findsParser() {
        return ServiceLoader.load(Parser.class).findFirst().isPresent();
    }

    private static void require(String subject, CompletableFuture<Boolean> found) {
        if (!found.join()) {
            throw new AssertionError(subject + " cannot find the program's service");
        }
    }
}
