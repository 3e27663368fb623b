"""The program of `serving_process`. Its argument is the port, and `ORBIT_DATABASE_URL` names the database."""

import asyncio
import os
import signal
import sys

from orbit.server.run import OrbitServer, ServerSettings


async def main() -> None:
    """Serve until SIGTERM."""
    dsn, port = os.environ["ORBIT_DATABASE_URL"], int(sys.argv[1])
    server = OrbitServer(ServerSettings(dsn=dsn, port=port, access_log=False, recovery_delay_seconds=0))
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, server.stop)
    await server.run()


if __name__ == "__main__":
    asyncio.run(main())
