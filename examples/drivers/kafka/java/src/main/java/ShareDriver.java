// The driver for the share consumer of Apache Kafka's Java client. A queue is a topic, and a group of the same name.
import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.gson.Gson;
import java.io.*;
import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.errors.InvalidRecordStateException;
import org.apache.kafka.common.serialization.*;

public class ShareDriver {
    record Node(String role, String host, int port) {}

    record Request(long id, String op, String client, List<Node> nodes, String queue, String message) {}

    static final Gson JSON = new Gson();
    static final Map<String, Object> config = new HashMap<>();
    static final Map<String, KafkaShareConsumer<String, String>> consumers = new HashMap<>();
    static final Map<String, Deque<ConsumerRecord<String, String>>> fetched = new HashMap<>();
    static KafkaProducer<String, String> producer;

    static Object handle(Request r) throws Exception {
        switch (r.op) {
            case "hello" -> {
                var build = new Properties();
                build.load(KafkaProducer.class.getResourceAsStream("/kafka/kafka-version.properties"));
                var capabilities = List.of("messages", "acknowledgements");
                return Map.of("protocol", 1, "capabilities", capabilities, "library", "kafka-clients", "version", build.get("version"));
            }
            case "open" -> {
                var brokers = r.nodes.stream().filter(node -> node.role.equals("broker"));
                config.put("bootstrap.servers", brokers.map(node -> node.host + ":" + node.port).toList());
                config.put("request.timeout.ms", 3000);
                var own = new HashMap<>(config);
                own.putAll(Map.of("linger.ms", 0, "delivery.timeout.ms", 5000, "max.block.ms", 3000));
                producer = new KafkaProducer<>(own, new StringSerializer(), new StringSerializer());
            }
            case "send" -> producer.send(new ProducerRecord<>(r.queue, r.message)).get();
            case "receive" -> {
                var records = fetched.computeIfAbsent(r.queue, queue -> new ArrayDeque<>());
                if (records.isEmpty()) {
                    consumers.computeIfAbsent(r.queue, ShareDriver::subscribe).poll(Duration.ofMillis(50)).forEach(records::add);
                }
                return records.isEmpty() ? null : Map.of("message", records.peek().value());
            }
            case "ack" -> {
                var consumer = consumers.get(r.queue);
                consumer.acknowledge(fetched.get(r.queue).remove());
                var error = consumer.commitSync(Duration.ofSeconds(5)).values().iterator().next();
                if (error.isPresent()) throw error.get();
            }
            default -> throw new UnsupportedOperationException(r.op);
        }
        return null;
    }

    static KafkaShareConsumer<String, String> subscribe(String queue) {
        var own = new HashMap<>(config);
        own.putAll(Map.of("group.id", queue, "share.acknowledgement.mode", "explicit", "max.poll.records", 1));
        var consumer = new KafkaShareConsumer<>(own, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(queue));
        return consumer;
    }

    public static void main(String[] arguments) throws IOException {
        var output = new PrintStream(System.out, true, UTF_8);
        var input = new BufferedReader(new InputStreamReader(System.in, UTF_8));
        for (String line; (line = input.readLine()) != null; ) {
            var request = JSON.fromJson(line, Request.class);
            var response = new HashMap<String, Object>(Map.of("id", request.id, "type", "ok"));
            try {
                response.put("value", handle(request));
            } catch (UnsupportedOperationException error) {
                response.putAll(Map.of("type", "fail", "code", "unsupported"));
            } catch (Exception error) {
                var type = error instanceof InvalidRecordStateException ? "fail" : "info";
                response.putAll(Map.of("type", type, "error", error.toString()));
            }
            output.println(JSON.toJson(response));
        }
        Runtime.getRuntime().halt(0);
    }
}
