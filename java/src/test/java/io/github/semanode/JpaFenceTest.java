package io.github.semanode;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.junit.jupiter.api.Assumptions.assumeTrue;
import static org.junit.jupiter.api.Named.named;

import jakarta.persistence.CascadeType;
import jakarta.persistence.ElementCollection;
import jakarta.persistence.Entity;
import jakarta.persistence.EntityManager;
import jakarta.persistence.Id;
import jakarta.persistence.ManyToOne;
import jakarta.persistence.OneToMany;
import jakarta.persistence.OneToOne;
import jakarta.persistence.PersistenceException;
import jakarta.persistence.Version;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import java.util.function.ToLongFunction;
import java.util.stream.Stream;
import org.hibernate.Session;
import org.hibernate.SessionFactory;
import org.hibernate.annotations.Cache;
import org.hibernate.annotations.CacheConcurrencyStrategy;
import org.hibernate.cfg.Configuration;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Named;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.AfterParameterizedClassInvocation;
import org.junit.jupiter.params.BeforeParameterizedClassInvocation;
import org.junit.jupiter.params.Parameter;
import org.junit.jupiter.params.ParameterizedClass;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;
import org.junit.jupiter.params.provider.MethodSource;
import org.springframework.orm.jpa.ExtendedEntityManagerCreator;
import org.springframework.orm.jpa.LocalEntityManagerFactoryBean;
import org.springframework.orm.jpa.SharedEntityManagerCreator;

/** The tests load entities before their transaction begins, as a request does with Spring's open-in-view. */
@Tag("databases")
@ParameterizedClass
@EnumSource(
        names = {"POSTGRES", "MYSQL"},
        value = Database.Server.class)
final class JpaFenceTest extends RealNodeFixture {
    @Entity(name = "wallet")
    @Cache(usage = CacheConcurrencyStrategy.NONSTRICT_READ_WRITE)
    static class Wallet {
        @Id
        long id;

        long balance;

        @ElementCollection
        @Cache(usage = CacheConcurrencyStrategy.NONSTRICT_READ_WRITE)
        List<Long> limits = new ArrayList<>();

        @OneToMany(mappedBy = "wallet", cascade = CascadeType.ALL, orphanRemoval = true)
        List<Payment> payments = new ArrayList<>();

        @OneToOne(mappedBy = "wallet", cascade = CascadeType.PERSIST, orphanRemoval = true)
        Card card;

        long getBalance() {
            return balance;
        }
    }

    @Entity(name = "payment")
    static class Payment {
        @Id
        long id;

        long amount;

        @Version
        long version;

        @ManyToOne
        Wallet wallet;
    }

    @Entity(name = "card")
    static class Card {
        @Id
        long id;

        @OneToOne
        Wallet wallet;
    }

    private static Database database;
    private static SessionFactory factory;

    @Parameter
    Database.Server server;

    private Session session;
    private Hold hold;

    @BeforeParameterizedClassInvocation
    static void createDatabase(Database.Server server) throws SQLException {
        database = new Database(server);
        Configuration configuration = new Configuration();
        List.of(Wallet.class, Payment.class, Card.class).forEach(configuration::addAnnotatedClass);
        configuration
                .getProperties()
                .putAll(Map.of(
                        "jakarta.persistence.nonJtaDataSource",
                        database.dataSource(),
                        "hibernate.hbm2ddl.auto",
                        "create-only",
                        "hibernate.cache.region.factory_class",
                        new MapCache(),
                        "hibernate.cache.use_query_cache",
                        "true"));
        factory = configuration.buildSessionFactory();
    }

    @AfterParameterizedClassInvocation
    static void dropDatabase() throws SQLException {
        if (factory != null && factory.isOpen()) {
            factory.close();
            database.close();
        }
    }

    @BeforeEach
    void open() throws Exception {
        for (String table : List.of("card", "payment", "wallet_limits", "wallet", "sema_fence")) {
            database.execute("DELETE FROM " + table);
        }
        database.execute("INSERT INTO wallet (id, balance) VALUES (1, 0), (2, 0)");
        database.execute("INSERT INTO wallet_limits (wallet_id, limits) VALUES (1, 0)");
        database.execute("INSERT INTO payment (id, wallet_id, amount, version) VALUES (1, 1, 0, 0)");
        database.execute("INSERT INTO card (id, wallet_id) VALUES (1, 1)");
        factory.getCache().evictAllRegions();
        session = factory.openSession();
        hold = lock.acquire();
    }

