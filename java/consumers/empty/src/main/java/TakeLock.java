import io.github.semanode.Hold;
import io.github.semanode.Sema;
import java.io.IOException;

/** Runs a command under a lock. It does not close the client, whose threads must not keep the JVM alive. */
public class TakeLock {
    public static void main(String[] command) throws IOException, InterruptedException {
        Sema sema = Sema.builder().build();
        try (Hold hold = sema.lock("consumer").acquire()) {
            new ProcessBuilder(command).inheritIO().start().waitFor();
            hold.check();
        }
    }
}
