package manual;

import com.fasterxml.jackson.annotation.JsonCreator;
import com.fasterxml.jackson.annotation.JsonValue;

import fusee.Context;
import fusee.Workflow;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.List;

class Values {
    // begin values/types
    record Invoice(List<String> items, int cents, Instant due) {}

    static Invoice extend(Invoice invoice) {
        Instant due = invoice.due().plus(Duration.ofDays(7));
        return new Invoice(invoice.items(), invoice.cents() + 250, due);
    }

    static final Workflow<Invoice, Invoice> OVERDUE =
            Workflow.of("overdue", Invoice.class, Invoice.class);

    static Invoice overdue(Context ctx, Invoice invoice) {
        return ctx.step("extend", Values::extend, invoice);
    }
    // end values/types

    // begin values/converter
    // For a library's class, register a Jackson module with builder.mapper instead.
    record Fraction(int numerator, int denominator) {
        @JsonValue
        String text() {
            return numerator + "/" + denominator;
        }

        @JsonCreator(mode = JsonCreator.Mode.DELEGATING)
        static Fraction parse(String text) {
            String[] parts = text.split("/", 2);
            return new Fraction(Integer.parseInt(parts[0]), Integer.parseInt(parts[1]));
        }
    }
    // end values/converter

    // begin values/field
    record Customer(String name, String phone) {} // The phone is null in the values of older runs.
    // end values/field

    // begin values/large
    static String render(String folder) throws IOException {
        Path path = Path.of(folder, "export.csv");
        Files.writeString(path, "tea,990\n".repeat(1_000_000));
        return path.toString();
    }

    static final Workflow<String, String> EXPORT =
            Workflow.of("export", String.class, String.class);

    static String export(Context ctx, String folder) {
        return ctx.step("render", Values::render, folder);
    }
    // end values/large
}
