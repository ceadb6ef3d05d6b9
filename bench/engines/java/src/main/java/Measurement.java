import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.util.Locale;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import org.HdrHistogram.ConcurrentHistogram;

/** One measurement: operations that end within its time count. */
final class Measurement {
    /** Begins the measurement when it is prepared, and puts load on a system until it is over. */
    interface Load {
        /** {@code mode} is "closed" or "open", and {@code amount} the number in flight or per second. A load can have more modes. */
        void run(Measurement measurement, String mode, int amount) throws Exception;
    }

    private static final long LATENCY_US_MAX = TimeUnit.MINUTES.toMicros(10);
    private static final int ERRORS_SHOWN = 3;

    private final long warmupNanos;
    private final long nanos;
    private volatile long from;
    private volatile long to;
    private volatile boolean isDraining;
    private final ConcurrentHistogram microseconds = new ConcurrentHistogram(LATENCY_US_MAX, 3);
    private final ConcurrentHistogram searchMicroseconds = new ConcurrentHistogram(LATENCY_US_MAX, 3);
    private final AtomicInteger started = new AtomicInteger();
    private final AtomicInteger errors = new AtomicInteger();

    private Measurement(double warmup, double seconds) {
        warmupNanos = (long) (warmup * 1e9);
        nanos = (long) (seconds * 1e9);
    }

    void begin() {
        from = System.nanoTime() + warmupNanos;
        to = from + nanos;
    }

    /** Also counts the operations that end late, and extends the measured time until the last one. */
    void includeLateOperations() {
        isDraining = true;
    }

    /** Answers each line "MODE AMOUNT WARMUP SECONDS" with one of JSON, with the keys in the data of `tidemill load --output json`. */
    static void serve(Load load) throws Exception {
        System.out.println("ready");
        BufferedReader commands = new BufferedReader(new InputStreamReader(System.in));
        for (String line = commands.readLine(); line != null; line = commands.readLine()) {
            String[] words = line.split(" ");
            if (words.length != 4) {
                throw new IOException("not a command: " + line);
            }
            Measurement measurement = new Measurement(Double.parseDouble(words[2]), Double.parseDouble(words[3]));
            load.run(measurement, words[0], Integer.parseInt(words[1]));
            System.out.println(measurement.json());
        }
        System.exit(0);
    }

    boolean isOver() {
        return System.nanoTime() - to >= 0;
    }

    long completed() {
        return microseconds.getTotalCount();
    }

    /** Ends the measurement before its time. */
    void end() {
        to = Math.min(to, System.nanoTime());
    }

    /** {@code began} is the intended start, in System.nanoTime. */
    void ended(long began) {
        started.incrementAndGet();
        long now = System.nanoTime();
        if (now - from >= 0 && (isDraining || now - to < 0)) {
            microseconds.recordValue(Math.min((now - began) / 1000, LATENCY_US_MAX));
        }
    }

    void searched(long began) {
        searchMicroseconds.recordValue(Math.min((System.nanoTime() - began) / 1000, LATENCY_US_MAX));
    }

    void failed(Exception error) {
        if (errors.incrementAndGet() <= ERRORS_SHOWN) {
            error.printStackTrace();
        }
    }

    private String json() {
        long count = completed();
        return String.format(Locale.ROOT,
                "{\"started\":%d,\"errors\":%d,\"completed\":%d,\"completed_per_s\":%.3f,\"latency_ms\":%s,\"search_latency_ms\":%s}",
                started.get(), errors.get(), count, count / (((isDraining ? System.nanoTime() : to) - from) / 1e9),
                percentiles(microseconds), percentiles(searchMicroseconds));
    }

    private static String percentiles(ConcurrentHistogram histogram) {
        return String.format(Locale.ROOT, "{\"p50\":%.3f,\"p99\":%.3f}",
                histogram.getValueAtPercentile(50) / 1e3, histogram.getValueAtPercentile(99) / 1e3);
    }
}
