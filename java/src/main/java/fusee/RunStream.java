package fusee;

import java.lang.reflect.Type;
import tools.jackson.core.type.TypeReference;

/**
 * The name and the type of a run's output that clients read while it grows.
 *
 * <pre>{@code
 * RunStream<String> progress = RunStream.of("progress", String.class);
 * // In the workflow:
 * ctx.write(progress, "charging");
 * // In a client:
 * try (var entries = client.get("order-7").read(progress, 0)) {
 *     entries.filter(entry -> !entry.isRestart()).forEach(entry -> System.out.println(entry.value()));
 * }
 * }</pre>
 *
 * @param <T> the type of its values
 */
public final class RunStream<T> {
    final Type type;
    private final String name;

    private RunStream(String name, Type type) {
        this.name = Json.name(name);
        this.type = Signature.complete(type);
    }

    /** Declares a stream. */
    public static <T> RunStream<T> of(String name, Class<T> type) {
        return new RunStream<>(name, type);
    }

    /** Declares a stream with a generic type, such as {@code List<Order>}. */
    public static <T> RunStream<T> of(String name, TypeReference<T> type) {
        return new RunStream<>(name, type.getType());
    }

    /** Returns the name. */
    public String name() {
        return name;
    }

    /** An item of a stream, or a restart, which takes earlier items back. */
    public static final class Entry<T> {
        private final Wire.StreamEntry entry;
        private final T value;

        Entry(Wire.StreamEntry entry, T value) {
            this.entry = entry;
            this.value = value;
        }

        /** Returns the item. A restart has none, and throws an {@link IllegalStateException}. */
        public T value() {
            if (entry.restart) {
                throw new IllegalStateException("this entry is a restart, which has no value; check isRestart() first");
            }
            return value;
        }

        /** Reports whether a step or the workflow's code has begun again. */
        public boolean isRestart() {
            return entry.restart;
        }

        /** Returns the offset after which {@link Run#read} can resume. */
        public long offset() {
            return entry.offset;
        }

        /** Returns the position of the writing step in the journal, or 0 for workflow code. */
        public long position() {
            return entry.position;
        }

        /** Returns the number of the writing step's attempt. */
        public long attempt() {
            return entry.attempt;
        }

        /** Returns the ordinal of the writing run. */
        public long ordinal() {
            return entry.ordinal;
        }

        /**
         * Reports whether this entry is a restart that takes an item back. That is every earlier item of its step, so do
         * not use this for a step that resumes from a heartbeat.
         */
        public boolean voids(Entry<?> item) {
            if (!entry.restart || item.offset() >= offset()) {
                return false;
            }
            return item.position() == 0
                    ? entry.codeVoidAfter != null && item.offset() > entry.codeVoidAfter
                    : item.position() == position() && item.offset() > entry.voidAfter;
        }
    }
}
