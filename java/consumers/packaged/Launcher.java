import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Path;

/** Starts a program as Spring Boot does: the jars in the arguments are invisible to the system class loader. */
public class Launcher {
    public static void main(String[] jars) throws Exception {
        URL[] urls = new URL[jars.length];
        for (int i = 0; i < jars.length; i++) {
            urls[i] = Path.of(jars[i]).toUri().toURL();
        }
        ClassLoader loader = new URLClassLoader(urls);
        Thread.currentThread().setContextClassLoader(loader);
        loader.loadClass("FindService").getMethod("run").invoke(null);
    }
}
