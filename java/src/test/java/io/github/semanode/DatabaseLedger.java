package io.github.semanode;

import jakarta.persistence.Entity;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import jakarta.persistence.Id;
import java.sql.SQLException;
import javax.sql.DataSource;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.DataSourceUtils;
import org.springframework.orm.jpa.JpaTransactionManager;
import org.springframework.orm.jpa.LocalContainerEntityManagerFactoryBean;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.orm.jpa.persistenceunit.PersistenceManagedTypes;
import org.springframework.orm.jpa.vendor.HibernateJpaVendorAdapter;
import org.springframework.transaction.PlatformTransactionManager;

/** A ledger in a new database, with one of Spring's transaction managers. */
abstract class DatabaseLedger implements Ledger, AutoCloseable {
    enum Api {
        JDBC,
        JPA
    }

    @Entity(name = "account")
    static class Account {
        @Id
        long id;

        long balance;
    }

    final Database database;
    final DataSource source;

    private DatabaseLedger(Database.Server server) throws SQLException {
        database = new Database(server);
        database.execute("ALTER TABLE account ADD id bigint NOT NULL DEFAULT 1");
        source = database.dataSource();
    }

    static DatabaseLedger open(Database.Server server, Api api) throws SQLException {
        return switch (api) {
            case JDBC -> new Jdbc(server);
            case JPA -> new Jpa(server);
        };
    }

    /** Sends the pending writes, which then lock their row. */
    void flush() {}

    @Override
    public final long balance() throws SQLException {
        return database.balance();
    }

    @Override
    public void close() throws SQLException {
        database.close();
    }

    private static final class Jdbc extends DatabaseLedger {
        private final JdbcTemplate jdbc = new JdbcTemplate(source);
        private final PlatformTransactionManager manager = new DataSourceTransactionManager(source);

        Jdbc(Database.Server server) throws SQLException {
            super(server);
        }

        @Override
        public PlatformTransactionManager manager() {
            return manager;
        }

        @Override
        public void deposit() {
            long read = jdbc.queryForObject("SELECT balance FROM account", Long.class);
            jdbc.update("UPDATE account SET balance = ?", read + 1);
        }

        @Override
        public void checkToken(Hold hold) throws SQLException {
            Fence.advance(DataSourceUtils.getConnection(source), hold);
        }
    }

    /** Writes only during the commit, as Hibernate does by default. */
    private static final class Jpa extends DatabaseLedger {
        private final EntityManagerFactory factory = newFactory(source);
        private final EntityManager entities = SharedEntityManagerCreator.createSharedEntityManager(factory);
        private final PlatformTransactionManager manager = new JpaTransactionManager(factory);

        Jpa(Database.Server server) throws SQLException {
            super(server);
        }

        @Override
        public PlatformTransactionManager manager() {
            return manager;
        }

        @Override
        public void deposit() {
            entities.find(Account.class, 1L).balance++;
        }

        @Override
        public void checkToken(Hold hold) {
            flush(); // the check rejects the pending changes of an earlier block
            JpaFence.advance(entities, hold);
        }

        @Override
        void flush() {
            entities.flush();
        }

        @Override
        public void close() throws SQLException {
            factory.close();
            super.close();
        }

        private static EntityManagerFactory newFactory(DataSource source) {
            LocalContainerEntityManagerFactoryBean setup = new LocalContainerEntityManagerFactoryBean();
            setup.setDataSource(source);
            setup.setJpaVendorAdapter(new HibernateJpaVendorAdapter());
            setup.setManagedTypes(PersistenceManagedTypes.of(Account.class.getName()));
            setup.afterPropertiesSet();
            return setup.getObject();
        }
    }
}
