package example;

import io.github.semanode.LockHeldException;
import io.github.semanode.StaleTokenException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.boot.ApplicationArguments;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.scheduling.annotation.EnableScheduling;
import org.springframework.scheduling.annotation.Scheduled;

/** Deposits into an account in the database at $SPRING_DATASOURCE_URL. Without --fence, it can lose updates. */
@SpringBootApplication
@EnableScheduling
public class Worker {
    private static final Logger log = LoggerFactory.getLogger(Worker.class);

    private final Deposits deposits;
    private final boolean fenced;

    Worker(Deposits deposits, ApplicationArguments arguments) {
        this.deposits = deposits;
        this.fenced = arguments.containsOption("fence");
    }

    public static void main(String[] args) {
        SpringApplication.run(Worker.class, args);
    }

    @Scheduled(fixedDelay = 1)
    void deposit() throws InterruptedException {
        try {
            log.info("wrote balance {}", fenced ? deposits.deposit() : deposits.depositWithoutFencing());
        } catch (StaleTokenException | LockHeldException e) {
            log.warn("deposit failed: {}", e.getMessage());
        }
    }
}
