package fusee;

/**
 * What the outside world needs to complete an operation.
 *
 * @param token a credential for {@link Client#complete}
 * @param url the token's route in the HTTP API, if the engine has the setting {@code public_url}
 */
public record Completion(String token, String url) {}
