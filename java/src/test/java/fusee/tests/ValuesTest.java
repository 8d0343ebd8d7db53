package fusee.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertThrows;

import com.fasterxml.jackson.annotation.JsonIgnore;
import com.fasterxml.jackson.annotation.JsonSubTypes;
import com.fasterxml.jackson.annotation.JsonTypeInfo;
import fusee.DiagnosticAction;
import fusee.Query;
import fusee.RemoteStep;
import fusee.Retry;
import fusee.Run;
import fusee.Signal;
import fusee.Step;
import fusee.TestEngine;
import fusee.WorkflowOptions;
import fusee.errors.DecodeException;
import fusee.errors.EncodeException;
import fusee.errors.WorkflowFailedException;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.nio.file.Path;
import java.sql.Timestamp;
import java.time.Duration;
import java.time.Instant;
import java.time.OffsetDateTime;
import java.time.ZonedDateTime;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Comparator;
import java.util.Date;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Random;
import java.util.Set;
import java.util.TimeZone;
import java.util.TreeMap;
import java.util.UUID;
import java.util.concurrent.TimeUnit;
import java.util.stream.Stream;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import tools.jackson.core.type.TypeReference;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.ObjectMapper;
import tools.jackson.databind.node.JsonNodeFactory;

class ValuesTest extends Scripts {
    /** The tests also look at the copies of untyped values, which the default holds as lossy. */
    @AutoClose
    static final TestEngine engine = TestEngine.open(builder().diagnostic("lossy-value", DiagnosticAction.WARN));

    record Quote(long cents, String note) {
        public boolean isFree() {
            return cents == 0;
        }
    }

    @JsonTypeInfo(use = JsonTypeInfo.Id.NAME)
    @JsonSubTypes(@JsonSubTypes.Type(Card.class))
    sealed interface Payment {}

    record Card(String number) implements Payment {}

    record Mixed(
            BigDecimal price,
            BigInteger big,
            ZonedDateTime zoned,
            OffsetDateTime at,
            Duration gap,
            Optional<UUID> id,
            Set<TimeUnit> units,
            Map<Long, Quote> quotes,
            List<Payment> payments,
            String empty) {}

    static class Animal {
        private int legs = 4;

        @Override
        public String toString() {
            return legs + " legs";
        }
    }

    static final class Dog extends Animal {
        String breed = "pug";
    }

    record Ranking(TreeMap<String, Integer> places) {}

    record Box(Object value) {}

    record Owner(Animal pet) {}

    record Doubled(int n) {
        Doubled {
            n *= 2;
        }
    }

    private static List<Quote> quotes(List<Long> amounts) {
        return amounts.stream().map(cents -> new Quote(cents, null)).toList();
    }

    private static <T> Run<String> echo(Class<T> type, T value) {
        return start(engine, ctx -> ctx.step("echo", Step.typed(type, type, copy -> copy), value));
    }

    private static <T> T read(String json, Class<T> type) {
        var run = start(engine, ctx -> {
            JsonNode node = new ObjectMapper().readTree(json);
            ctx.onQuery(Query.of("value", Void.class, JsonNode.class), () -> node);
            return "";
        });
        return run.query(Query.of("value", Void.class, type));
    }

    @Test
    void theHostRefusesANumberBeyondADouble() {
        JsonNode huge = JsonNodeFactory.instance.arrayNode().add("\\").add(new BigDecimal("1e400"));
        var failure = assertThrows(WorkflowFailedException.class, echo(JsonNode.class, huge)::result);
        assertInstanceOf(DecodeException.class, failure.getCause());
    }

    @Test
    void aValueThatLosesDataIsRefusedAfterAnotherWithTheSameJson() {
        contains(echo(Box.class, new Box(Map.of())).result(), "{}");
        contains(causeOf(echo(Box.class, new Box((Runnable) () -> {})), EncodeException.class), "would come back");
    }

    @Test
    void theUsualTypesComeBackEqual() {
        var zoned = ZonedDateTime.parse("2026-01-15T09:00:00.123456789+01:00[Europe/Berlin]");
        var value = new Mixed(
                new BigDecimal("19.90"),
                BigInteger.TWO.pow(80),
                zoned,
                zoned.toOffsetDateTime(),
                Duration.ofMillis(-1500),
                Optional.empty(),
                Set.of(TimeUnit.values()),
                Map.of(1L, new Quote(Long.MAX_VALUE, "\n😀")),
                List.of(new Card("4")),
                "");
        assertEquals(value.toString(), echo(Mixed.class, value).result());
        var bird = new Animal();
        bird.legs = 2;
        assertEquals("2 legs", echo(Animal.class, bird).result());
        assertEquals("null", echo(Quote.class, null).result());
    }

    /** It needs a process of its own, because it sets the time zone. */
    public static final class Days {
        private Days() {}

        record Due(List<java.sql.Date> days, Optional<java.sql.Date> last, Object any) {}

