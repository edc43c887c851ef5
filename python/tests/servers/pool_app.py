"""Usage: pool_app.py LIBRARY START_METHOD NAME WORKERS ROUNDS

Passes a client that has already been used to the workers of a process pool, and writes the results to the file "report".
"""

import contextlib
import json
import multiprocessing
import os
import sys
import time
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

import operations

import semanode


@contextlib.contextmanager
def open_pool(library, method, workers):
    """Yield a function that works like `itertools.starmap` and returns a list."""
    if library == "multiprocessing":
        with multiprocessing.get_context(method).Pool(workers) as pool:
            yield lambda function, calls: pool.starmap(function, calls, chunksize=1)
            pool.close()
            pool.join()
    elif library == "futures":
        with ProcessPoolExecutor(workers, multiprocessing.get_context(method)) as executor:
            yield lambda function, calls: [f.result() for f in [executor.submit(function, *call) for call in calls]]
    else:
        import joblib

        with joblib.Parallel(workers, backend=method, batch_size=1) as parallel:
            yield lambda function, calls: parallel(joblib.delayed(function)(*call) for call in calls)


def contend_together(client, name, workers, rounds):
    """Wait until every worker has a task, so that all of them contend."""
    Path(f"{os.getpid()}.ready").touch()
    while len(list(Path().glob("*.ready"))) < workers:
        time.sleep(0.01)
    Path("go").touch()
    return operations.contend(client, name, rounds)


def main(library, method, name, workers, rounds):
    client, report = semanode.Client(), {}
    with contextlib.ExitStack() as stack:
        with client.lock(name) as lock:  # Forked workers inherit a copy of this block's state.
            starmap = stack.enter_context(open_pool(library, method, workers))
            report["token"] = lock.token
            try:
                starmap(operations.acquire, [(client, name, 0)])
            except semanode.LockHeld as held:
                report["held"] = {"name": held.name, "token": held.holder.token}
            lock.check()
        report["pids"] = starmap(contend_together, [(client, name, workers, rounds)] * workers)
    operations.publish("report", json.dumps(report))


if __name__ == "__main__":
    main(*sys.argv[1:4], *map(int, sys.argv[4:]))
