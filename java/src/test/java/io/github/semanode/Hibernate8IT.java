package io.github.semanode;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import jakarta.persistence.Entity;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import jakarta.persistence.Id;
import jakarta.persistence.PersistenceConfiguration;
import java.util.Map;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Needs Hibernate 8 on the class path. Its name keeps it out of Maven's default run; the CI step "fencing" runs it. */
@Tag("databases")
final class Hibernate8IT extends RealNodeFixture {
    @Entity(name = "note")
    static class Note {
        @Id
        long id;
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void checkIsRejectedBeforeItWritesTheToken(boolean loadsEntity) throws Exception {
        try (Database database = new Database(Database.Server.POSTGRES);
                EntityManagerFactory factory = new PersistenceConfiguration("notes")
                        .managedClass(Note.class)
                        .property("jakarta.persistence.nonJtaDataSource", database.dataSource())
                        .property("hibernate.hbm2ddl.auto", "create-only")
                        .createEntityManagerFactory();
                EntityManager entityManager = factory.createEntityManager(Map.of()); // JPA 4 lacks the shorter form
                Hold hold = lock.acquire()) {
            database.execute("INSERT INTO note (id) VALUES (1)");
            if (loadsEntity) {
                assertThat(entityManager.find(Note.class, 1L)).isNotNull();
            }
            entityManager.getTransaction().begin();

            try {
                assertThatThrownBy(() -> JpaFence.advance(entityManager, hold))
                        .isInstanceOf(InvalidRequestException.class)
                        .hasMessageContainingAll("supports Hibernate 6 and 7, not 8.", "use Hibernate 7, or call");
            } finally {
                entityManager.getTransaction().commit(); // makes any write visible
            }
            assertThat(database.tokens()).isEmpty();
        }
    }
}