        public static void main(String[] zones) {
            var list = new TypeReference<List<java.sql.Date>>() {};
            for (String zone : zones) {
                TimeZone.setDefault(TimeZone.getTimeZone(zone));
                try (TestEngine own =
                        TestEngine.open(Scripts.builder().diagnostic("lossy-value", DiagnosticAction.WARN))) {
                    var day = java.sql.Date.valueOf("2030-02-01");
                    var due = new Due(List.of(day), Optional.of(day), day);
                    Run<String> run = Scripts.start(
                            own,
                            ctx -> List.of(
                                    ctx.step("day", () -> day),
                                    ctx.step("list", Step.typed(list, () -> List.of(day))),
                                    ctx.step("due", () -> due)));
                    assertEquals(List.of(day, List.of(day), due).toString(), run.result(), zone);
                }
            }
        }
    }

    @Test
    void anSqlDateKeepsItsDayInEachTimeZone() throws Exception {
        output(0, new ProcessBuilder(java("", Days.class.getName(), "UTC", "Asia/Tokyo", "America/New_York")));
    }

    private static Object generated(Random random, int depth) {
        List<Object> items = Stream.generate(() -> generated(random, depth - 1))
                .limit(depth == 0 ? 0 : random.nextInt(4))
                .toList();
        long whole = random.nextLong() >> random.nextInt(64);
        var keyed = new LinkedHashMap<Object, Object>();
        var sorted = new TreeMap<String, Object>(Comparator.reverseOrder());
        for (Object item : items) {
            keyed.put(random.nextBoolean() ? random.nextLong() : new UUID(0, random.nextLong()), item);
            sorted.put("é" + sorted.size(), item);
        }
        List<Object> choices = items.isEmpty()
                ? Arrays.asList(
                        null,
                        true,
                        'c',
                        "\0😀",
                        (byte) whole,
                        (short) whole,
                        (int) whole,
                        whole,
                        BigInteger.valueOf(whole).pow(2),
                        Float.intBitsToFloat(random.nextInt()),
                        Double.longBitsToDouble(random.nextLong()),
                        1e23f,
                        -0.0,
                        Double.NaN,
                        new UUID(1, whole),
                        TimeUnit.DAYS,
                        new byte[] {(byte) whole},
                        new long[] {whole},
                        new Card("4"),
                        items)
                : List.of(items, items.toArray(), new LinkedHashSet<>(items), keyed, sorted, new Box(items));
        return choices.get(random.nextInt(choices.size()));
    }

    @Test
    void generatedValuesComeBackAsFromJackson() throws Exception {
        var random = new Random(1);
        var box = new Box(Stream.generate(() -> generated(random, 3)).limit(500).toList());
        var jackson = new ObjectMapper();
        Box expected = jackson.readValue(jackson.writeValueAsString(box), Box.class);
        assertEquals(
                "true",
                start(engine, ctx -> ctx.step("make", () -> box).equals(expected))
                        .result());
    }

    @Test
    void whatJsonHasNoNumberForKeepsItsValue() {
        record Row(double mean, Float most, Timestamp at, Map<String, Object> rest) {}
        var at = Timestamp.from(Instant.parse("2030-01-02T03:04:05.123456Z"));
        var row = new Row(Double.NaN, Float.NEGATIVE_INFINITY, at, Map.of("total", new BigDecimal("19.90")));
        assertEquals(row.toString(), echo(Row.class, row).result());
        assertEquals(
                123_000_000,
                read("\"2030-01-02T03:04:05.123456Z\"", Timestamp.class).getNanos());
    }

    @Test
    void aTokenGivesALambdaItsGenericResult() {
        var type = new TypeReference<List<Quote>>() {};
        var run = start(
                engine,
                ctx -> ctx.step("quotes", Step.typed(type, () -> quotes(List.of(5L))))
                        .get(0)
                        .cents);
        assertEquals("5", run.result());
    }

    @Test
    void stepsWithoutResultsRunTogether() {
        var run = start(
                engine,
                ctx -> ctx.all(List.of(
                        ctx.startVoidStep("a", () -> {}),
                        ctx.startVoidStep("b", (Long cents) -> assertEquals(5, cents), 5L))));
        assertEquals("[null, null] a b", run.result() + " " + marksOf(run));
    }

    @Test
    void aMethodReferenceKeepsItsGenericTypes() {
        var run = start(
                engine,
                ctx -> ctx.step("quotes", ValuesTest::quotes, new ArrayList<>(List.of(5L)))
                        .get(0)
                        .cents);
        assertEquals("5", run.result());
        assertEquals("[{\"cents\":5,\"note\":null}]", run.journal().get(0).outcome());
    }

    @Test
    void aValueThatWouldLoseDataIsRefused() {
        var cycle = new ArrayList<Object>();
        cycle.add(List.of(cycle));
        Map.of(
                        "another size",
                        echo(Box.class, new Box(Map.of(1, "a", "1", "b"))),
                        ".value is a fusee.tests.ValuesTest$Box",
                        echo(Box.class, new Box(new Box(Map.of(1, "a", "1", "b")))),
                        ".pet is a fusee.tests.ValuesTest$Dog",
                        echo(Owner.class, new Owner(new Dog())),
                        ".n would come back changed",
                        echo(Doubled.class, new Doubled(1)),
                        "comparator",
                        echo(Ranking.class, new Ranking(new TreeMap<>(String.CASE_INSENSITIVE_ORDER))),
                        "InputStream",
                        echo(Box.class, new Box(new java.io.ByteArrayInputStream(new byte[1]))),
                        "Lambda",
                        echo(Box.class, new Box((Runnable) () -> {})),
                        "cannot store",
                        echo(Box.class, new Box(cycle)))
                .forEach((expected, run) -> contains(causeOf(run, EncodeException.class), expected));
    }

