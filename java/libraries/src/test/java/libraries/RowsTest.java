package libraries;

import static org.junit.jupiter.api.Assertions.assertEquals;

import fusee.DiagnosticAction;
import fusee.Engine;
import fusee.Step;
import jakarta.persistence.ElementCollection;
import jakarta.persistence.Entity;
import jakarta.persistence.FetchType;
import jakarta.persistence.Id;
import java.math.BigDecimal;
import java.net.URI;
import java.sql.Timestamp;
import java.time.Instant;
import java.time.LocalDateTime;
import java.util.Date;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.UUID;
import org.hibernate.jpa.HibernatePersistenceConfiguration;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.SingleConnectionDataSource;
import tools.jackson.core.type.TypeReference;

class RowsTest {
    @AutoClose
    final SingleConnectionDataSource database = connect();

    final JdbcTemplate jdbc = new JdbcTemplate(database);

    private static SingleConnectionDataSource connect() {
        URI url = URI.create(System.getenv("FUSEE_TEST_POSTGRESQL"));
        String[] user = Objects.toString(url.getUserInfo(), "postgres").split(":", 2);
        String address = url.getRawAuthority().replaceFirst(".*@", "") + url.getRawPath();
        return new SingleConnectionDataSource(
                "jdbc:postgresql://" + address, user[0], user.length > 1 ? user[1] : "", true);
    }

    @Test
    void aRowOfJdbcKeepsItsDataInAMap() {
        String query = """
                SELECT 1::int2 AS small, 990::int8 AS cents, 9007199254740993 AS large, 19.90 AS total, 0.1::real AS rate,
                    'NaN'::float8 AS mean, null AS note, true AS paid, '\\x00ff'::bytea AS bytes, ARRAY[1, 2]::int8[] AS lines,
                    '00000000-0000-0000-0000-000000000007'::uuid AS id, '2030-01-02 03:04:05.123456Z'::timestamptz AS at,
                    '2030-01-02'::date AS day, '03:04:05'::time AS hour, '{"a": 1}'::jsonb AS extra, '3 days'::interval AS gap
                """;
        var rows = new TypeReference<List<Map<String, Object>>>() {};
        var builder = Engine.builder().diagnostic("lossy-value", DiagnosticAction.WARN);
        String text = Runs.textOf(builder, ctx -> {
            var row = ctx.step("load", Step.typed(rows, () -> jdbc.queryForList(query)))
                    .get(0);
            row.compute("gap", (key, interval) -> ((Map<?, ?>) interval).get("days"));
            return row;
        });
        assertEquals(
                "{small=1, cents=990, large=9007199254740993, total=19.90, rate=0.1, mean=NaN, note=null, paid=true,"
                        + " bytes=AP8=, lines=[1, 2], id=00000000-0000-0000-0000-000000000007,"
                        + " at=2030-01-02T03:04:05.123456000+00:00, day=2030-01-02, hour=03:04:05,"
                        + " extra={type=jsonb, value={\"a\": 1}}, gap=3}",
                text);
    }

    @Entity(name = "invoice")
    static class Invoice {
        @Id
        UUID id = new UUID(0, 7);

        BigDecimal total;
        Instant paid;
        LocalDateTime shipped;
        Timestamp changed;
        Date created;
        java.sql.Date due;

        @ElementCollection(fetch = FetchType.EAGER)
        List<String> lines;

        @Override
        public String toString() {
            return List.of(id, total, paid, shipped, changed, created.toInstant(), due, List.copyOf(lines))
                    .toString();
        }
    }

    @Test
    void anEntityOfHibernateComesBackWithItsCollectionAndItsMicroseconds() {
        var invoice = new Invoice();
        invoice.total = new BigDecimal("19.90");
        invoice.paid = Instant.parse("2030-01-02T03:04:05.123456Z");
        invoice.shipped = LocalDateTime.parse("2030-01-03T00:00:00.000001");
        invoice.changed = Timestamp.from(invoice.paid);
        invoice.created = invoice.changed;
        invoice.due = java.sql.Date.valueOf("2030-02-01");
        invoice.lines = List.of("tea");
        jdbc.execute("SET search_path = pg_temp");
        try (var sessions = new HibernatePersistenceConfiguration("test")
                .managedClass(Invoice.class)
                .property("jakarta.persistence.nonJtaDataSource", database)
                .property("hibernate.hbm2ddl.auto", "create-only")
                .createEntityManagerFactory()) {
            sessions.inTransaction(session -> session.persist(invoice));
            Step.Function<UUID, Invoice> load =
                    id -> sessions.fromTransaction(session -> session.find(Invoice.class, id));
            assertEquals(invoice.toString(), Runs.textOf(Engine.builder(), ctx -> ctx.step("load", load, invoice.id)));
        }
    }
}
