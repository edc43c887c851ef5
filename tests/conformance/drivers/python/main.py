"""The conformance drivers for the Python client. Usage: main.py threads|asyncio

Only the commands and blocks that test later additions use more than the API of the first released package, so that the
suite can run against every release.
"""

import os
import sys

import clock


def main() -> None:
    clock.install()  # before semanode is imported, because it binds the clock functions

    from asyncio_driver import AsyncioDriver
    from threads_driver import ThreadsDriver

    drivers = {"threads": ThreadsDriver, "asyncio": AsyncioDriver}
    drivers[sys.argv[1]]().serve()
    os._exit(0)  # do not wait for running blocks


if __name__ == "__main__":
    main()
