package example;

import io.github.semanode.spring.Locked;
import org.springframework.stereotype.Service;
import org.springframework.transaction.support.TransactionTemplate;

@Service
class Deposits {
    private static final long ACCOUNT_ID = 1;

    private final AccountRepository accounts;
    private final TransactionTemplate transactions;

    Deposits(AccountRepository accounts, TransactionTemplate transactions) {
        this.accounts = accounts;
        this.transactions = transactions;
    }

    /** Adds 1 to the balance and returns the result. It uses no connection during the wait or the slow call. */
    @Locked("account")
    public long deposit() throws InterruptedException {
        long balance = accounts.findById(ACCOUNT_ID).orElseThrow().getBalance() + 1;
        Thread.sleep(500); // represents a slow call, such as to a payment provider
        transactions.executeWithoutResult(_ -> {
            accounts.findById(ACCOUNT_ID).orElseThrow().setBalance(balance);
            accounts.addToLedger(1);
        });
        return balance;
    }

    /** Does the same with only the lock, so it can lose an update. The call through "this" skips the other annotation. */
    @Locked(value = "account", fence = false)
    public long depositWithoutFencing() throws InterruptedException {
        return deposit();
    }
}
