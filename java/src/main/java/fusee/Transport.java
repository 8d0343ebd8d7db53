package fusee;

import java.time.Duration;
import java.util.Collections;
import java.util.Iterator;
import java.util.List;
import java.util.Spliterator;
import java.util.Spliterators;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.stream.Stream;
import java.util.stream.StreamSupport;

/** Takes requests to an engine: through a host's pipe, or over the network. */
interface Transport {
    /** Returns the body of a successful answer, or throws the engine's error. */
    Json send(Request request);

    /** Returns the entries of a stream after an offset, until the run has ended. */
    Stream<Wire.StreamEntry> read(Run<?> run, String stream, long after, Duration timeout);

    /**
     * Returns the items of some pages, which it asks for only as they are needed. Null ends the pages. The timeout applies
     * to the wait for each item, so the reader's own work does not count.
     */
    static <T> Stream<T> paged(Duration timeout, Function<Deadline, List<T>> pages) {
        return StreamSupport.stream(
                new Spliterators.AbstractSpliterator<T>(Long.MAX_VALUE, Spliterator.ORDERED) {
                    private Iterator<T> items = Collections.emptyIterator();

                    @Override
                    public boolean tryAdvance(Consumer<? super T> action) {
                        Deadline deadline = Deadline.after(timeout);
                        while (!items.hasNext()) {
                            List<T> page = pages.apply(deadline);
                            if (page == null) {
                                return false;
                            }
                            items = page.iterator();
                        }
                        action.accept(items.next());
                        return true;
                    }
                },
                false);
    }
}
