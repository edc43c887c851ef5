package io.github.semanode;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.junit.jupiter.api.Named.named;

import jakarta.persistence.AttributeConverter;
import jakarta.persistence.Convert;
import jakarta.persistence.Embeddable;
import jakarta.persistence.Embedded;
import jakarta.persistence.Entity;
import jakarta.persistence.FetchType;
import jakarta.persistence.Id;
import jakarta.persistence.JoinColumn;
import jakarta.persistence.ManyToOne;
import jakarta.persistence.OneToOne;
import java.sql.SQLException;
import java.util.List;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.stream.Stream;
import org.hibernate.Session;
import org.hibernate.SessionFactory;
import org.hibernate.cfg.Configuration;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Named;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;

/** Tests mappings that Hibernate refreshes or compares in a special way, regardless of the database. */
@Tag("databases")
final class JpaFenceMappingsTest extends RealNodeFixture {
    @Entity(name = "cart")
    static class Cart {
        @Id
        long id;

        Long code;
        Long aisle;
        Long bay;

        @OneToOne(fetch = FetchType.LAZY)
        Customer customer;

        @OneToOne(fetch = FetchType.LAZY)
        Guest guest;

        long getId() {
            return id;
        }
    }

    @Entity(name = "customer")
    static class Customer {
        @Id
        long id;

        @OneToOne(mappedBy = "customer", fetch = FetchType.LAZY)
        Cart cart;

        Cart getCart() {
            return cart;
        }
    }

    @Entity(name = "guest")
    static class Guest {
        @Id
        long id;

        @Embedded
        Visit visit;

        Cart getCart() {
            return visit.cart;
        }
    }

    @Embeddable
    static class Visit {
        long pages;

        @OneToOne(mappedBy = "guest", fetch = FetchType.LAZY)
        Cart cart;
    }

    @Entity(name = "coupon")
    static class Coupon {
        @Id
        long id;

        @ManyToOne(fetch = FetchType.LAZY)
        @JoinColumn(referencedColumnName = "code")
        Cart cart;
    }

    @Entity(name = "label")
    static class Label {
        @Id
        long id;

        @ManyToOne(fetch = FetchType.LAZY)
        @JoinColumn(name = "aisle", referencedColumnName = "aisle")
        @JoinColumn(name = "bay", referencedColumnName = "bay")
        Cart cart;
    }

    @Entity(name = "note")
    static class Note {
        @Id
        long id;

        @Convert(converter = BodyConverter.class)
        Body body;
    }

    /** Has no equals. */
    static class Body {
        final String text;

        Body(String text) {
            this.text = text;
        }
    }

    public static class BodyConverter implements AttributeConverter<Body, String> {
        @Override
        public String convertToDatabaseColumn(Body body) {
            return body.text;
        }

        @Override
        public Body convertToEntityAttribute(String column) {
            return new Body(column);
        }
    }

    private static Database database;
    private static SessionFactory factory;

    private Session session;
    private Hold hold;

    @BeforeAll
    static void createDatabase() throws SQLException {
        database = new Database(Database.Server.POSTGRES);
        Configuration configuration = new Configuration();
        List.of(Cart.class, Customer.class, Guest.class, Coupon.class, Label.class, Note.class)
                .forEach(configuration::addAnnotatedClass);
        configuration.getProperties().put("jakarta.persistence.nonJtaDataSource", database.dataSource());
        configuration.setProperty("hibernate.hbm2ddl.auto", "create-only");
        factory = configuration.buildSessionFactory();
        database.execute("INSERT INTO customer (id) VALUES (1)");
        database.execute("INSERT INTO guest (id, pages) VALUES (1, 0)");
        database.execute("INSERT INTO coupon (id) VALUES (1)");
        database.execute("INSERT INTO label (id) VALUES (1)");
        database.execute("INSERT INTO cart (id) VALUES (1), (2)");
        database.execute("INSERT INTO note (id, body) VALUES (1, '')");
    }

    @AfterAll
    static void dropDatabase() throws SQLException {
        if (factory != null) {
            factory.close();
            database.close();
        }
    }

    @BeforeEach
    void open() throws InterruptedException {
        hold = lock.acquire();
        session = factory.openSession();
        session.beginTransaction();
    }

    @AfterEach
    void close() {
        hold.close();
        session.getTransaction().rollback();
        session.close();
    }

    static Stream<Arguments> associations() {
        List<Named<Function<Session, Cart>>> reads = List.of(
                named("one-to-one", s -> s.find(Customer.class, 1L).getCart()),
                named("embedded one-to-one", s -> s.find(Guest.class, 1L).getCart()),
                named("many-to-one by two columns", s -> s.find(Label.class, 1L).cart),
                named("many-to-one by a unique key", s -> s.find(Coupon.class, 1L).cart));
        List<Named<Consumer<Session>>> preloads = List.of(
                named("parent first", s -> {}),
                named("target first", s -> s.find(Cart.class, 1L)),
                named("next target first", s -> s.find(Cart.class, 2L)),
                named("proxy of the target first", s -> s.getReference(Cart.class, 1L)));
        return reads.stream().flatMap(read -> preloads.stream().map(preload -> Arguments.of(read, preload)));
    }

    @ParameterizedTest
    @MethodSource("associations")
    void replacedTargetIsRefreshed(Function<Session, Cart> read, Consumer<Session> preload) throws SQLException {
        assignCart(1);
        preload.accept(session);
        assertThat(read.apply(session).getId()).isEqualTo(1);
        assignCart(2);

        JpaFence.advance(session, hold);
        assertThat(read.apply(session).getId()).isEqualTo(2);
        assertThat(session.contains(read.apply(session))).isTrue();
    }

    @ParameterizedTest
    @MethodSource("associations")
    void removedTargetIsRefreshed(Function<Session, Cart> read, Consumer<Session> preload) throws SQLException {
        assignCart(1);
        preload.accept(session);
        assertThat(read.apply(session).getId()).isEqualTo(1);
        unassignCart();

        JpaFence.advance(session, hold);
        assertThat(read.apply(session)).isNull();
    }

    @ParameterizedTest
    @MethodSource("associations")
    void addedTargetIsRefreshed(Function<Session, Cart> read, Consumer<Session> preload) throws SQLException {
        unassignCart();
        preload.accept(session);
        assertThat(read.apply(session)).isNull();
        assignCart(1);

        JpaFence.advance(session, hold);
        assertThat(read.apply(session).getId()).isEqualTo(1);
    }

    @Test
    void rejectionOfUnchangedConvertedFieldNamesEquals() {
        session.find(Note.class, 1L);

        assertThatThrownBy(() -> JpaFence.advance(session, hold))
                .isInstanceOf(InvalidRequestException.class)
                .hasMessageContaining("lacks equals");
    }

    private static void assignCart(long id) throws SQLException {
        unassignCart();
        database.execute(
                "UPDATE cart SET code = 7, aisle = 3, bay = 4, customer_id = 1, guest_id = 1 WHERE id = " + id);
        database.execute("UPDATE coupon SET cart_code = 7");
        database.execute("UPDATE label SET aisle = 3, bay = 4");
    }

    private static void unassignCart() throws SQLException {
        database.execute("UPDATE coupon SET cart_code = NULL");
        database.execute("UPDATE label SET aisle = NULL, bay = NULL");
        database.execute("UPDATE cart SET code = NULL, aisle = NULL, customer_id = NULL, guest_id = NULL");
    }
}
