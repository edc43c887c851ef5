import static org.mockito.AdditionalAnswers.*;
import static org.mockito.Mockito.*;

import io.github.semanode.Fence;
import io.github.semanode.Hold;
import io.github.semanode.NamedLock;
import io.github.semanode.Sema;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.*;

/** Checks that the manual's mock runs blocks without a node or a database, and that deep stubs skip them. */
public final class MockLock {
    private static final Connection TX = mock(Connection.class);

    public static void main(String[] args) throws Exception {
        mock(Sema.class, RETURNS_DEEP_STUBS).lock("report").run(MockLock::write);
        verifyNoInteractions(TX);

        // The script "check" inserts the example here.

        verify(TX, times(5)).commit();
        verifyNoMoreInteractions(TX);
    }

    private static void codeUnderTest(Sema sema) throws Exception {
        NamedLock lock = sema.lock("report").waitLimit(Duration.ofSeconds(10));
        lock.run(MockLock::write);
        String result = lock.call(MockLock::write);
        if (!"written".equals(result)) {
            throw new AssertionError("call returned " + result);
        }
        try (Hold hold = lock.acquire()) {
            write(hold);
        }
        write(lock.tryAcquire().orElseThrow());
        write(lock.tryAcquire(Duration.ofSeconds(1)).orElseThrow());
    }

    private static String write(Hold hold) throws SQLException {
        hold.check();
        Fence.advance(TX, hold);
        TX.commit();
        hold.markDone();
        return "written";
    }
}
