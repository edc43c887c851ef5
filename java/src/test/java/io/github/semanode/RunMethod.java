package io.github.semanode;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.platform.engine.discovery.DiscoverySelectors.selectClass;
import static org.junit.platform.launcher.MethodFilter.includeMethodNamePatterns;

import java.io.PrintWriter;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;
import org.junit.platform.launcher.listeners.SummaryGeneratingListener;
import org.junit.platform.launcher.listeners.TestExecutionSummary;

/** Runs one test method for tests/mutation. The argument is CLASS#METHOD, and the last line is the result. */
final class RunMethod {
    private RunMethod() {}

    public static void main(String[] arguments) {
        String method = "io.github.semanode." + arguments[0];
        SummaryGeneratingListener listener = new SummaryGeneratingListener();
        LauncherDiscoveryRequestBuilder request = LauncherDiscoveryRequestBuilder.request()
                .selectors(selectClass(method.substring(0, method.indexOf('#'))))
                .filters(includeMethodNamePatterns(method));
        LauncherFactory.create().execute(request.build(), listener);

        TestExecutionSummary summary = listener.getSummary();
        summary.printFailuresTo(new PrintWriter(System.out, true, UTF_8), 4);
        if (summary.getTestsFailedCount() > 0) {
            System.out.println("FAILED " + arguments[0]);
            System.exit(1);
        }
        System.out.println((summary.getTestsSucceededCount() > 0 ? "PASSED " : "SKIPPED ") + arguments[0]);
        System.exit(0);
    }
}
