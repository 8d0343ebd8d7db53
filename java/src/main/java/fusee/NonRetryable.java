package fusee;

/** Marks an exception class that ends a step's retries. For a library's class, use {@link Step#nonRetryable}. */
public interface NonRetryable {}