    @Test
    void aFieldMayBeAddedOrRemoved() {
        record Renamed(
                @com.fasterxml.jackson.annotation.JsonAlias("name")
                String title) {}
        assertEquals(new Renamed("a"), read("{\"name\":\"a\",\"old\":1}", Renamed.class));
        assertEquals(new Quote(5, null), read("{\"cents\":5}", Quote.class));
        assertEquals(new Quote(5, "a"), read("{\"cents\":5,\"note\":\"a\",\"old\":1}", Quote.class));
        assertEquals(new Quote(5, null), read("{\"cents\":5,\"text\":\"a\"}", Quote.class));
        assertEquals("4 legs", read("{\"age\":2,\"breed\":\"a\"}", Dog.class).toString());
    }

    @ParameterizedTest
    @ValueSource(
            strings = {
                "{'cents':5.5}",
                "{'cents':null}",
                "{'cents':''}",
                "{'cents':5,'note':1}",
                "{'amount':5,'note':'a'}",
                "{}"
            })
    void whatWouldBeReadWronglyIsRefused(String json) {
        assertThrows(DecodeException.class, () -> read(json.replace('\'', '"'), Quote.class));
    }

    @Test
    void badDeclarationsAndOptionsAreRefusedAtOnce() {
        assertThrows(IllegalArgumentException.class, () -> Signal.of("a", List.class));
        assertThrows(IllegalArgumentException.class, () -> Signal.of("a", Void.class));
        assertThrows(IllegalArgumentException.class, () -> new WorkflowOptions().withRetention(HOUR.negated()));
        assertThrows(IllegalArgumentException.class, () -> Retry.attempts(0));
        assertThrows(IllegalArgumentException.class, () -> engine.get("\ud83d"));
    }

    static final class Entity {
        Animal pet;
        Path path = Path.of("a/b");
        Optional<String> note;
        Date created = new Timestamp(5);
        private String cache;

        @JsonIgnore
        public String getCache() {
            return cache;
        }

        @Override
        public boolean equals(Object other) {
            return other instanceof Entity;
        }

        @Override
        public int hashCode() {
            return 1;
        }
    }

    static final class Page extends ArrayList<String> {
        String next;
    }

    interface Repository<T> {
        default Optional<T> find(T example) {
            return Optional.of(example);
        }
    }

    @Test
    void aLenientEqualsHidesNoLoss() {
        var entity = new Entity();
        entity.cache = "left out";
        contains(echo(Entity.class, entity).result(), "Entity@1");
        var withDog = new Entity();
        withDog.pet = new Dog();
        contains(causeOf(echo(Entity.class, withDog), EncodeException.class), ".pet");
        var page = new Page();
        page.next = "2";
        contains(causeOf(echo(Page.class, page), EncodeException.class), ".next");
    }

    @Test
    void anInheritedMethodHasTheTypesOfItsReceiver() {
        Repository<Card> cards = new Repository<>() {};
        assertEquals(
                "4",
                start(
                                engine,
                                ctx -> ctx.step("find", cards::find, new Card("4"))
                                        .orElseThrow()
                                        .number)
                        .result());
    }

    static class Pricing implements Step.Function<Long, List<Quote>> {
        public void run() {}

        @Override
        public List<Quote> apply(Long cents) {
            return quotes(List.of(cents));
        }
    }

    @Test
    void aClassHasTheTypesOfItsInterface() {
        assertEquals(
                "5",
                start(engine, ctx -> ctx.step("a", new Pricing() {}, 5L).get(0).cents)
                        .result());
    }

    static final class Counter {
        int count;
    }

    static final class Named {
        @com.fasterxml.jackson.annotation.JsonProperty(required = true)
        String name;
    }

    @Test
    void anUnknownKeyBesideAMissingRequiredFieldIsRefused() {
        record Outer(
                @com.fasterxml.jackson.annotation.JsonAlias("tally")
                Counter counter) {}
        assertEquals(0, read("{}", Counter.class).count);
        assertThrows(DecodeException.class, () -> read("{\"total\":2,\"age\":0}", Counter.class));
        assertThrows(DecodeException.class, () -> read("{\"tally\":{\"total\":2}}", Outer.class));
        assertThrows(DecodeException.class, () -> read("{\"title\":\"a\"}", Named.class));
    }

    @Test
    void aStubKeepsTheTypesInItsList() {
        engine.stub("cards", Void.class, none -> List.of(new Card("4")));
        var step = RemoteStep.of("p", "cards", new TypeReference<Void>() {}, new TypeReference<List<Payment>>() {});
        assertEquals(
                "[Card[number=4]]", start(engine, ctx -> ctx.step(step, null)).result());
    }
}
