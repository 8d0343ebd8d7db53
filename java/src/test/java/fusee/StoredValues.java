package fusee;

import com.fasterxml.jackson.annotation.*;
import com.fasterxml.jackson.core.JsonGenerator;
import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.core.type.TypeReference;
import com.fasterxml.jackson.databind.*;
import com.fasterxml.jackson.databind.annotation.*;
import com.fasterxml.jackson.databind.node.JsonNodeFactory;
import com.fasterxml.jackson.databind.node.ObjectNode;
import com.fasterxml.jackson.databind.ser.std.ToStringSerializer;
import com.fasterxml.jackson.databind.util.StdConverter;
import com.fasterxml.jackson.datatype.jsr310.deser.LocalDateTimeDeserializer;
import com.fasterxml.jackson.datatype.jsr310.ser.LocalDateTimeSerializer;
import fusee.errors.PayloadException;
import java.io.File;
import java.io.IOException;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.net.URI;
import java.nio.file.Path;
import java.sql.Timestamp;
import java.time.*;
import java.util.*;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Supplier;

/**
 * Values of programs that were written for Jackson 2. It uses only what release 0.6.0 has, and {@code stored-values.txt} is
 * what its {@link #main} prints on the classes of that release.
 */
@SuppressWarnings({"JavaUtilDate", "UnusedVariable", "UnusedMethod"})
final class StoredValues {
    private StoredValues() {}

    enum Size {
        EXTRA_LARGE {
            @Override
            public String toString() {
                return "XL";
            }
        }
    }

    static class Base {
        String zebra = "z/é😀\u0001";
    }

    static final class Bean extends Base {
        private final List<String> middle = new ArrayList<>(List.of("m"));
        int apple = 1;
        String URL = "u";
        String xCoord = "x";
        Optional<String> none = Optional.empty();
        Void nothing;

        @JsonView(Base.class)
        Size size = Size.EXTRA_LARGE;
    }

    static final class Accessors {
        private transient String link = "l";

        @JsonProperty
        String getURL() {
            return link;
        }

        @JsonProperty
        void setURL(String link) {
            this.link = link;
        }
    }

    static final class Created {
        final String last;
        final long first;
        String more = "m";

        @JsonCreator
        private Created(@JsonProperty("first") long first, @JsonProperty("last") String last) {
            this.first = first;
            this.last = last;
        }
    }

    static final class Sku {
        @JsonValue
        final String text;

        private Sku(String text) {
            this.text = text;
        }
    }

    record Line(String sku, long cents, boolean isGift, Optional<String> note) {}

    @JsonInclude(JsonInclude.Include.NON_DEFAULT)
    record Sparse(
            Integer zero,
            String empty,
            List<String> none,
            int one,
            @JsonIgnore String secret) {}

    @JsonInclude(JsonInclude.Include.NON_EMPTY)
    record Filled(Optional<String> none, Map<String, String> map, UUID id, Date time, BigDecimal zero) {}

    @JsonTypeInfo(use = JsonTypeInfo.Id.NAME)
    @JsonSubTypes({@JsonSubTypes.Type(Card.class), @JsonSubTypes.Type(value = Cash.class, name = "cash")})
    interface Payment {}

    record Card(String number) implements Payment {}

    record Cash() implements Payment {}

    record Classed(
            @JsonTypeInfo(use = JsonTypeInfo.Id.CLASS) Map<String, Object> any) {}

    record External(
            String kind,

            @JsonTypeInfo(use = JsonTypeInfo.Id.NAME, include = JsonTypeInfo.As.EXTERNAL_PROPERTY, property = "kind")
            Payment payment) {}

    static final class Unwrapped {
        @JsonUnwrapped(prefix = "own_")
        Base base = new Base();
    }

    static final class Extensible {
        String id = "a";

        @JsonAnyGetter
        @JsonAnySetter
        Map<String, Object> rest = new LinkedHashMap<>(Map.of("more", 1));
    }

    record Keys(
            Map<Size, Integer> sizes,
            Map<Month, Integer> months,
            Map<Instant, Integer> times,
            Map<LocalDate, Integer> days,
            Map<Date, Integer> dates,
            Map<Duration, Integer> gaps,
            Map<Locale, Integer> locales,
            Map<BigDecimal, Integer> prices) {}

