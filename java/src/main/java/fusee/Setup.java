package fusee;

/** What an engine, a client and a step worker all take from their builder. Each propagator may be null. */
record Setup(
        Codec codec,
        Failures failures,
        System.Logger logger,
        Diagnostics diagnostics,
        Propagator propagator,
        Propagator contextPropagator) {}
