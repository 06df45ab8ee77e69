"""A network for the campaign alone: each server has a namespace and an address, and one bridge connects them all.

Nothing outside is touched: the network and the mounts belong to this process and its children, and end with them.
"""

from __future__ import annotations

import ctypes
import os
import subprocess
import time

# <linux/sched.h>
CLONE_NEWNS, CLONE_NEWNET = 0x20000, 0x40000000
NET = "10.79.0"


def run(*command: object) -> None:
    subprocess.run([str(word) for word in command], check=True, capture_output=True)


class Network:
    """The clients run in this process's namespace, at `.254`; server `index` is at `.index+1`."""

    def __init__(self, count: int) -> None:
        libc = ctypes.CDLL(None, use_errno=True)
        if libc.unshare(CLONE_NEWNET | CLONE_NEWNS) != 0:
            error = ctypes.get_errno()
            raise OSError(error, f"a network of its own needs root: {os.strerror(error)}")
        run("mount", "--make-rprivate", "/")
        run("ip", "link", "set", "lo", "up")
        run("ip", "link", "add", "hub", "type", "bridge")
        run("ip", "link", "set", "hub", "up")
        run("ip", "address", "add", f"{NET}.254/24", "dev", "hub")
        self.holders = [self.connect(index) for index in range(count)]

    def connect(self, index: int) -> subprocess.Popen[bytes]:
        """Create a server's namespace, which lives as long as a process in it, and return that process."""
        holder = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", "--", "unshare", "--net", "sleep", "infinity"])
        ours = os.readlink("/proc/self/ns/net")
        while os.readlink(f"/proc/{holder.pid}/ns/net") == ours:
            time.sleep(0.005)
        run("ip", "link", "add", f"server{index}", "type", "veth", "peer", "name", "eth0", "netns", holder.pid)
        run("ip", "link", "set", f"server{index}", "master", "hub", "up")
        inside = self.inside_of(holder)
        run(*inside, "ip", "link", "set", "lo", "up")
        run(*inside, "ip", "address", "add", f"{self.host(index)}/24", "dev", "eth0")
        run(*inside, "ip", "link", "set", "eth0", "up")
        return holder

    @staticmethod
    def host(index: int) -> str:
        return f"{NET}.{index + 1}"

    @staticmethod
    def inside_of(holder: subprocess.Popen[bytes]) -> list[str]:
        return ["nsenter", f"--net=/proc/{holder.pid}/ns/net", "--"]

    def prefix(self, index: int) -> list[str]:
        """Return the beginning of a command that runs on a server's machine."""
        return self.inside_of(self.holders[index])

    def isolate(self, index: int, apart: bool) -> None:
        """Cut a server off from servers and clients. Connections stay open, and nothing passes."""
        run("ip", "link", "set", f"server{index}", "down" if apart else "up")

    def mute(self, index: int, mute: bool) -> None:
        """Drop everything that a server sends to the clients. It still gets their
        data, and the other servers receive it."""
        self.lose(self.prefix(index), f"{NET}.254", mute)

    def mute_to_servers(self, index: int, mute: bool) -> None:
        """Drop everything that a server sends to the other servers. It still gets
        their data, and the clients reach it."""
        self.lose(self.prefix(index), f"{NET}.0/25", mute)

    def deafen(self, index: int, deaf: bool) -> None:
        """Drop everything that the clients send to a server."""
        self.lose([], self.host(index), deaf)

    @staticmethod
    def lose(prefix: list[str], target: str, lost: bool) -> None:
        run(*prefix, "ip", "route", "add" if lost else "del", "blackhole", target)

    def firewall(self, index: int, others: list[int], rejects: bool) -> None:
        """Put a firewall between a server and some others, which drops their packets or answers them with a reset."""
        hosts = ", ".join(map(self.host, others))
        verdict = "meta l4proto tcp reject with tcp reset" if rejects else "drop"
        # The firewall's own resets pass through it too.
        resets = "tcp flags rst accept;" if rejects else ""
        chains = [
            f"chain {hook}s {{ type filter hook {hook} priority 0; {resets} ip {field} {{ {hosts} }} {verdict}; }};"
            for hook, field in [("input", "saddr"), ("output", "daddr")]
        ]
        run(*self.prefix(index), "nft", f"table ip firewall {{ {' '.join(chains)} }}")

    def remove_firewall(self, index: int) -> None:
        run(*self.prefix(index), "nft", "delete table ip firewall")

    def reset(self, index: int) -> None:
        """Reset all connections of the clients to a server at once, whatever they carry."""
        subprocess.run(["ss", "--kill", "dst", self.host(index)], capture_output=True)

    def forget(self, index: int) -> None:
        """End the connections of the clients at the server alone. A client finds out only when it sends something."""
        self.mute(index, True)
        subprocess.run([*self.prefix(index), "ss", "--kill", "dst", f"{NET}.254"], capture_output=True)
        self.mute(index, False)

    def delay(self, index: int, slow: bool) -> None:
        """Let 8 kB a second through to a server. Packets queue up for as long as a second, and further ones are lost."""
        limit = ["tbf", "rate", "64kbit", "burst", "1600", "latency", "1s"]
        run("tc", "qdisc", "add" if slow else "del", "dev", f"server{index}", "root", *limit)