    @AfterEach
    void close() {
        hold.close();
        if (session.getTransaction().isActive()) {
            session.getTransaction().rollback();
        }
        session.close();
    }

    @Test
    void loadedEntitiesAreRefreshedAndStayManaged() throws SQLException {
        Wallet wallet = wallet(session);
        Payment payment = wallet.payments.get(0);
        assertThat(wallet.limits).containsExactly(0L);
        setAllTo(10);

        beginFenced();
        wallet.balance++;
        wallet.limits.add(1L);
        payment.amount++;
        session.getTransaction().commit();

        assertThat(stored("balance FROM wallet WHERE id = 1")).isEqualTo(11);
        assertThat(stored("sum(limits) FROM wallet_limits")).isEqualTo(11);
        assertThat(stored("amount FROM payment")).isEqualTo(11);
        assertThat(database.tokens()).containsEntry(name, hold.token());
    }

    @Test
    void proxiesAndReadOnlyEntitiesAreRefreshed() throws SQLException {
        Wallet proxy = session.getReference(Wallet.class, 1L);
        assertThat(proxy.getBalance()).isZero();
        Payment payment = session.find(Payment.class, 1L);
        session.setReadOnly(payment, true);
        setAllTo(10);

        beginFenced();
        assertThat(proxy.getBalance()).isEqualTo(10);
        assertThat(session.contains(proxy)).isTrue();
        assertThat(payment.amount).isEqualTo(10);
    }

    @Test
    void deletedRowFailsTheCheck() throws SQLException {
        session.find(Payment.class, 1L);
        database.execute("DELETE FROM payment");

        assertThatThrownBy(this::beginFenced).isInstanceOf(PersistenceException.class);
        assertThat(session.getTransaction().getRollbackOnly()).isTrue();
    }

    static Stream<Named<Consumer<EntityManager>>> changes() {
        return Stream.of(
                named("field", manager -> wallet(manager).balance++),
                named("persist", manager -> manager.persist(new Wallet())),
                named("remove", manager -> manager.remove(wallet(manager))),
                named("element", manager -> wallet(manager).limits.add(1L)),
                named("replaced collection", manager -> wallet(manager).limits = new ArrayList<>()),
                named(
                        "child in an unloaded collection",
                        manager -> wallet(manager).payments.add(new Payment())),
                named("orphan", manager -> wallet(manager).payments.clear()),
                named("new one-to-one", manager -> manager.find(Wallet.class, 2L).card = new Card()),
                named("orphaned one-to-one", manager -> wallet(manager).card = null));
    }

    @ParameterizedTest
    @MethodSource("changes")
    void pendingChangeIsRejectedWithoutAFlush(Consumer<EntityManager> change) {
        session.beginTransaction();
        change.accept(session);

        assertThatThrownBy(() -> JpaFence.advance(session, hold))
                .isInstanceOf(InvalidRequestException.class)
                .hasMessageContaining("pending changes");
        assertThat(flushedBalance()).isZero();
        assertThat(session.getTransaction().getRollbackOnly()).isTrue();
    }

    @ParameterizedTest
    @MethodSource("changes")
    void committedChangeIsNoLongerPending(Consumer<EntityManager> change) {
        beginFenced();
        change.accept(session);
        session.getTransaction().commit();

        beginFenced();
    }

    static Stream<Named<ToLongFunction<EntityManager>>> cachedReads() {
        return Stream.of(
                named("find", manager -> wallet(manager).balance),
                named("find with hints", manager -> manager.find(Wallet.class, 1L, Map.of("other", 1)).balance),
                named("proxy", manager -> manager.getReference(Wallet.class, 1L).getBalance()),
                named("collection", manager -> wallet(manager).limits.get(0)),
                named(
                        "query",
                        manager -> manager.createQuery("SELECT balance FROM wallet WHERE id = 1", Long.class)
                                .setHint("org.hibernate.cacheable", true)
                                .getSingleResult()));
    }

