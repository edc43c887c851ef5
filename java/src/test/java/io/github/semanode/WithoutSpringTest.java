package io.github.semanode;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.File;
import java.net.MalformedURLException;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import org.junit.jupiter.api.Test;

/** Runs the client in a class loader that has no Spring. */
final class WithoutSpringTest {
    public static final class Program {
        private Program() {}

        public static void run(String endpoint, String name) throws InterruptedException {
            Sema.Builder builder = Sema.builder().endpoints(endpoint);
            builder.given().environment = variable -> null;
            try (Sema sema = builder.build()) {
                NamedLock lock = sema.lock(name).ttl(Duration.ofMinutes(30));
                lock.run(Hold::tokenChecked);
                lock.acquire().close();
                lock.ignoreTransaction().run(Hold::check);
                SemaLock view = lock.asLock();
                view.lock();
                try {
                    view.hold().check();
                } finally {
                    view.unlock();
                }
            }
        }
    }

    private static final class RecordingLoader extends URLClassLoader {
        final Queue<String> requested = new ConcurrentLinkedQueue<>();

        RecordingLoader(List<URL> classPath) {
            super(classPath.toArray(URL[]::new), ClassLoader.getPlatformClassLoader());
        }

        @Override
        protected Class<?> findClass(String name) throws ClassNotFoundException {
            requested.add(name);
            return super.findClass(name);
        }
    }

    @Test
    void clientLooksForSpringOnceAndKeepsNothing() throws Exception {
        LocalCluster cluster = LocalCluster.shared();
        String name = LocalCluster.uniqueName();
        try (RecordingLoader loader = new RecordingLoader(classPathWithoutSpring())) {
            loader.loadClass(Program.class.getName())
                    .getMethod("run", String.class, String.class)
                    .invoke(null, cluster.endpoints().getFirst(), name);

            assertThat(loader.requested)
                    .filteredOn(type -> type.startsWith("org.springframework."))
                    .hasSize(1);
            assertThat(loader.requested)
                    .contains(Hold.class.getName())
                    .doesNotContain(SpringTransaction.class.getName(), KeptLock.class.getName());
        }
        cluster.awaitFree(name);
    }

    private static List<URL> classPathWithoutSpring() throws MalformedURLException {
        List<URL> urls = new ArrayList<>();
        for (String entry : System.getProperty("java.class.path").split(File.pathSeparator, -1)) {
            if (!entry.contains("springframework")) {
                urls.add(Path.of(entry).toUri().toURL());
            }
        }
        return urls;
    }
}
