package example;

import io.github.semanode.Fence;
import io.github.semanode.Hold;
import io.github.semanode.NamedLock;
import io.github.semanode.Sema;
import io.github.semanode.SemaTransactions;
import java.sql.Connection;
import java.time.Duration;
import org.springframework.boot.ApplicationArguments;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.stereotype.Service;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.TransactionSynchronizationManager;

@Service
public class Account {
    private final NamedLock lock;
    private final JdbcTemplate jdbc;
    private final boolean fenced;

    Account(Sema sema, JdbcTemplate jdbc, ApplicationArguments arguments) {
        this.lock = sema.lock("account").ttl(Duration.ofSeconds(2));
        this.jdbc = jdbc;
        this.fenced = arguments.containsOption("fence");
    }

    /** Adds 1 to the balance and returns the result. */
    @Transactional
    public long deposit() {
        Hold hold = SemaTransactions.holdUntilCompletion(lock);
        if (fenced) {
            fence(hold);
        }

        long balance = jdbc.queryForObject("SELECT balance FROM account", Long.class) + 1;
        jdbc.update("UPDATE account SET balance = ?", balance);
        jdbc.update("INSERT INTO ledger VALUES (1)");

        TransactionSynchronizationManager.registerSynchronization(new SlowCommit()); // only for the chaos test
        return balance;
    }

    /** JdbcTemplate provides the transaction's connection, and translates a SQLException. */
    private void fence(Hold hold) {
        jdbc.execute((Connection connection) -> {
            Fence.advance(connection, hold);
            return null;
        });
    }
}
