package io.github.semanode;

import io.github.semanode.internal.runtime.Text;
import java.util.HexFormat;
import java.util.List;

/**
 * The names and owners of the locks that workers use. The clients of all languages must agree on them, and
 * tests/conformance/spread.json has their common test cases.
 */
final class SpreadNames {
    private static final int GROUP_HASH_BYTES = 8;

    private SpreadNames() {}

    static String shard(String name, String shard) {
        return name + "/shards/" + shard;
    }

    static String worker(String name, String key) {
        return name + "/workers/" + key;
    }

    /** Each list has its own group, so no shard is assigned to a worker that does not know it. */
    static String group(String name, List<String> sortedShards) {
        byte[] hash = Text.sha256(String.join("\n", sortedShards));
        return name + "/groups/" + HexFormat.of().formatHex(hash, 0, GROUP_HASH_BYTES);
    }

    /** Returns the owner that identifies a worker in its group. */
    static String memberOwner(String owner, String key) {
        String suffix = "#" + key;
        return Text.shorten(owner, Text.MAX_OWNER_BYTES - suffix.length()) + suffix;
    }
}
