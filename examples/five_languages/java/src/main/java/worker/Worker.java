package worker;

import fusee.RemoteStep;
import fusee.StepWorker;
import java.math.BigDecimal;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.time.Instant;

/** Runs the step of the pool "java". The argument is the URL of the engine's HTTP API. */
public final class Worker {
    @SuppressWarnings("ArrayRecordComponent") // This program never compares parcels.
    record Parcel(long serial, BigDecimal value, Instant due, byte[] seal) {}

    static final RemoteStep<Parcel, Parcel> STAMP = RemoteStep.of("java", "stamp", Parcel.class, Parcel.class);

    private Worker() {}

    static Parcel stamp(Parcel parcel) {
        var seal = ByteBuffer.allocate(parcel.seal().length + 1);
        for (int i = parcel.seal().length - 1; i >= 0; i--) {
            seal.put(parcel.seal()[i]);
        }
        seal.put((byte) 'J');
        return new Parcel(
                parcel.serial() * 3,
                parcel.value().add(new BigDecimal("0.10")),
                parcel.due().plus(Duration.ofDays(1)).plusMillis(1),
                seal.array());
    }

    public static void main(String[] urls) {
        try (var worker = StepWorker.builder(urls).step(STAMP, Worker::stamp).open()) {
            worker.onExit().join();
        }
    }
}
