import java.util.Map;
import java.util.function.BiConsumer;
import java.util.function.Function;
import org.h2.mvstore.MVStore;
import org.mapdb.DB;
import org.mapdb.DBMaker;
import org.mapdb.Serializer;

/** Holds the JSON text of each value. All its updates are durable when they return. */
interface Store {
    Map<String, Function<String, Store>> KINDS = Map.of("mvstore", Mv::new, "mapdb", MapDb::new);

    String get(String key);

    /** Applies all changes or none. A null value deletes its key. */
    void write(Map<String, String> changes);

    void scan(BiConsumer<String, String> visit);

    default void compact() {}

    void close();

    static void apply(Map<String, String> changes, Map<String, String> map) {
        changes.forEach((key, value) -> {
            if (value == null) map.remove(key);
            else map.put(key, value);
        });
    }

    class Mv implements Store {
        final MVStore db;
        final Map<String, String> map;

        Mv(String path) {
            // A background commit could store half of a batch.
            db = new MVStore.Builder().fileName(path).autoCommitDisabled().autoCommitBufferSize(0).open();
            map = db.openMap("store");
        }

        public String get(String key) {
            return map.get(key);
        }

        public void write(Map<String, String> changes) {
            apply(changes, map);
            db.commit();
            db.sync();
        }

        public void scan(BiConsumer<String, String> visit) {
            map.forEach(visit);
        }

        public void compact() {
            db.compactFile(200);
        }

        public void close() {
            db.close();
        }
    }

    class MapDb implements Store {
        final DB db;
        final Map<String, String> map;

        MapDb(String path) {
            db = DBMaker.fileDB(path).transactionEnable().make();
            map = db.treeMap("store", Serializer.STRING, Serializer.STRING).valuesOutsideNodesEnable().createOrOpen();
            db.commit();
        }

        public String get(String key) {
            return map.get(key);
        }

        public void write(Map<String, String> changes) {
            try {
                apply(changes, map);
                db.commit();
            } catch (RuntimeException error) {
                db.rollback();
                throw error;
            }
        }

        public void scan(BiConsumer<String, String> visit) {
            map.forEach(visit);
        }

        public void close() {
            db.close();
        }
    }
}