    record Formats(
            @JsonFormat(shape = JsonFormat.Shape.NUMBER) Instant seconds,
            @JsonFormat(shape = JsonFormat.Shape.NUMBER_INT) Instant whole,
            @JsonFormat(shape = JsonFormat.Shape.NUMBER) Date millis,
            @JsonFormat(shape = JsonFormat.Shape.NUMBER) BigDecimal price,
            @JsonFormat(shape = JsonFormat.Shape.NUMBER) Year year,
            @JsonFormat(shape = JsonFormat.Shape.STRING) long id,
            @JsonFormat(shape = JsonFormat.Shape.STRING) Date text,
            @JsonFormat(pattern = "yyyyMMdd") LocalDate day) {}

    record Box(Object value) {}

    @JsonNaming(PropertyNamingStrategies.SnakeCaseStrategy.class)
    record Snake(String couponCode, @JsonProperty("ID") String orderId) {}

    @EnumNaming(EnumNamingStrategies.LowerCamelCaseStrategy.class)
    enum State {
        NOT_PAID
    }

    @JsonDeserialize(builder = Built.Builder.class)
    @JsonNaming(PropertyNamingStrategies.KebabCaseStrategy.class)
    static final class Built {
        final String fullName;

        Built(Builder builder) {
            fullName = builder.fullName;
        }

        @JsonPOJOBuilder(withPrefix = "", buildMethodName = "make")
        @JsonNaming(PropertyNamingStrategies.KebabCaseStrategy.class)
        static final class Builder {
            String fullName;

            Builder fullName(String name) {
                fullName = name;
                return this;
            }

            Built make() {
                return new Built(this);
            }
        }
    }

    @JsonDeserialize(as = Square.class)
    interface Figure {}

    record Square(int side) implements Figure {}

    record Drawing(Figure figure) {}

    @JsonSerialize(using = MoneyWriter.class)
    @JsonDeserialize(using = MoneyReader.class)
    record Money(BigDecimal amount, List<Line> lines, Instant at) {}

    static final class MoneyWriter extends JsonSerializer<Money> {
        @Override
        public void serialize(Money money, JsonGenerator out, SerializerProvider provider) throws IOException {
            out.writeStartObject();
            out.writeNumberField("sum", money.amount);
            out.writeObjectField("for", money.lines);
            provider.defaultSerializeField("at", money.at, out);
            out.writeEndObject();
        }
    }

    static final class MoneyReader extends JsonDeserializer<Money> {
        @Override
        public Money deserialize(JsonParser in, DeserializationContext context) throws IOException {
            var mapper = (ObjectMapper) in.getCodec();
            JsonNode tree = mapper.readTree(in);
            return new Money(
                    tree.get("sum").decimalValue(),
                    mapper.convertValue(tree.get("for"), new TypeReference<List<Line>>() {}),
                    context.readTreeAsValue(tree.get("at"), Instant.class));
        }
    }

    static final class ToText extends StdConverter<Square, String> {
        @Override
        public String convert(Square square) {
            return square.side + "x" + square.side;
        }
    }

    static final class FromText extends StdConverter<String, Square> {
        @Override
        public Square convert(String text) {
            return new Square(Integer.parseInt(text.substring(0, text.indexOf('x'))));
        }
    }

    static final class KeyWriter extends JsonSerializer<Square> {
        @Override
        public void serialize(Square square, JsonGenerator out, SerializerProvider provider) throws IOException {
            out.writeFieldName("side " + square.side);
        }
    }

    static final class KeyReader extends KeyDeserializer {
        @Override
        public Square deserializeKey(String key, DeserializationContext context) {
            return new Square(Integer.parseInt(key.substring(5)));
        }
    }

