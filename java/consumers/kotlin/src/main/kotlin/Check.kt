// Checks the functions report and withLock, which come from the manual. A leaked lock makes the program hang.
import io.github.semanode.NamedLock
import io.github.semanode.SemaTestNode
import java.io.IOException
import kotlinx.coroutines.CompletableDeferred
import kotlinx.coroutines.NonCancellable
import kotlinx.coroutines.awaitCancellation
import kotlinx.coroutines.cancelAndJoin
import kotlinx.coroutines.coroutineScope
import kotlinx.coroutines.delay
import kotlinx.coroutines.launch
import kotlinx.coroutines.runBlocking
import kotlinx.coroutines.withContext
import kotlinx.coroutines.withTimeoutOrNull

fun main(): Unit = runBlocking {
    SemaTestNode.start().use { node ->
        val sema = node.client()
        report(sema)
        resultsAndExceptionsReachTheCaller(sema.lock("results"))
        canceledBlockKeepsItsLockUntilItEnds(sema.lock("canceled"))
        timeoutsLeaveNothingLocked(sema.lock("timeouts"))
    }
}

suspend fun resultsAndExceptionsReachTheCaller(lock: NamedLock) {
    val failed = runCatching { lock.withLock { throw IOException("the disk is full") } }
    check(failed.exceptionOrNull() is IOException) { "got $failed" }
    check(lock.withLock { lock.tryAcquire().isEmpty }) { "the block ran without its lock" }
    check(lock.withLock<String?> { null } == null)
}

suspend fun canceledBlockKeepsItsLockUntilItEnds(lock: NamedLock): Unit = coroutineScope {
    val started = CompletableDeferred<Unit>()
    var heldDuringCleanup = false
    val holder = launch {
        lock.withLock {
            try {
                started.complete(Unit)
                awaitCancellation()
            } finally {
                withContext(NonCancellable) {
                    heldDuringCleanup = withTimeoutOrNull(200) { lock.withLock {} } == null
                }
            }
        }
    }
    started.await()
    holder.cancelAndJoin()
    check(heldDuringCleanup) { "the lock was released before its block had ended" }
    lock.withLock { it.check() }
}

suspend fun timeoutsLeaveNothingLocked(lock: NamedLock) {
    repeat(200) { round ->
        withTimeoutOrNull(1L + round % 10) { lock.withLock { delay(2) } }
    }
    lock.withLock { it.check() }
}
