package io.github.semanode;

import io.github.semanode.internal.runtime.Loop;

/** The ways in which a client's loop fails. */
enum LoopFault {
    SUBMITTED_TASK,
    EXECUTED_TASK,
    TIMER,
    THREAD_EXIT;

    /** Starts to fail the client's current session, and returns it. */
    Session inject(Sema client) {
        Session session = client.session();
        Loop loop = session.loop();
        switch (this) {
            case SUBMITTED_TASK -> loop.submit(LoopFault::exhaust);
            case EXECUTED_TASK -> loop.execute(LoopFault::exhaust);
            case TIMER -> loop.submit(() -> loop.after(0, LoopFault::exhaust));
            case THREAD_EXIT -> loop.submit(loop::exit);
        }
        return session;
    }

    /** Like {@link #inject}, and waits for the failure. */
    void injectAndAwait(Sema client) {
        Await.until("the session has failed", inject(client).watchdog()::hasFailed);
    }

    @SuppressWarnings("DoNotCallSuggester") // the error is its purpose
    static void exhaust() {
        throw new OutOfMemoryError("injected");
    }
}
