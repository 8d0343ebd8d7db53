package fusee.programs;

/** Stands for the systems that steps call. A test reads the calls from its engine. */
final class Services {
    private Services() {}

    static void call(String request) {}
}
