package example;

import io.github.semanode.LockLostException;
import io.github.semanode.Sema;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.scheduling.annotation.EnableScheduling;
import org.springframework.scheduling.annotation.Scheduled;

/** Deposits into an account in the database at $SPRING_DATASOURCE_URL. Without --fence, it can lose updates. */
@SpringBootApplication
@EnableScheduling
public class Worker {
    private static final Logger log = LoggerFactory.getLogger(Worker.class);

    private final Deposits deposits;

    Worker(Deposits deposits) {
        this.deposits = deposits;
    }

    public static void main(String[] args) {
        SpringApplication.run(Worker.class, args);
    }

    /** Spring closes the client after the beans that use it. */
    @Bean
    static Sema sema() {
        return Sema.builder().build(); // reads $SEMANODE_ENDPOINTS
    }

    @Scheduled(fixedDelay = 1)
    void deposit() throws InterruptedException {
        try {
            log.info("wrote balance {}", deposits.deposit());
        } catch (LockLostException e) { // includes StaleTokenException
            log.warn("deposit failed: {}", e.getMessage());
        }
    }
}
