package example;

import io.github.semanode.spring.Locked;
import io.github.semanode.spring.Locks;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;

/** Locks without Spring's transactions on the class path. */
@SpringBootApplication
public class Application {
    public static void main(String[] args) {
        try (var context = SpringApplication.run(Application.class, args)) {
            context.getBean(Application.class).charge();
        }
    }

    @Locked(value = "provider", fence = false)
    public void charge() {
        System.out.println("held " + Locks.current().name());
    }
}
