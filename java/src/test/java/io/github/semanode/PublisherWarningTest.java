package io.github.semanode;

import static org.assertj.core.api.Assertions.assertThat;

import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Flow;
import java.util.stream.Stream;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import reactor.core.publisher.Flux;
import reactor.core.publisher.Mono;

class PublisherWarningTest extends RealNodeFixture {
    @AutoClose
    private final Warnings warnings = new Warnings("reactive publisher");

    static Stream<Object> publishers() {
        Flow.Publisher<String> flow = subscriber -> {};
        return Stream.of(Mono.just(1), Flux.range(0, 3).map(String::valueOf), flow);
    }

    @ParameterizedTest
    @MethodSource("publishers")
    void callReturnsAPublisherAndWarnsOnce(Object publisher) throws Exception {
        for (int i = 0; i < 2; i++) {
            Object result = lock.call(hold -> publisher);
            assertThat(result).isSameAs(publisher);
        }
        assertThat(warnings.await()).singleElement().asString().contains("without the lock", "callAsync");
    }

    @Test
    void otherResultsCauseNoWarning() throws Exception {
        for (Object result : new Object[] {null, "text", List.of(1), CompletableFuture.completedFuture(1)}) {
            lock.call(hold -> result);
        }
        Object publisher = Mono.empty();
        sema.lock(name + "/reactive").ttl(TTL).call(hold -> publisher);
        assertThat(warnings.await()).singleElement().asString().contains("/reactive");
    }
}
