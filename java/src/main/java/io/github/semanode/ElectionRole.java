package io.github.semanode;

/** What an {@link Election} is used for, and the wording of its messages. */
enum ElectionRole {
    CANDIDATE(
            "election",
            "an election",
            "the leader's task has failed",
            "the term has ended",
            "the term has ended: leadership was lost"),
    /** Keeps a {@link ShardWorker} in its group. */
    MEMBER("worker", "a worker", "the membership has failed", "the membership has ended", "the membership was lost"),
    /** Runs the work of one shard. */
    SHARD("shard", "a shard's worker", "the work has failed", "the work has ended", "lock lost");

    final String subject;
    /** See {@link Hold#managedBy}. */
    final String manager;

    final String taskFailed;
    /** The task has thrown the loss of another lock. */
    final String otherLockLost;

    final String ownLockLost;

    ElectionRole(String subject, String manager, String taskFailed, String otherLockLost, String ownLockLost) {
        this.subject = subject;
        this.manager = manager;
        this.taskFailed = taskFailed;
        this.otherLockLost = otherLockLost;
        this.ownLockLost = ownLockLost;
    }
}
