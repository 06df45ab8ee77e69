"""Schedules the faults. The seed determines every choice."""

from __future__ import annotations

import random
import time
from collections import Counter
from collections.abc import Callable
from functools import partial
from typing import NamedTuple

from members import Members
from network import Network
from servers import Dqlite, Picodata, Servers


class Fault(NamedTuple):
    name: str
    begin: Callable[[], object]
    # None if the fault is over at once.
    end: Callable[[], object] | None = None


def faults(servers: Servers, network: Network, index: int) -> list[Fault]:
    """Return the faults that a server can have."""

    def lasting(name: str, switch: Callable[[int, bool], object]) -> Fault:
        return Fault(name, partial(switch, index, True), partial(switch, index, False))

    found = [
        Fault("kill", partial(servers.kill, index), partial(servers.restart, index)),
        Fault("stop", partial(servers.freeze, index), partial(servers.thaw, index)),
        Fault("reset", partial(network.reset, index)),
        Fault("forget", partial(network.forget, index)),
        lasting("delay", network.delay),
        lasting("isolate", network.isolate),
        lasting("mute", network.mute),
        lasting("deafen", network.deafen),
    ]
    if isinstance(servers, Dqlite):
        found.append(lasting("mute to servers", network.mute_to_servers))
        found.append(lasting("full disk", servers.fill_disk))
        found.append(Fault("transfer", servers.pass_leadership_on))
    if isinstance(servers, Picodata):
        found += 3 * [Fault("switch", partial(servers.switch_master, index))]
    return found


def carry_out(servers: Servers, network: Network, seed: int, seconds: float, aim: Callable[[], object]) -> Counter[str]:
    """Cause faults for `seconds`, and count them. Most of them hit the leader. A reset may come during another fault,
    and the members of a dqlite cluster change all the time. `aim` is called right before each fault."""
    chance = random.Random(seed)
    end = time.monotonic() + seconds
    done: Counter[str] = Counter()
    members = Members(servers, seed) if isinstance(servers, Dqlite) else None
    while time.monotonic() < end:
        time.sleep(chance.uniform(0.2, 1.5))
        if members is not None:
            done += members.change()
        aimed, other = chance.random() < 0.7, chance.randrange(servers.count)
        index = servers.leader() if aimed or servers.processes[other] is None else other
        fault = chance.choice(faults(servers, network, index))
        lasts, also_reset = chance.uniform(0.1, 3.0), chance.random() < 0.3
        aim()
        fault.begin()
        done[fault.name] += 1
        if also_reset:
            time.sleep(lasts / 2)
            network.reset(index)
            done["reset"] += 1
        if fault.end is not None:
            time.sleep(lasts / 2 if also_reset else lasts)
            fault.end()
        done.update(f"ended by itself ({cause}, after {fault.name})" for cause in servers.revive())
    return done
