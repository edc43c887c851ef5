"""A Celery application with one task, which runs an operation and writes the result to a file.

Run as a script, it sends a task for each line of its input. That keeps Celery out of the test process.
"""

import json
import os
import sys

from celery import Celery

app = Celery(broker=f"redis+socket://{os.path.abspath('redis.sock')}")

if __name__ == "__main__":
    for line in sys.stdin:
        request = json.loads(line)
        app.send_task("run", [request], queue=request["queue"])
else:
    import celery.apps.worker
    import operations

    # With a single thread, Celery's handler for SIGTERM raises SystemExit wherever the worker happens to be, which can
    # corrupt the state of Celery or gevent. With more, it sets a flag for the main loop. Only an operation that is
    # prepared for the exception gets it.
    celery.apps.worker.active_thread_count = lambda: 1 if operations.interruptible else 2

    @app.task(name="run")
    def run(request):
        operations.publish(f"{request['id']}.result", json.dumps(operations.run(request)))
