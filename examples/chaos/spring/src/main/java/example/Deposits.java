package example;

import io.github.semanode.Hold;
import io.github.semanode.JpaFence;
import io.github.semanode.NamedLock;
import io.github.semanode.Sema;
import jakarta.persistence.EntityManager;
import java.time.Duration;
import org.springframework.boot.ApplicationArguments;
import org.springframework.stereotype.Service;
import org.springframework.transaction.support.TransactionTemplate;

@Service
class Deposits {
    private static final long ACCOUNT_ID = 1;

    private final NamedLock lock;
    private final AccountRepository accounts;
    private final TransactionTemplate transactions;
    private final EntityManager entityManager;
    private final boolean fenced;

    Deposits(
            Sema sema,
            AccountRepository accounts,
            TransactionTemplate transactions,
            EntityManager entityManager,
            ApplicationArguments arguments) {
        this.lock = sema.lock("account").ttl(Duration.ofSeconds(2));
        this.accounts = accounts;
        this.transactions = transactions;
        this.entityManager = entityManager;
        this.fenced = arguments.containsOption("fence");
    }

    /** Adds 1 to the balance and returns the result. It uses no connection during the wait or the slow call. */
    long deposit() throws InterruptedException {
        // Unlike lock.run, this does not interrupt the sleep after a loss. Many real calls ignore an interrupt too.
        try (Hold hold = lock.acquire()) {
            long balance = transactions.execute(status -> read(hold)) + 1;
            Thread.sleep(500); // represents a slow call, such as to a payment provider
            transactions.executeWithoutResult(status -> write(hold, balance));
            hold.markDone();
            return balance;
        }
    }

    private long read(Hold hold) {
        fence(hold);
        return accounts.findById(ACCOUNT_ID).orElseThrow().getBalance();
    }

    private void write(Hold hold, long balance) {
        fence(hold);
        accounts.findById(ACCOUNT_ID).orElseThrow().setBalance(balance);
        accounts.addToLedger(1);
    }

    private void fence(Hold hold) {
        if (fenced) {
            JpaFence.advance(entityManager, hold);
        }
    }
}
