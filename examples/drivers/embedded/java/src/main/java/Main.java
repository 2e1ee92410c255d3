import com.google.gson.*;
import java.io.*;
import java.nio.charset.StandardCharsets;
import java.util.*;

/** A driver for the embedded stores in Store.java. Its argument names the store. */
public class Main {
    static String kind;
    static JsonObject opened;
    static Store store;

    public static void main(String[] arguments) throws IOException {
        kind = arguments[0];
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line; (line = input.readLine()) != null; ) {
            var request = JsonParser.parseString(line).getAsJsonObject();
            var response = new JsonObject();
            response.add("id", request.get("id"));
            response.addProperty("type", "ok");
            try {
                handle(request, response);
            } catch (RuntimeException | IOError | AssertionError error) {
                response.addProperty("type", "info");
                response.addProperty("error", error.toString());
            }
            System.out.println(response);
        }
    }

    static void handle(JsonObject request, JsonObject response) {
        switch (request.get("op").getAsString()) {
            case "hello" -> response.add("value", new Gson().toJsonTree(Map.of(
                    "protocol", 1, "capabilities", List.of("key-value", "batches", "actions", "close"),
                    "actions", List.of("reopen", "compact"), "library", kind)));
            case "open" -> {
                opened = request;
                open();
            }
            case "close" -> store.close();
            case "get" -> response.add("value", decode(store.get(request.get("key").getAsString())));
            case "put", "delete" -> write(Collections.singletonMap(request.get("key").getAsString(), request.get("value")));
            case "write_batch" -> write(request.getAsJsonObject("changes").asMap());
            case "scan" -> {
                var all = new JsonObject();
                store.scan((key, text) -> all.add(key, decode(text)));
                response.add("value", all);
            }
            case "action" -> {
                if (request.get("name").getAsString().equals("reopen")) reopen();
                else store.compact();
            }
            default -> {
                response.addProperty("type", "fail");
                response.addProperty("code", "unsupported");
            }
        }
    }

    static void open() {
        store = Store.KINDS.get(kind).apply(opened.get("directory").getAsString() + "/store.db");
    }

    static void reopen() {
        store.close();
        try {
            open();
        } catch (RuntimeException error) {
            System.err.println("the store does not open again: " + error);
            System.exit(1);
        }
    }

    static void write(Map<String, JsonElement> changes) {
        var texts = new LinkedHashMap<String, String>();
        changes.forEach((key, value) -> texts.put(key, value == null || value.isJsonNull() ? null : value.toString()));
        store.write(texts);
    }

    /** Passes damaged content on as a string, which the checker reports. */
    static JsonElement decode(String text) {
        try {
            return text == null ? JsonNull.INSTANCE : JsonParser.parseString(text);
        } catch (JsonParseException error) {
            return new JsonPrimitive("not JSON: " + text);
        }
    }
}
