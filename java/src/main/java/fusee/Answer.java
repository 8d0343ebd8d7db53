package fusee;

import com.fasterxml.jackson.annotation.JsonAutoDetect;

/** The fields of the HTTP API's small answers. Each route sets only some. */
@JsonAutoDetect(fieldVisibility = JsonAutoDetect.Visibility.ANY)
final class Answer {
    String id;
    long ordinal;
    boolean started;
    boolean inputDiffers;
    boolean updateDiffers;
    String updateId;
    String status;
    long total;
    Json result;
    Wire.StreamEntry item;
    Wire.Failure error;
    Wire.Failure failure;
    Wire.Failure cause;
}
