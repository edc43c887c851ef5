package io.github.semanode.internal.rpc;

import com.google.protobuf.Any;
import com.google.protobuf.ByteString;
import com.google.protobuf.InvalidProtocolBufferException;
import io.github.semanode.DeniedException;
import io.github.semanode.InvalidRequestException;
import io.github.semanode.LimitReachedException;
import io.github.semanode.SemaException;
import io.github.semanode.UnauthenticatedException;
import io.github.semanode.UnavailableException;
import io.github.semanode.UpgradingException;
import io.github.semanode.internal.proto.ErrorCode;
import io.github.semanode.internal.proto.ErrorDetail;
import io.github.semanode.internal.proto.Limit;
import io.github.semanode.internal.runtime.Durations;
import io.github.semanode.internal.runtime.Text;
import io.grpc.Metadata;
import io.grpc.Status;
import java.time.Duration;
import java.util.EnumSet;
import java.util.Set;

/**
 * Why a try has failed.
 *
 * @param detail the node's error, or the default instance if the source is not a node
 */
public record Failure(Source source, String message, ErrorDetail detail) {
    enum Source {
        /** A node rejected the call. */
        NODE,
        /** The connection failed, or the response was unusable. */
        TRANSPORT,
        /** One side of a TLS handshake rejected the other's certificate. */
        CERTIFICATE,
        /** Something other than a node rejected the call, possibly after it had forwarded it. */
        INTERMEDIARY,
    }

    public static final Metadata.Key<byte[]> STATUS_DETAILS =
            Metadata.Key.of("grpc-status-details-bin", Metadata.BINARY_BYTE_MARSHALLER);

    private static final Set<Status.Code> REFUSALS = EnumSet.of(
            Status.Code.INVALID_ARGUMENT,
            Status.Code.NOT_FOUND,
            Status.Code.ALREADY_EXISTS,
            Status.Code.PERMISSION_DENIED,
            Status.Code.RESOURCE_EXHAUSTED,
            Status.Code.FAILED_PRECONDITION,
            Status.Code.OUT_OF_RANGE,
            Status.Code.UNIMPLEMENTED,
            Status.Code.UNAUTHENTICATED);

    static Failure of(Source source, String message) {
        return new Failure(source, message, ErrorDetail.getDefaultInstance());
    }

    static Failure transport(String message) {
        return of(Source.TRANSPORT, message);
    }

    /** Decodes the error of one call, which is a google.rpc.Status. */
    public static Failure decode(ByteString encoded) {
        try {
            com.google.rpc.Status status = com.google.rpc.Status.parseFrom(encoded);
            for (Any detail : status.getDetailsList()) {
                if (detail.getTypeUrl().endsWith("/sema.v1.ErrorDetail")) {
                    return new Failure(Source.NODE, status.getMessage(), ErrorDetail.parseFrom(detail.getValue()));
                }
            }
            return withoutDetail(Status.fromCodeValue(status.getCode()).getCode(), status.getMessage());
        } catch (InvalidProtocolBufferException e) {
            return transport("invalid error response: " + e.getMessage());
        }
    }

    /** Returns the failure of all calls on a stream that ended before its first response. */
    static Failure ofRejectedStream(Status status, Metadata trailers, String cause) {
        byte[] details = trailers.get(STATUS_DETAILS);
        Failure reported = details == null ? null : decode(ByteString.copyFrom(details));
        if (reported != null && reported.rejectsCredentials()) {
            return reported;
        }
        if (ConnectionErrors.concernsCertificate(status)) {
            return of(Source.CERTIFICATE, cause);
        }
        return withoutDetail(status.getCode(), cause);
    }

    private static Failure withoutDetail(Status.Code code, String message) {
        if (REFUSALS.contains(code)) {
            return of(Source.INTERMEDIARY, message + ": check any proxy between the client and the nodes");
        }
        return transport(message);
    }

    public ErrorCode code() {
        return detail.getCode();
    }

    boolean rejectsCredentials() {
        return code() == ErrorCode.UNAUTHENTICATED || code() == ErrorCode.DENIED;
    }

    /** Reports whether a call that was sent may have taken effect. */
    boolean leavesOutcomeUnknown() {
        return switch (code()) {
            case ERROR_CODE_UNSPECIFIED, OUTCOME_UNKNOWN, UNRECOGNIZED -> true;
            default -> false;
        };
    }

    public SemaException toException(String lockName) {
        String text = "lock " + Text.quote(lockName) + ": " + message;
        return switch (code()) {
            case INVALID -> new InvalidRequestException(text, lockName);
            case DENIED -> new DeniedException(text, lockName);
            case UNAUTHENTICATED -> new UnauthenticatedException(text, lockName);
            case UPGRADING -> new UpgradingException(text, lockName);
            case LIMIT -> new LimitReachedException(text, lockName, retryAfter(detail.getLimit()));
            default -> new UnavailableException(text, lockName);
        };
    }

    private static Duration retryAfter(Limit limit) {
        return Duration.ofNanos(Durations.fromProto(limit.getRetryAfter()));
    }
}
