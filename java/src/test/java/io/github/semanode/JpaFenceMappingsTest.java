package io.github.semanode;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.junit.jupiter.api.Named.named;

import jakarta.persistence.AttributeConverter;
import jakarta.persistence.Convert;
import jakarta.persistence.Embeddable;
import jakarta.persistence.Embedded;
import jakarta.persistence.EmbeddedId;
import jakarta.persistence.Entity;
import jakarta.persistence.FetchType;
import jakarta.persistence.Id;
import jakarta.persistence.JoinColumn;
import jakarta.persistence.ManyToOne;
import jakarta.persistence.OneToOne;
import java.sql.SQLException;
import java.util.List;
import java.util.UUID;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.stream.Stream;
import org.hibernate.Hibernate;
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
        String barcode;
        UUID uuid;
        Long aisle;
        Long bay;

        @OneToOne(fetch = FetchType.LAZY)
        Customer customer;

        @OneToOne(fetch = FetchType.LAZY)
        Guest guest;

        @OneToOne(fetch = FetchType.LAZY)
        @JoinColumn(name = "member_code", referencedColumnName = "code")
        Member memberByCode;

        @OneToOne(fetch = FetchType.LAZY)
        @JoinColumn(name = "member_login", referencedColumnName = "login")
        Member memberByLogin;

        @OneToOne(fetch = FetchType.LAZY)
        @JoinColumn(name = "member_uuid", referencedColumnName = "uuid")
        Member memberByUuid;

        @OneToOne(fetch = FetchType.LAZY)
        @JoinColumn(name = "member_block", referencedColumnName = "block")
        @JoinColumn(name = "member_seat", referencedColumnName = "seat")
        Member memberBySeat;

        @OneToOne(fetch = FetchType.LAZY)
        @JoinColumn(name = "member_email", referencedColumnName = "email")
        Member memberByEmail;

        @OneToOne(fetch = FetchType.LAZY)
        Subscriber subscriber;

        @OneToOne(fetch = FetchType.LAZY)
        @JoinColumn(name = "subscriber_code", referencedColumnName = "code")
        Subscriber subscriberByCode;

        @OneToOne(fetch = FetchType.LAZY)
        @JoinColumn(name = "subscriber_login", referencedColumnName = "login")
        Subscriber subscriberByLogin;

        @OneToOne(fetch = FetchType.LAZY)
        @JoinColumn(name = "subscriber_uuid", referencedColumnName = "uuid")
        Subscriber subscriberByUuid;

        @OneToOne(fetch = FetchType.LAZY)
        @JoinColumn(name = "subscriber_block", referencedColumnName = "block")
        @JoinColumn(name = "subscriber_seat", referencedColumnName = "seat")
        Subscriber subscriberBySeat;

        @OneToOne(fetch = FetchType.LAZY)
        @JoinColumn(name = "subscriber_email", referencedColumnName = "email")
        Subscriber subscriberByEmail;

        @OneToOne(fetch = FetchType.LAZY)
        Tenant tenant;

        @OneToOne(fetch = FetchType.LAZY)
        @JoinColumn(name = "tenant_code", referencedColumnName = "code")
        Tenant tenantByCode;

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

    /** Has a lazy association for each type of key. */
    @Entity(name = "member")
    static class Member {
        @Id
        long id;

        Long code;
        String login;
        UUID uuid;
        Long block;
        Long seat;

        @Embedded
        Contact contact;

        @OneToOne(mappedBy = "memberByCode", fetch = FetchType.LAZY)
        Cart cartByCode;

        @OneToOne(mappedBy = "memberByLogin", fetch = FetchType.LAZY)
        Cart cartByLogin;

        @OneToOne(mappedBy = "memberByUuid", fetch = FetchType.LAZY)
        Cart cartByUuid;

        @OneToOne(mappedBy = "memberBySeat", fetch = FetchType.LAZY)
        Cart cartBySeat;

        @OneToOne(mappedBy = "memberByEmail", fetch = FetchType.LAZY)
        Cart cartByEmail;
    }

    /** Has an eager association for each type of key. */
    @Entity(name = "subscriber")
    static class Subscriber {
        @Id
        long id;

        Long code;
        String login;
        UUID uuid;
        Long block;
        Long seat;

        @Embedded
        Contact contact;

        @OneToOne(mappedBy = "subscriber")
        Cart cart;

        @OneToOne(mappedBy = "subscriberByCode")
        Cart cartByCode;

        @OneToOne(mappedBy = "subscriberByLogin")
        Cart cartByLogin;

        @OneToOne(mappedBy = "subscriberByUuid")
        Cart cartByUuid;

        @OneToOne(mappedBy = "subscriberBySeat")
        Cart cartBySeat;

        @OneToOne(mappedBy = "subscriberByEmail")
        Cart cartByEmail;
    }

    @Embeddable
    static class Contact {
        String email;
    }

    @Entity(name = "tenant")
    static class Tenant {
        @EmbeddedId
        TenantId id;

        Long code;

        @OneToOne(mappedBy = "tenant", fetch = FetchType.LAZY)
        Cart cart;

        @OneToOne(mappedBy = "tenantByCode", fetch = FetchType.LAZY)
        Cart cartByCode;
    }

    @Embeddable
    record TenantId(long region, long serial) {}

    @Entity(name = "coupon")
    static class Coupon {
        @Id
        long id;

        @ManyToOne(fetch = FetchType.LAZY)
        @JoinColumn(name = "code", referencedColumnName = "code")
        Cart cartByCode;

        @ManyToOne(fetch = FetchType.LAZY)
        @JoinColumn(name = "barcode", referencedColumnName = "barcode")
        Cart cartByBarcode;

        @ManyToOne(fetch = FetchType.LAZY)
        @JoinColumn(name = "uuid", referencedColumnName = "uuid")
        Cart cartByUuid;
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

    /** An association to a cart. {@code assignment} is the SQL that links it to the cart whose ID replaces %d. */
    record Mapping(String name, Function<Session, Cart> read, String assignment) {
        @Override
        public String toString() {
            return name;
        }
    }

    private static final String UUID_KEY = "'00000000-0000-0000-0000-000000000007'";

    private static Database database;
    private static SessionFactory factory;

    private Session session;
    private Hold hold;

    @BeforeAll
    static void createDatabase() throws SQLException {
        database = new Database(Database.Server.POSTGRES);
        Configuration configuration = new Configuration();
        List.of(
                        Cart.class,
                        Customer.class,
                        Guest.class,
                        Member.class,
                        Subscriber.class,
                        Tenant.class,
                        Coupon.class,
                        Label.class,
                        Note.class)
                .forEach(configuration::addAnnotatedClass);
        configuration.getProperties().put("jakarta.persistence.nonJtaDataSource", database.dataSource());
        configuration.setProperty("hibernate.hbm2ddl.auto", "create-only");
        factory = configuration.buildSessionFactory();
        database.execute("INSERT INTO customer (id) VALUES (1)");
        database.execute("INSERT INTO guest (id, pages) VALUES (1, 0)");
        for (String table : List.of("member", "subscriber")) {
            database.execute("INSERT INTO " + table + " (id, code, login, uuid, block, seat, email)"
                    + " VALUES (1, 7, 'ann', " + UUID_KEY + ", 3, 4, 'ann@example.com')");
            database.execute("INSERT INTO " + table + " (id) VALUES (2)");
        }
        database.execute("INSERT INTO tenant (region, serial, code) VALUES (3, 4, 7)");
        database.execute("INSERT INTO coupon (id) VALUES (1)");
        database.execute("INSERT INTO label (id) VALUES (1)");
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

    /** Each name includes the type of the key that the foreign key refers to. */
    static Stream<Mapping> mappings() {
        return Stream.of(
                oneToOne("lazy, ID", s -> s.find(Customer.class, 1L).getCart(), "customer_id = 1"),
                oneToOne(
                        "lazy, ID, in an embedded object",
                        s -> s.find(Guest.class, 1L).getCart(),
                        "guest_id = 1"),
                oneToOne("lazy, composite ID", s -> tenant(s).cart, "tenant_region = 3, tenant_serial = 4"),
                oneToOne("lazy, Long instead of a composite ID", s -> tenant(s).cartByCode, "tenant_code = 7"),
                oneToOne("lazy, Long", s -> member(s).cartByCode, "member_code = 7"),
                oneToOne("lazy, String", s -> member(s).cartByLogin, "member_login = 'ann'"),
                oneToOne("lazy, UUID", s -> member(s).cartByUuid, "member_uuid = " + UUID_KEY),
                oneToOne("lazy, two columns", s -> member(s).cartBySeat, "member_block = 3, member_seat = 4"),
                oneToOne("lazy, embedded String", s -> member(s).cartByEmail, "member_email = 'ann@example.com'"),
                oneToOne("eager, ID", s -> subscriber(s).cart, "subscriber_id = 1"),
                oneToOne("eager, Long", s -> subscriber(s).cartByCode, "subscriber_code = 7"),
                oneToOne("eager, String", s -> subscriber(s).cartByLogin, "subscriber_login = 'ann'"),
                oneToOne("eager, UUID", s -> subscriber(s).cartByUuid, "subscriber_uuid = " + UUID_KEY),
                oneToOne(
                        "eager, two columns",
                        s -> subscriber(s).cartBySeat,
                        "subscriber_block = 3, subscriber_seat = 4"),
                oneToOne(
                        "eager, embedded String",
                        s -> subscriber(s).cartByEmail,
                        "subscriber_email = 'ann@example.com'"),
                manyToOne("Long", s -> coupon(s).cartByCode, "coupon", "code = 7"),
                manyToOne("String", s -> coupon(s).cartByBarcode, "coupon", "barcode = 'a7'"),
                manyToOne("UUID", s -> coupon(s).cartByUuid, "coupon", "uuid = " + UUID_KEY),
                manyToOne("two columns", s -> s.find(Label.class, 1L).cart, "label", "aisle = 3, bay = 4"));
    }

    private static Mapping oneToOne(String name, Function<Session, Cart> read, String foreignKey) {
        return new Mapping("one-to-one, " + name, read, "UPDATE cart SET " + foreignKey + " WHERE id = %d");
    }

    private static Mapping manyToOne(String name, Function<Session, Cart> read, String table, String key) {
        String assignment = "UPDATE cart SET " + key + " WHERE id = %d; UPDATE " + table + " SET " + key;
        return new Mapping("many-to-one, " + name, read, assignment);
    }

    static Stream<Arguments> associations() {
        List<Named<Consumer<Session>>> preloads = List.of(
                named("parent first", s -> {}),
                named("target first", s -> s.find(Cart.class, 1L)),
                named("next target first", s -> s.find(Cart.class, 2L)),
                named("proxy of the target first", s -> s.getReference(Cart.class, 1L)));
        return mappings().flatMap(mapping -> preloads.stream().map(preload -> Arguments.of(mapping, preload)));
    }

    @ParameterizedTest
    @MethodSource("associations")
    void unchangedTargetIsKept(Mapping mapping, Consumer<Session> preload) throws SQLException {
        assignCart(mapping, 1);
        preload.accept(session);
        assertThat(mapping.read.apply(session).getId()).isEqualTo(1);

        JpaFence.advance(session, hold);
        assertThat(mapping.read.apply(session).getId()).isEqualTo(1);
        assertThat(session.contains(mapping.read.apply(session))).isTrue();
    }

    @ParameterizedTest
    @MethodSource("associations")
    void replacedTargetIsRefreshed(Mapping mapping, Consumer<Session> preload) throws SQLException {
        assignCart(mapping, 1);
        preload.accept(session);
        assertThat(mapping.read.apply(session).getId()).isEqualTo(1);
        assignCart(mapping, 2);

        JpaFence.advance(session, hold);
        assertThat(mapping.read.apply(session).getId()).isEqualTo(2);
        assertThat(session.contains(mapping.read.apply(session))).isTrue();
    }

    @ParameterizedTest
    @MethodSource("associations")
    void removedTargetIsRefreshed(Mapping mapping, Consumer<Session> preload) throws SQLException {
        assignCart(mapping, 1);
        preload.accept(session);
        assertThat(mapping.read.apply(session).getId()).isEqualTo(1);
        unassignCart();

        JpaFence.advance(session, hold);
        assertThat(mapping.read.apply(session)).isNull();
    }

    @ParameterizedTest
    @MethodSource("associations")
    void addedTargetIsRefreshed(Mapping mapping, Consumer<Session> preload) throws SQLException {
        unassignCart();
        preload.accept(session);
        assertThat(mapping.read.apply(session)).isNull();
        assignCart(mapping, 1);

        JpaFence.advance(session, hold);
        assertThat(mapping.read.apply(session).getId()).isEqualTo(1);
    }

    @Test
    void nullKeysAreAccepted() {
        Member member = session.find(Member.class, 2L);
        Subscriber subscriber = session.find(Subscriber.class, 2L);

        JpaFence.advance(session, hold);
        assertThat(member.cartByLogin).isNull();
        assertThat(subscriber.cartByLogin).isNull();
    }

    @Test
    void rejectionOfUnchangedConvertedFieldNamesEquals() {
        session.find(Note.class, 1L);

        assertThatThrownBy(() -> JpaFence.advance(session, hold))
                .isInstanceOf(InvalidRequestException.class)
                .hasMessageContaining("lacks equals");
    }

    // A loaded cart may hold a proxy of its parent. The fields of a proxy are always null.
    private static Member member(Session session) {
        return Hibernate.unproxy(session.find(Member.class, 1L), Member.class);
    }

    private static Subscriber subscriber(Session session) {
        return Hibernate.unproxy(session.find(Subscriber.class, 1L), Subscriber.class);
    }

    private static Tenant tenant(Session session) {
        return Hibernate.unproxy(session.find(Tenant.class, new TenantId(3, 4)), Tenant.class);
    }

    private static Coupon coupon(Session session) {
        return session.find(Coupon.class, 1L);
    }

    private static void assignCart(Mapping mapping, long id) throws SQLException {
        unassignCart();
        database.execute(mapping.assignment.formatted(id));
    }

    private static void unassignCart() throws SQLException {
        database.execute("UPDATE coupon SET code = NULL, barcode = NULL, uuid = NULL");
        database.execute("UPDATE label SET aisle = NULL, bay = NULL");
        database.execute("DELETE FROM cart");
        database.execute("INSERT INTO cart (id) VALUES (1), (2)");
    }
}
