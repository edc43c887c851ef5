package example;

import io.github.semanode.StaleTokenException;
import io.github.semanode.spring.Locked;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.jdbc.core.JdbcTemplate;

/** Fences without JPA on the class path. */
@SpringBootApplication
public class Application {
    public static void main(String[] args) {
        try (var context = SpringApplication.run(Application.class, args)) {
            JdbcTemplate jdbc = context.getBean(JdbcTemplate.class);
            try {
                context.getBean(Application.class).depositTwice(jdbc, 7);
            } catch (StaleTokenException e) {
                System.out.println(
                        "rejected, balance " + jdbc.queryForObject("SELECT balance FROM account", long.class));
            }
        }
    }

    @Locked("account/#{#id}")
    public void depositTwice(JdbcTemplate jdbc, long id) {
        jdbc.update("UPDATE account SET balance = balance + 1");
        jdbc.update("UPDATE sema_fence SET token = token + 1"); // as a later holder would
        jdbc.update("UPDATE account SET balance = balance + 1");
    }
}
