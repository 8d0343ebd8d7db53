package fusee;

import java.lang.ref.WeakReference;
import java.lang.reflect.Type;
import java.util.concurrent.atomic.AtomicReferenceArray;

/**
 * The copies that a {@link Codec} has lately read back from its own JSON. They spare it two more readings when a step's
 * result becomes the next step's input. The application never gets them, and the garbage collector may drop them.
 */
final class RecentCopies {
    private record Entry(Type type, String text, Object copy) {}

    private final AtomicReferenceArray<WeakReference<Entry>> slots = new AtomicReferenceArray<>(1024);

    /** Returns the copy that a type has read from a text, or null. */
    Object get(Type type, String text) {
        WeakReference<Entry> slot = slots.get(indexOf(text));
        Entry entry = slot == null ? null : slot.get();
        return entry != null && entry.type.equals(type) && entry.text.equals(text) ? entry.copy : null;
    }

    void put(Type type, String text, Object copy) {
        slots.set(indexOf(text), new WeakReference<>(new Entry(type, text, copy)));
    }

    private int indexOf(String text) {
        return Math.floorMod(text.hashCode(), slots.length());
    }
}
