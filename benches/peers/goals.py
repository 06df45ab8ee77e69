"""The goals: the maximum of this driver's figure divided by the peer's."""


def goal(language, database, work, peer):
    """Return the goals for the wall time and the CPU time, with None where there is no goal."""
    if peer.startswith("raw") or peer.endswith("(file)"):
        # Lower bounds, not drivers: a socket loop that knows its one statement, and a file without a network.
        return {"wall": None, "cpu": None}
    if work.startswith(("first row", "new connection", "COPY")):
        return {"wall": 1.0, "cpu": None}
    if language == "go":
        return {"wall": 0.8, "cpu": 0.8} if database == "dqlite" else {"wall": 0.95, "cpu": 0.9}
    if language == "python":
        bulk = any(word in work for word in ("executemany", "fetch", "bulk", "scan"))
        return {"wall": 0.7, "cpu": 0.7} if bulk else {"wall": 1.0, "cpu": 1.0}
    return {"wall": 1.0, "cpu": 1.0}
