package io.github.semanode.internal.config;

import java.io.ByteArrayOutputStream;
import java.math.BigInteger;
import java.util.Arrays;

/**
 * The little of ASN.1 that the JDK has no API for. An element is a tag, a length and the content. The methods that read
 * an element are only for encodings that the JDK has produced.
 */
final class Der {
    static final int INTEGER = 0x02;
    static final int OCTET_STRING = 0x04;
    static final int SEQUENCE = 0x30;

    /** If this bit of the first length byte is set, the other bits count the bytes of the length that follow. */
    private static final int LONG_FORM = 0x80;

    private Der() {}

    static byte[] element(int tag, byte[]... parts) {
        ByteArrayOutputStream content = new ByteArrayOutputStream();
        Arrays.stream(parts).forEach(content::writeBytes);
        int length = content.size();

        ByteArrayOutputStream element = new ByteArrayOutputStream();
        element.write(tag);
        int lengthBytes = 1;
        if (length >= LONG_FORM) {
            lengthBytes = Integer.BYTES - Integer.numberOfLeadingZeros(length) / Byte.SIZE;
            element.write(LONG_FORM | lengthBytes);
        }
        for (int i = lengthBytes - 1; i >= 0; i--) {
            element.write(length >> (i * Byte.SIZE));
        }
        element.writeBytes(content.toByteArray());
        return element.toByteArray();
    }

    /** Returns the content of the first element in the bytes. */
    static byte[] content(byte[] encoded) {
        int first = Byte.toUnsignedInt(encoded[1]);
        if (first < LONG_FORM) {
            return Arrays.copyOfRange(encoded, 2, 2 + first);
        }
        int lengthBytes = first - LONG_FORM;
        int length = new BigInteger(1, encoded, 2, lengthBytes).intValueExact();
        int start = 2 + lengthBytes;
        return Arrays.copyOfRange(encoded, start, start + length);
    }
}
