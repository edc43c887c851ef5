package example;

import io.github.semanode.Sema;
import io.github.semanode.StaleTokenException;
import io.github.semanode.spring.Locks;
import jakarta.persistence.Entity;
import jakarta.persistence.Id;
import java.util.concurrent.CompletableFuture;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.data.jpa.repository.JpaRepository;

/** Runs the class Accounts of the Spring guide. In its last call, a later holder deposits during the slow call. */
@SpringBootApplication
public class Application {
    public static void main(String[] args) {
        try (var context = SpringApplication.run(Application.class, args)) {
            Accounts accounts = context.getBean(Accounts.class);
            accounts.deposit(7, 100);
            accounts.payInterest(7, balance -> balance / 10);
            try {
                accounts.payInterest(7, balance -> {
                    context.getBean(Sema.class)
                            .releaseToken("account/7", Locks.current().token());
                    CompletableFuture.runAsync(() -> accounts.deposit(7, 5), Thread::startVirtualThread)
                            .join();
                    return balance / 10;
                });
            } catch (StaleTokenException e) {
                Account account =
                        context.getBean(AccountRepository.class).findById(7L).orElseThrow();
                System.out.println("rejected, balance " + account.balance);
            }
        }
    }
}

@Entity
class Account {
    @Id
    long id;

    long balance;
}

interface AccountRepository extends JpaRepository<Account, Long> {}
