package fusee.conformance;

import fusee.Context;
import fusee.RemoteStep;
import java.math.BigDecimal;
import java.time.Duration;
import java.time.Instant;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.function.Function;
import tools.jackson.core.type.TypeReference;

/** The instructions {@code decode} and {@code encode} for one type that crosses languages. */
record Converter<T>(TypeReference<T> type, Function<String, T> parse, Function<T, Object> show) {
    static final Map<String, Converter<?>> ALL = Map.of(
            "int64", new Converter<>(new TypeReference<Long>() {}, Long::valueOf, value -> value),
            "float", new Converter<>(new TypeReference<Double>() {}, Double::valueOf, value -> value),
            "decimal", new Converter<>(new TypeReference<BigDecimal>() {}, BigDecimal::new, value -> value),
            "bytes",
                    new Converter<>(
                            new TypeReference<byte[]>() {}, HexFormat.of()::parseHex, HexFormat.of()::formatHex),
            "time",
                    new Converter<>(
                            new TypeReference<Instant>() {},
                            text -> Instant.ofEpochMilli(Long.parseLong(text)),
                            Instant::toEpochMilli),
            "duration",
                    new Converter<>(
                            new TypeReference<Duration>() {},
                            text -> Duration.ofMillis(Long.parseLong(text)),
                            Duration::toMillis),
            "list",
                    new Converter<>(
                            new TypeReference<List<String>>() {},
                            text -> text.isEmpty() ? List.of() : List.of(text.split(" ")),
                            words -> String.join(" ", words)));

    String execute(Context ctx, Fields it) {
        var string = new TypeReference<String>() {};
        if (it.text("do").equals("encode")) {
            return ctx.step(
                    RemoteStep.of("python", "show " + it.text("type"), type, string), parse.apply(it.text("text")));
        }
        return show.apply(ctx.step(RemoteStep.of("python", "make " + it.text("type"), string, type), it.text("text")))
                .toString();
    }
}
