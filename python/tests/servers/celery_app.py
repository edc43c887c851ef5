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
    import operations

    @app.task(name="run")
    def run(request):
        operations.publish(f"{request['id']}.result", json.dumps(operations.run(request)))
