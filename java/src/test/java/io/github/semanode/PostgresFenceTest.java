package io.github.semanode;

import static io.github.semanode.Database.addOne;
import static io.github.semanode.Database.advance;
import static io.github.semanode.Database.balance;
import static io.github.semanode.Database.execute;
import static io.github.semanode.Database.number;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatExceptionOfType;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.sql.Connection;
import java.sql.SQLException;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

@Tag("databases")
final class PostgresFenceTest {
    private static final String IDLE_LIMIT =
            "SELECT setting FROM pg_settings WHERE name = 'idle_in_transaction_session_timeout'";

    @AutoClose
    private Database database;

    @BeforeEach
    void open() throws SQLException {
        database = new Database(Database.Server.POSTGRES);
    }

    @ParameterizedTest
    @CsvSource({
        "0, 10000",
        "8193, 8193",
        "9000, 9000",
        "60000, 10000", // current_setting returns this and the next two in minutes, hours and days
        "3600000, 10000",
        "86400000, 10000",
        "2147483647, 10000"
    })
    void idleLimitAppliesToOneTransactionAndKeepsLowerSetting(long setting, long limit) throws SQLException {
        Connection tx = database.begin("options=-c%20idle_in_transaction_session_timeout=" + setting);
        advance(tx, 5);
        assertThat(number(tx, IDLE_LIMIT)).isEqualTo(limit);

        tx.commit();
        assertThat(number(tx, IDLE_LIMIT)).isEqualTo(setting);
    }

    @Test
    void idleLimitEndsTransactionOfPausedHolder() throws SQLException {
        Connection paused = database.begin();
        advance(paused, 5);
        addOne(paused);

        database.deposit(9);
        assertThatThrownBy(paused::commit).isInstanceOf(SQLException.class);
        assertThat(database.balance()).isEqualTo(1);
    }

    @ParameterizedTest
    @ValueSource(strings = {"REPEATABLE READ", "SERIALIZABLE"})
    void oldSnapshotIsSerializationFailure(String level) throws SQLException {
        database.deposit(5);
        Connection early = database.begin();
        execute(early, "SET TRANSACTION ISOLATION LEVEL " + level);
        balance(early);
        database.deposit(5);

        assertThatExceptionOfType(SQLException.class)
                .isThrownBy(() -> advance(early, 9))
                .satisfies(e -> assertThat(e.getSQLState()).isEqualTo("40001"));
    }

    @ParameterizedTest
    @ValueSource(
            strings = {"preferQueryMode=simple", "autosave=always", "stringtype=unspecified", "prepareThreshold=-1"})
    void driverOptionsDoNotChangeResult(String options) throws SQLException {
        Connection tx = database.connect(options);
        assertThatThrownBy(() -> advance(tx, 9)).isInstanceOf(InvalidRequestException.class);

        tx.setAutoCommit(false);
        advance(tx, 9);
        advance(tx, 9);
        tx.commit();
        assertThatThrownBy(() -> advance(tx, 5)).isInstanceOf(StaleTokenException.class);
    }
}