    record Coded(
            @JsonSerialize(using = ToStringSerializer.class) Long id,

            @JsonSerialize(contentUsing = ToStringSerializer.class)
            List<Long> ids,

            @JsonSerialize(using = LocalDateTimeSerializer.class)
            @JsonDeserialize(using = LocalDateTimeDeserializer.class)
            @JsonFormat(pattern = "yyyy-MM-dd HH:mm")
            LocalDateTime at,

            @JsonSerialize(converter = ToText.class) @JsonDeserialize(converter = FromText.class)
            Square one,

            @JsonSerialize(contentConverter = ToText.class) @JsonDeserialize(contentConverter = FromText.class)
            List<Square> many,

            @JsonSerialize(keyUsing = KeyWriter.class) @JsonDeserialize(keyUsing = KeyReader.class)
            Map<Square, Integer> keyed,

            @JsonDeserialize(as = TreeMap.class) Map<String, Integer> sorted,
            @JsonDeserialize(contentAs = Long.class) Map<String, Object> longs) {}

    record Trees(ObjectNode body, JsonNode none, Object any) {}

    private static List<Object> values() {
        Instant time = Instant.parse("2030-01-02T03:04:05.120Z");
        var line = new Line("tea", 990, true, Optional.of("n"));
        ObjectNode tree = JsonNodeFactory.instance.objectNode().put("total", new BigDecimal("19.90"));
        var calendar = new GregorianCalendar(TimeZone.getTimeZone("UTC"), Locale.ROOT);
        calendar.setTimeInMillis(time.toEpochMilli());
        List<Object> scalars = List.of(
                time,
                Instant.EPOCH,
                time.atOffset(ZoneOffset.UTC),
                time.atOffset(ZoneOffset.ofHours(2)).withNano(0).withSecond(0),
                time.atZone(ZoneId.of("Europe/Berlin")),
                time.atZone(ZoneOffset.UTC),
                time.atZone(ZoneId.of("UTC")),
                LocalDate.of(2030, 1, 2),
                LocalDateTime.of(2030, 1, 2, 3, 4),
                LocalTime.of(3, 4),
                OffsetTime.of(3, 4, 0, 0, ZoneOffset.UTC),
                Duration.ofMillis(-1500),
                Period.ofDays(3),
                Year.of(2030),
                YearMonth.of(2030, 1),
                MonthDay.of(1, 2),
                Month.MARCH,
                DayOfWeek.MONDAY,
                ZoneOffset.ofHours(1),
                Date.from(time),
                Timestamp.from(time),
                Timestamp.from(time.plusNanos(1)),
                java.sql.Date.valueOf("2030-01-02"),
                java.sql.Time.valueOf("03:04:05"),
                calendar,
                new BigDecimal("1E+3"),
                BigInteger.TWO.pow(80),
                1e23,
                2e-3,
                0.1f,
                Double.NaN,
                'c',
                new byte[] {-1, 0},
                new char[] {'a'},
                new long[] {1},
                new UUID(1, 2),
                URI.create("https://a.invalid/b"),
                new File("a/b"),
                Locale.CANADA_FRENCH,
                Locale.forLanguageTag("zh-Hant-TW"),
                Currency.getInstance("EUR"),
                new AtomicLong(1),
                OptionalInt.of(1),
                OptionalDouble.empty(),
                State.NOT_PAID);
        var values = new ArrayList<>(scalars);
        scalars.forEach(scalar -> values.add(new Box(scalar)));
        values.addAll(List.of(
                new Box(Path.of("a/b")),
                new Box(ZoneId.of("Europe/Berlin")),
                new Box(Map.entry("a", 1)),
                new Box(new AtomicReference<>("a")),
                new Box(EnumSet.allOf(Size.class)),
                new Box(List.of(new Card("4"))),
                new Bean(),
                new Accessors(),
                new Created(1, "l"),
                new Sku("tea"),
                line,
                new Sparse(0, null, null, 1, null),
                new Sparse(null, null, null, 1, null),
                new Sparse(1, "", List.of(), 1, null),
                new Filled(Optional.empty(), null, new UUID(0, 1), new Date(0), BigDecimal.ZERO),
                new Card("4"),
                new Cash(),
                new Classed(new LinkedHashMap<>(Map.of("cents", 5L))),
                new External("cash", new Cash()),
                new Unwrapped(),
                new Extensible(),
                new Keys(
                        Map.of(Size.EXTRA_LARGE, 1),
                        Map.of(Month.MARCH, 1),
                        Map.of(time, 1),
                        Map.of(LocalDate.of(2030, 1, 2), 1),
                        Map.of(Date.from(time), 1),
                        Map.of(Duration.ofHours(1), 1),
                        Map.of(Locale.CANADA_FRENCH, 1),
                        Map.of(new BigDecimal("1.50"), 1)),
                new Formats(
                        time,
                        Instant.EPOCH,
                        Date.from(time),
                        new BigDecimal("1.50"),
                        Year.of(2030),
                        5,
                        Date.from(time),
                        LocalDate.of(2030, 1, 2)),
                new Snake("SPRING", "7"),
                new Built.Builder().fullName("Ann").make(),
                new Drawing(new Square(2)),
                new Money(new BigDecimal("20"), List.of(line), time),
                new Coded(
                        5L,
                        List.of(6L),
                        LocalDateTime.of(2030, 1, 2, 3, 4),
                        new Square(1),
                        List.of(new Square(2)),
                        Map.of(new Square(3), 1),
                        new TreeMap<>(Map.of("a", 1)),
                        Map.of("a", 1L)),
                tree,
                new Trees(tree, null, JsonNodeFactory.instance.arrayNode().add(1))));
        return values;
    }

