package fusee;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertIterableEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.fasterxml.jackson.annotation.JsonAlias;
import com.fasterxml.jackson.annotation.JsonFormat;
import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import com.fasterxml.jackson.annotation.JsonSubTypes;
import com.fasterxml.jackson.annotation.JsonTypeInfo;
import com.fasterxml.jackson.databind.annotation.JsonAppend;
import fusee.errors.DecodeException;
import fusee.errors.EncodeException;
import java.math.BigDecimal;
import java.nio.file.Files;
import java.nio.file.Path;
import java.sql.Timestamp;
import java.time.Duration;
import java.time.Instant;
import java.time.LocalDate;
import java.time.OffsetDateTime;
import java.time.ZonedDateTime;
import java.util.*;
import java.util.concurrent.PriorityBlockingQueue;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.PropertyNamingStrategies;
import tools.jackson.databind.annotation.JsonDeserialize;
import tools.jackson.databind.annotation.JsonNaming;
import tools.jackson.databind.annotation.JsonSerialize;
import tools.jackson.databind.cfg.DateTimeFeature;
import tools.jackson.databind.node.JsonNodeFactory;
import tools.jackson.databind.node.ObjectNode;
import tools.jackson.databind.util.StdConverter;

/** The rules for values, at the present format level and below it. */
class CodecTest {
    private final List<Losses.Loss> losses = new ArrayList<>();
    private final Codec present = new Codec(Codec.DEFAULT, losses::add);
    private final Codec earlier = present.with(Codec.Rules.BELOW_LEVEL_9);

    private static <T> T read(Codec codec, String json, Class<T> type) {
        return type.cast(codec.decode(new Json(json.replace('\'', '"')), type));
    }

    private static String write(Codec codec, Object value) {
        return codec.encode(value, value.getClass()).text().replace('"', '\'');
    }

    private static void assertRefused(Class<? extends Exception> kind, Executable call, String... parts) {
        String message = assertThrows(kind, call).getMessage();
        for (String part : parts) {
            assertTrue(message.contains(part), message);
        }
    }

    @Test
    void theValuesOfJackson2KeepTheirBytes() throws Exception {
        List<String> released = Files.readAllLines(Path.of("src/test/resources/stored-values.txt"));
        TimeZone zone = TimeZone.getDefault();
        TimeZone.setDefault(TimeZone.getTimeZone("UTC"));
        try {
            assertIterableEquals(released, StoredValues.linesOf(present));
            assertIterableEquals(released, StoredValues.linesOf(earlier));
        } finally {
            TimeZone.setDefault(zone);
        }
    }

    @Test
    void anAnnotationOfJackson2ThatCannotApplyIsRefused() {
        @JsonAppend(attrs = @JsonAppend.Attr("version"))
        record Appended(String name) {}
        assertRefused(
                EncodeException.class, () -> write(present, new Appended("a")), "@JsonAppend of Jackson 2", "Appended");
    }

    @JsonNaming(PropertyNamingStrategies.SnakeCaseStrategy.class)
    @JsonIgnoreProperties(ignoreUnknown = true)
    record Order(String item, String couponCode) {}

    @JsonSerialize(converter = ToText.class)
    @JsonDeserialize(converter = FromText.class)
    record Sku(int number) {}

    static final class ToText extends StdConverter<Sku, String> {
        @Override
        public String convert(Sku sku) {
            return "sku-" + sku.number;
        }
    }

    static final class FromText extends StdConverter<String, Sku> {
        @Override
        public Sku convert(String text) {
            return new Sku(Integer.parseInt(text.substring(4)));
        }
    }

    static final class Positive extends StdConverter<Long, Long> {
        @Override
        public Long convert(Long cents) {
            return (long) Objects.checkIndex(cents.intValue(), Integer.MAX_VALUE);
        }
    }

    @Test
    void jackson3sAnnotationsApplyFromLevel9AndEachLevelReadsBothForms() {
        Map.of(
                        new Order("tea", "SPRING"),
                        List.of("{'item':'tea','coupon_code':'SPRING'}", "{'item':'tea','couponCode':'SPRING'}"),
                        new Sku(7),
                        List.of("'sku-7'", "{'number':7}"))
                .forEach((value, forms) -> {
                    assertEquals(forms, List.of(write(present, value), write(earlier, value)));
                    for (String form : forms) {
                        assertEquals(value, read(present, form, value.getClass()));
                        assertEquals(value, read(earlier, form, value.getClass()));
                    }
                });
    }

    @Test
    void theOtherFormDoesNotBypassTheCheckOfADeserializer() {
        record Charge(
                @JsonDeserialize(converter = Positive.class) Long cents) {}
        assertRefused(DecodeException.class, () -> read(present, "{'cents':-5}", Charge.class), "-5");
    }

    @Test
    void theTreesOfJackson3KeepTheirDigits() {
        record Event(ObjectNode body, ObjectNode none, JsonNode missing) {}
        ObjectNode tree = JsonNodeFactory.instance.objectNode().put("total", new BigDecimal("19.90"));
        String json = write(present, new Event(tree, null, tree.path("no")));
        assertEquals("{'body':{'total':19.90},'none':null,'missing':null}", json);
        assertEquals(new Event(tree, null, tree.nullNode()), read(present, json, Event.class));
    }

    @JsonTypeInfo(use = JsonTypeInfo.Id.NAME)
    @JsonSubTypes(@JsonSubTypes.Type(value = Card.class, name = "card"))
    interface Payment {}

