package example;

import io.github.semanode.Sema;
import io.github.semanode.StaleTokenException;
import io.github.semanode.spring.Locks;
import jakarta.persistence.ElementCollection;
import jakarta.persistence.Entity;
import jakarta.persistence.EntityManager;
import jakarta.persistence.Id;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.hibernate.Hibernate;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.ApplicationContext;
import org.springframework.data.jpa.repository.JpaRepository;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.support.TransactionTemplate;

/** Runs the examples of the Spring guide. In the last payInterest, a later holder deposits during the slow call. */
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
                System.out.print("rejected, balance " + account.balance);
            }
            System.out.printf(
                    "; tags %s alone, %s after another writer%n", addTags(context, 1, 0), addTags(context, 2, 1));
        }
    }

    /** Runs the guide's example of loaded entities after the customer's visits have been set, and returns the stored tags. */
    private static List<String> addTags(ApplicationContext context, long id, long visits) {
        JdbcTemplate jdbc = context.getBean(JdbcTemplate.class);
        context.getBean(TransactionTemplate.class).executeWithoutResult(_ -> {
            Customer customer = context.getBean(EntityManager.class).find(Customer.class, id);
            Hibernate.initialize(customer.tags); // an unloaded collection would throw an exception instead
            Runnable otherWriter = () -> jdbc.update("UPDATE customer SET visits = ? WHERE id = ?", visits, id);
            CompletableFuture.runAsync(otherWriter, Thread::startVirtualThread).join();
            Tags.add(context.getBean(Accounts.class), customer);
        });
        return jdbc.queryForList(
                "SELECT tags FROM customer_tags WHERE customer_id = ? ORDER BY tags", String.class, id);
    }
}

@Entity
class Account {
    @Id
    long id;

    long balance;
}

@Entity
class Customer {
    @Id
    long id;

    long visits;

    @ElementCollection
    List<String> tags;
}

interface AccountRepository extends JpaRepository<Account, Long> {}
