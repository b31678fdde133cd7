"""Prints the options that the kernel has for each connected TCP socket of a process, as JSON."""

import ctypes
import json
import os
import socket
import sys

PIDFD_GETFD = 438
TCP_ESTABLISHED = 1

libc = ctypes.CDLL(None, use_errno=True)
pid = int(sys.argv[1])
process = os.pidfd_open(pid)
found = []
for name in os.listdir(f"/proc/{pid}/fd"):
    try:
        if not os.readlink(f"/proc/{pid}/fd/{name}").startswith("socket:"):
            continue
    except FileNotFoundError:
        continue
    copy = libc.syscall(PIDFD_GETFD, process, int(name), 0)
    if copy < 0:
        # The process may have closed the socket meanwhile. The caller checks that none is missing.
        print(os.strerror(ctypes.get_errno()), file=sys.stderr)
        continue
    try:
        with socket.socket(fileno=copy) as each:
            if each.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 1)[0] != TCP_ESTABLISHED:
                continue
            has_probes = each.getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE) != 0
            idle = each.getsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE)
            found.append(
                {
                    "local": each.getsockname()[1],
                    "remote": each.getpeername()[1],
                    "noDelay": each.getsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY) != 0,
                    "keepAliveSeconds": idle if has_probes else 0,
                }
            )
    except OSError:
        # It is not a TCP socket, or no longer connected.
        continue
print(json.dumps(found))
