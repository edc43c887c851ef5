package io.github.semanode;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.github.semanode.internal.config.Settings;
import io.github.semanode.internal.config.Variables;
import io.github.semanode.internal.runtime.Entropy;
import java.util.function.LongPredicate;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.zip.CRC32;
import org.jspecify.annotations.Nullable;

/**
 * Identifies a worker's process at the end of its member's owner. The rest of the owner cannot do that, because a
 * program may choose it. The clients of all languages share the format; see tests/conformance/spread.json.
 *
 * @param host a checksum of the host name
 * @param nonce distinguishes the runs of a container, which all have the same PID
 */
record ProcessTag(int host, long pid, int nonce) {
    private static final Pattern FORMAT = Pattern.compile("@([0-9a-f]{1,8})\\.([1-9][0-9]{0,8})\\.([0-9a-f]{1,8})\\z");
    private static final int NONCE = (int) Entropy.ofSystem().draw();

    /** Returns the tag of this process, or null if its host name or PID is unavailable. */
    static @Nullable ProcessTag current() {
        try {
            String hostName = Settings.hostName(new Variables(System::getenv));
            long pid = ProcessHandle.current().pid();
            return hostName.isEmpty() ? null : new ProcessTag(checksum(hostName), pid, NONCE);
        } catch (RuntimeException unavailable) {
            return null;
        }
    }

    /** Returns the tag of a member, or null if it has none. */
    static @Nullable ProcessTag parse(String owner) {
        Matcher tag = FORMAT.matcher(owner);
        if (!tag.find()) {
            return null;
        }
        int host = Integer.parseUnsignedInt(tag.group(1), 16);
        int nonce = Integer.parseUnsignedInt(tag.group(3), 16);
        return new ProcessTag(host, Long.parseLong(tag.group(2)), nonce);
    }

    static int checksum(String hostName) {
        CRC32 crc = new CRC32();
        crc.update(hostName.getBytes(UTF_8));
        return (int) crc.getValue();
    }

    /** Reports whether a process of this host has the PID. It sends no signal, and throws if it is not supported. */
    static boolean exists(long pid) {
        return ProcessHandle.of(pid).isPresent();
    }

    /** Reports whether this process seems to have ended on the observer's host. If the check throws, it has not. */
    boolean hasEnded(ProcessTag observer, LongPredicate exists) {
        if (host != observer.host || equals(observer)) {
            return false;
        }
        try {
            return pid == observer.pid || !exists.test(pid);
        } catch (RuntimeException unavailable) {
            return false;
        }
    }

    String format() {
        return "@" + Integer.toHexString(host) + "." + pid + "." + Integer.toHexString(nonce);
    }
}
