package fusee;

import java.lang.ref.WeakReference;
import java.util.concurrent.atomic.AtomicReferenceArray;
import java.util.function.BiConsumer;
import tools.jackson.databind.ObjectWriter;

/**
 * The short path of a {@link Codec} for one plain type. The JSON of a value refers to a snapshot of it, from which this
 * process makes its copies without parsing. Each method may decline, and the codec then takes its general path, which
 * also words all errors.
 */
final class Snapshots {
    /** The parts of a value. Only weak references lead here, so a waiting run keeps no more than the text. */
    record Snapshot(Shape shape, Object parts) {}

    private static final int SLOTS = 256;

    private final Shape shape;
    private final ObjectWriter writer;

    /** The JSON of recently decoded values, by their identity hashes, because a result is often the next input. */
    private final AtomicReferenceArray<WeakReference<Json>> decoded = new AtomicReferenceArray<>(SLOTS);

    Snapshots(Shape shape, ObjectWriter writer) {
        this.shape = shape;
        this.writer = writer;
    }

    /** Returns the JSON of a value whose copy is equal to it, or null. The consumer gets each new text and copy. */
    Json encode(Object value, BiConsumer<String, Object> copies) {
        try {
            WeakReference<Json> slot = decoded.get(slotOf(value));
            Json known = slot == null ? null : slot.get();
            if (isOf(value, known)) {
                return known;
            }
            Object parts = shape.partsOf(value, Codec.DEPTH_MAX);
            Object copy = shape.build(parts);
            if (parts == null || !shape.has(copy, parts)) { // A constructor has changed its arguments.
                return null;
            }
            // Another thread may change the value, but not the copy, so this text surely fits the parts.
            String text = writer.writeValueAsString(copy);
            copies.accept(text, copy);
            return new Json(text, new WeakReference<>(new Snapshot(shape, parts)));
        } catch (Shape.Declined | ReflectiveOperationException | RuntimeException | StackOverflowError e) {
            return null;
        }
    }

    /** Returns a new copy of the value that {@link #encode} has written, or null. */
    Object decode(Json json) {
        Object parts = partsOf(json);
        try {
            Object value = shape.build(parts);
            if (value != null) {
                decoded.set(slotOf(value), new WeakReference<>(json));
            }
            return value;
        } catch (ReflectiveOperationException e) {
            return null;
        }
    }

    /** Reports whether a value is known to equal the one that {@link #encode} has written. */
    boolean isOf(Object value, Json json) {
        Object parts = partsOf(json);
        try {
            return parts != null && shape.has(value, parts);
        } catch (ReflectiveOperationException | RuntimeException e) {
            return false;
        }
    }

    private Object partsOf(Json json) {
        Snapshot snapshot =
                json == null || json.snapshot() == null ? null : json.snapshot().get();
        return snapshot != null && snapshot.shape.equals(shape) ? snapshot.parts : null;
    }

    private static int slotOf(Object value) {
        return Math.floorMod(System.identityHashCode(value), SLOTS);
    }
}