    record Card(String number) implements Payment {}

    record Address(@JsonAlias("road") String street, String city) {}

    record Customer(String name, List<Address> addresses, Payment payment) {}

    @ParameterizedTest
    @ValueSource(
            strings = {
                "{'Name':'Ann'}",
                "{'name':'Ann','addresses':[{'city':'Oslo'},{'Street':'Main','City':'Oslo'}]}",
                "{'payment':{'@type':'card','Number':'4'}}"
            })
    void anObjectInWhichNoKeyMatchesIsRefused(String json) {
        assertRefused(
                DecodeException.class, () -> read(present, json, Customer.class), "no key matches", "lacks the key");
        assertTrue(read(earlier, json, Customer.class).toString().contains("=null"));
    }

    @Test
    void oneMatchingKeyOrNoUnknownOneIsEnough() {
        record Nothing() {}
        assertEquals(new Address(null, null), read(present, "{}", Address.class));
        assertEquals(new Address(null, "Oslo"), read(present, "{'city':'Oslo','zip':1}", Address.class));
        assertEquals(new Address("Main", null), read(present, "{'road':'Main','zip':1}", Address.class));
        assertEquals(new Nothing(), read(present, "{'removed':1}", Nothing.class));
        assertEquals(new Order(null, null), read(present, "{'ignored':1}", Order.class));
    }

    record Times(
            Duration gap,
            Instant at,
            OffsetDateTime offset,
            ZonedDateTime zoned,
            LocalDate day,
            Date date,
            Timestamp stamp,
            Calendar calendar) {}

    @ParameterizedTest
    @ValueSource(strings = {"gap", "at", "offset", "zoned", "day", "date", "stamp", "calendar"})
    void aBareNumberIsNoTime(String field) {
        for (String number : List.of("30", "30.5", "'30'")) {
            String json = "{'" + field + "':" + number + "}";
            assertRefused(
                    DecodeException.class,
                    () -> read(present, json, Times.class),
                    "bare number",
                    "[\"" + field + "\"]");
        }
    }

    @Test
    void aNumberIsATimeIfItsUnitIsStatedOrItsRunIsOlder() {
        record Job(@JsonFormat(pattern = "MILLIS") Duration timeout) {}
        assertEquals(new Job(Duration.ofSeconds(30)), read(present, "{'timeout':30000}", Job.class));
        var numeric = new Codec(mapper -> mapper.enable(DateTimeFeature.WRITE_DATES_AS_TIMESTAMPS));
        assertEquals(Instant.ofEpochSecond(30), read(numeric, "30", Instant.class));
        assertEquals(Duration.ofSeconds(30), read(earlier, "30", Duration.class));
    }

    record Row(Map<String, Object> columns) {}

    record Sorted(Map<String, Integer> map, Set<String> set, Queue<Integer> queue) {}

    /** Returns the codes that a value gives. Below level 9, it must give none. */
    private List<String> codesOf(Object value) {
        losses.clear();
        write(earlier, value);
        assertEquals(List.of(), losses);
        write(present, value);
        return losses.stream().map(Losses.Loss::code).toList();
    }

    @Test
    void aScalarThatWouldChangeItsClassIsLossy() {
        for (Object value : List.of(
                5L,
                (short) 5,
                0.5f,
                BigDecimal.ONE,
                new UUID(0, 1),
                Instant.EPOCH,
                new byte[1],
                List.of(5L),
                Optional.of(5L),
                Map.of(5L, "key"))) {
            assertEquals(List.of("lossy-value"), codesOf(new Row(Map.of("a", value))), value.toString());
            assertTrue(losses.getFirst().text().contains("Row.columns, a "), losses.toString());
        }
    }

    @Test
    void aCollectionThatWouldLoseItsOrderingIsLossy() {
        for (Sorted value : List.of(
                new Sorted(new TreeMap<>(String.CASE_INSENSITIVE_ORDER), null, null),
                new Sorted(null, new TreeSet<>(Comparator.reverseOrder()), null),
                new Sorted(null, null, new PriorityQueue<>(List.of(3, 1, 2))),
                new Sorted(null, null, new PriorityBlockingQueue<>(1, Comparator.reverseOrder())))) {
            assertEquals(List.of("lossy-value"), codesOf(value), value.toString());
        }
        assertEquals(List.of("lost-class"), codesOf(new Sorted(new TreeMap<>(Map.of("a", 1)), null, null)));
    }

    @Test
    void ordinaryValuesAreNotLossy() {
        record Declared(
                TreeMap<String, Long> map, SortedSet<BigDecimal> set, PriorityQueue<Integer> queue, Date time) {}
        var json = Map.<String, Object>of("a", List.of("text", 5, 1L << 40, 0.5, true), "b", Map.of("c", Set.of(1)));
        assertEquals(List.of(), codesOf(new Row(json)));
        assertEquals(
                List.of(),
                codesOf(new Sorted(new HashMap<>(Map.of("a", 1)), Set.of("a"), new ArrayDeque<>(List.of(1)))));
        assertEquals(
                List.of(),
                codesOf(new Declared(
                        new TreeMap<>(Map.of("a", 5L)),
                        new TreeSet<>(Set.of(BigDecimal.ONE)),
                        new PriorityQueue<>(List.of(3, 1, 2)),
                        new Timestamp(5))));
        present.encodeDetail(new Row(Map.of("id", 5L)), Row.class);
        assertEquals(List.of(), losses, "the field of an exception");
    }
}