    private static List<Map.Entry<Class<?>, String>> texts() {
        return List.of(
                Map.entry(Line.class, "{'cents':5,'isGift':false}"),
                Map.entry(Line.class, "{'sku':'a','isGift':false}"),
                Map.entry(Line.class, "{'cents':5}"),
                Map.entry(Line.class, "{'cents':'5','isGift':'true','old':1}"),
                Map.entry(Line.class, "{'cents':5.0,'isGift':true}"),
                Map.entry(Line.class, "{'cents':null,'isGift':true}"),
                Map.entry(Line.class, "{'cents':5,'isGift':1}"),
                Map.entry(Created.class, "{'last':'l'}"),
                Map.entry(Bean.class, "{'middle':['a'],'apple':2}"),
                Map.entry(Bean.class, "{'apple':null}"),
                Map.entry(Payment.class, "{'number':'4','@type':'StoredValues$Card'}"),
                Map.entry(Size.class, "'XL'"),
                Map.entry(Size.class, "0"),
                Map.entry(Month.class, "3"),
                Map.entry(Year.class, "2030"),
                Map.entry(Instant.class, "'2030-01-02T03:04:05+01:00'"),
                Map.entry(OffsetDateTime.class, "'2030-01-02T03:04:05.000001+01:00'"),
                Map.entry(LocalDate.class, "[2030,1,2]"),
                Map.entry(LocalDateTime.class, "'2030-01-02T03:04:05Z'"),
                Map.entry(Duration.class, "'P1DT1.5S'"),
                Map.entry(BigDecimal.class, "19.90"),
                Map.entry(Box.class, "{'value':[1,3000000000,1.10,1e2,null]}"),
                Map.entry(Trees.class, "{}"),
                Map.entry(Trees.class, "{'body':null,'none':null}"),
                Map.entry(JsonNode.class, "[1.10,'a']"),
                Map.entry(long.class, "null"),
                Map.entry(String.class, "5"));
    }

    /** Returns how a codec writes each value, and what it reads from each text. */
    static List<String> linesOf(Codec codec) {
        var lines = new ArrayList<String>();
        for (Object value : values()) {
            lines.add(value.getClass().getSimpleName() + " is " + outcome(() -> codec.encode(value, value.getClass())));
        }
        for (var entry : texts()) {
            Class<?> type = entry.getKey();
            var json = new Json(entry.getValue().replace('\'', '"'));
            lines.add(type.getSimpleName() + " reads " + json.text() + " as "
                    + outcome(() -> codec.encode(codec.decode(json, type), type)));
        }
        return lines;
    }

    private static String outcome(Supplier<Json> conversion) {
        try {
            return conversion.get().text();
        } catch (PayloadException e) {
            return e.getClass().getSimpleName();
        }
    }

    public static void main(String[] args) {
        TimeZone.setDefault(TimeZone.getTimeZone("UTC"));
        linesOf(Codec.DEFAULT).forEach(System.out::println);
    }
}
