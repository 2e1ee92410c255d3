import java.time.Duration;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Prints each record's value and its age in milliseconds. Arguments: TOPIC NAME=VALUE... */
public class DelayPrinter {
    public static void main(String[] arguments) {
        var config = new Properties();
        for (var setting : List.of(arguments).subList(1, arguments.length)) {
            var parts = setting.split("=", 2);
            config.put(parts[0], parts[1]);
        }
        var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(arguments[0]));
        while (true) {
            for (var record : consumer.poll(Duration.ofSeconds(1))) {
                System.out.println(record.value() + " " + (System.currentTimeMillis() - record.timestamp()));
            }
        }
    }
}