    @ParameterizedTest
    @MethodSource("cachedReads")
    void secondLevelCacheIsBypassed(ToLongFunction<EntityManager> read) throws SQLException {
        factory.inTransaction(other -> assertThat(read.applyAsLong(other)).isZero());
        setAllTo(10);
        factory.inTransaction(other ->
                assertThat(read.applyAsLong(other)).as("the cached value").isZero());

        beginFenced();
        assertThat(read.applyAsLong(session)).isEqualTo(10);
    }

    @Test
    void repeatedCheckNeitherFlushesNorDiscards() throws SQLException {
        beginFenced();
        wallet(session).balance++;
        JpaFence.advance(session, hold);
        assertThat(flushedBalance()).isZero();

        session.getTransaction().commit();
        assertThat(stored("balance FROM wallet WHERE id = 1")).isEqualTo(1);
    }

    @Test
    void checkOfAnotherLockIsNotARepeat() throws Exception {
        beginFenced();
        wallet(session).balance++;
        try (Hold other = sema.lock(LocalCluster.uniqueName()).ttl(TTL).acquire()) {
            assertThatThrownBy(() -> JpaFence.advance(session, other)).hasMessageContaining("pending changes");
        }
    }

    @Test
    void checkInTheNextTransactionIsNotARepeat() throws SQLException {
        beginFenced();
        Wallet wallet = wallet(session);
        session.getTransaction().commit();
        setAllTo(10);

        beginFenced();
        assertThat(wallet.balance).isEqualTo(10);
    }

    @Test
    void staleTokenPreventsTheCommit() throws SQLException {
        commitLaterToken();
        assertThatThrownBy(this::beginFenced).isInstanceOf(StaleTokenException.class);
        assertThat(session.getTransaction().getRollbackOnly()).isTrue();
    }

    @Test
    void proxyThatSpringUsesForOpenInViewIsAccepted() throws SQLException {
        LocalEntityManagerFactoryBean info = new LocalEntityManagerFactoryBean();
        info.setEntityManagerInterface(EntityManager.class);
        EntityManager proxy = ExtendedEntityManagerCreator.createApplicationManagedEntityManager(session, info);
        proxy.getTransaction().begin();
        JpaFence.advance(proxy, hold);
        proxy.getTransaction().commit();
        assertThat(database.tokens()).containsEntry(name, hold.token());
    }

    @Test
    void missingTransactionIsRejected() {
        for (EntityManager manager : List.of(session, SharedEntityManagerCreator.createSharedEntityManager(factory))) {
            assertThatThrownBy(() -> JpaFence.advance(manager, hold))
                    .isInstanceOf(InvalidRequestException.class)
                    .hasMessageContaining("has no transaction");
        }
    }

    @Test
    void holderThatPausesBeyondTheIdleLimitWritesNothing() throws SQLException {
        assumeTrue(database.isPostgres(), "only PostgreSQL has an idle limit");
        beginFenced();
        Wallet wallet = wallet(session);
        session.doWork(tx -> Database.execute(tx, "SET LOCAL idle_in_transaction_session_timeout = 100"));
        commitLaterToken(); // waits until PostgreSQL has ended the holder's session
        setAllTo(10);

        wallet.balance++;
        assertThatThrownBy(session.getTransaction()::commit).isInstanceOf(PersistenceException.class);
        assertThat(stored("balance FROM wallet WHERE id = 1")).isEqualTo(10);
    }

    private void beginFenced() {
        session.beginTransaction();
        JpaFence.advance(session, hold);
    }

    private long flushedBalance() {
        return session.doReturningWork(tx -> Database.number(tx, "SELECT balance FROM wallet WHERE id = 1"));
    }

    private void commitLaterToken() throws SQLException {
        try (Connection tx = database.begin()) {
            Fence.advance(tx, List.of(name), hold.token() + 1);
            tx.commit();
        }
    }

    private static Wallet wallet(EntityManager manager) {
        return manager.find(Wallet.class, 1L);
    }

    /** Writes as another process would, which leaves the caches stale. */
    private static void setAllTo(long value) throws SQLException {
        database.execute("UPDATE wallet SET balance = " + value);
        database.execute("UPDATE wallet_limits SET limits = " + value);
        database.execute("UPDATE payment SET version = version + 1, amount = " + value);
    }

    private static long stored(String selection) throws SQLException {
        try (Connection connection = database.connect("")) {
            return Database.number(connection, "SELECT " + selection);
        }
    }
}
