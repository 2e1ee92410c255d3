import java.util.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;

/**
 * Shows that offsetsForTimes finds nothing behind a batch that compaction has emptied. It needs no fault.
 *
 * The last batch of one producer has the largest timestamp of the first segment. Compaction removes its record, but
 * keeps its header. The search then ends with that segment, although the next one has a later record.
 *
 * Options: --no-idempotence lets compaction remove the whole batch, as a control.
 */
public class TimeSearch {
    static final TopicPartition TIMES = new TopicPartition("times", 0);

    public static void main(String[] options) { Cluster.exitWith(() -> run(List.of(options))); }

    static boolean run(List<String> options) throws Exception {
        Cluster.check(List.of("--no-idempotence").containsAll(options), "the only option is --no-idempotence");
        Cluster cluster = new Cluster(1, "log.cleanup.policy=compact", "log.roll.ms=15000", "log.cleaner.backoff.ms=1000");
        cluster.createTopic(TIMES.topic(), List.of(List.of(1)));
        var ahead = cluster.producer("enable.idempotence=" + options.isEmpty());
        var other = cluster.producer();
        var consumer = cluster.consumer();
        long now = System.currentTimeMillis();
        var search = Map.of(TIMES, now - 15_000);
        other.send(new ProducerRecord<>("times", 0, now - 20_000, "a", "0")).get();
        ahead.send(new ProducerRecord<>("times", 0, now - 10_000, "b", "1")).get();
        other.send(new ProducerRecord<>("times", 0, now - 19_000, "b", "2")).get();
        Cluster.check(consumer.offsetsForTimes(search).get(TIMES).offset() == 1, "the first search missed offset 1");
        // This timestamp starts a new segment, so that the first one can be compacted.
        other.send(new ProducerRecord<>("times", 0, now, "c", "3")).get();
        Cluster.await("compaction", 90, () -> cluster.read("times").equals(List.of("0", "2", "3")));
        var found = consumer.offsetsForTimes(search).get(TIMES);
        Cluster.say("offset 3 is the first match, and offsetsForTimes returns " + (found == null ? "null" : found.offset()));
        return found == null || found.offset() != 3;
    }
}
