"""The events on a PostgreSQL primary, `db1`, with a standby, `db2`."""

from __future__ import annotations

import shutil
import subprocess
import time
from collections.abc import Callable

from picodata_servers import PicodataServers
from processes import wait_for
from scene import Scene, accepts

PRIMARY, STANDBY = "127.0.0.2", "127.0.0.3"
USERS = ("ours", "theirs")
SLOW = "SELECT pg_sleep(6)"
READ = "SELECT * FROM item WHERE id = $1"


class Postgres(Scene):
    drivers = ("quorate-postgres", "pgx")

    def start(self) -> None:
        self.name(db1=PRIMARY, db2=STANDBY)
        shutil.chown(self.directory, "postgres")
        self.tool("initdb", "-D", PRIMARY, "--no-sync", "--locale=C", "-E", "UTF8", "-A", "trust")
        rules = ["all postgres all trust", "replication postgres all trust", "all all all md5"]
        self.write(f"{PRIMARY}/pg_hba.conf", "".join(f"host {rule}\n" for rule in rules))
        self.certify(PRIMARY)
        self.serve(PRIMARY)
        self.sql("CREATE TABLE item (id bigint PRIMARY KEY, n int)")
        self.for_users("CREATE ROLE {} LOGIN IN ROLE pg_read_all_data, pg_write_all_data")
        self.set_password("first")
        self.tool("pg_basebackup", "-D", STANDBY, "-h", PRIMARY, "-R", "-c", "fast", "--no-sync")
        self.serve(STANDBY)

    def tool(self, name: str, *arguments: str) -> str:
        program = name if name == "openssl" else str(PicodataServers.programs() / name)
        done = subprocess.run([program, *arguments], user="postgres", cwd=self.directory, capture_output=True, text=True)
        if done.returncode != 0:
            raise RuntimeError(f"{name}: {done.stderr}")
        return done.stdout.strip()

    def serve(self, host: str) -> None:
        options = f"-F -l -h {host} -k '' -N {100 + 20 * self.processes}"
        self.tool("pg_ctl", "-D", host, "-o", options, "-l", f"{host}.log", "start")
        self.callback(self.tool, "pg_ctl", "-D", host, "-m", "immediate", "stop")

    def sql(self, *statements: str, host: str = PRIMARY) -> str:
        return self.tool("psql", "-XAt", "-h", host, "-v", "ON_ERROR_STOP=1", *(f"--command={one}" for one in statements))

    def for_users(self, statement: str) -> None:
        self.sql(*map(statement.format, USERS))

    def set_password(self, password: str) -> None:
        self.for_users(f"ALTER ROLE {{}} PASSWORD '{password}'")
        self.write("passwords", f"*:*:*:*:{password}\n").chmod(0o600)

    def configure(self, host: str, setting: str) -> None:
        self.sql(f"ALTER SYSTEM SET {setting}", "SELECT pg_reload_conf()", host=host)

    def certify(self, host: str, days: int = 2) -> None:
        key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
        commands = [
            f"req {key} -keyout {host}/server.key -out request -subj /CN=db -addext subjectAltName=DNS:db1,DNS:db2",
            f"x509 -req -in request -CA ca.crt -CAkey ca.key -copy_extensions copy -days {days} -out {host}/server.crt",
        ]
        if not (self.directory / "ca.crt").exists():
            commands.insert(0, f"req -x509 {key} -keyout ca.key -out ca.crt -subj /CN=ca -days 2")
        for command in commands:
            self.tool("openssl", *command.split())

    def open(self, role: str, lifetime: str = "1h", hosts: str = "db1,db2", own: tuple[str, str] = ("", "")) -> None:
        self.work = [READ, f"SELECT 1\t{READ}"] + ["INSERT INTO item (id) VALUES ($1)"] * (role == "primary")
        tls = f"verify-full&sslrootcert={self.directory}/ca.crt" if hosts.startswith("db") else "disable"
        rest = f"{hosts}/postgres?passfile={self.directory}/passwords&target_session_attrs={role}&sslmode={tls}"
        ours, theirs = (f"postgres://{user}@{rest}{more}" for user, more in zip(USERS, own))
        self.connect((ours, theirs), lifetime)

    def begin_slow(self, host: str) -> None:
        """Begin a slow statement, and return once both clients run it."""
        self.call(SLOW)
        count = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
        wait_for("the slow statements", lambda: self.sql(count, host=host) == str(2 * self.processes) or None)


def slow_statement(scene: Postgres) -> None:
    scene.open("prefer-standby")
    scene.call(SLOW)


def logins_become_slow(scene: Postgres) -> None:
    scene.open("prefer-standby")
    scene.configure(STANDBY, "post_auth_delay = 3")
    scene.call(SLOW)


def greetings_are_slow(scene: Postgres) -> None:
    scene.configure(STANDBY, "pre_auth_delay = 3")
    scene.open("prefer-standby")
    scene.call(SLOW)


def greetings_become_slow(scene: Postgres) -> None:
    scene.open("prefer-standby")
    scene.configure(STANDBY, "pre_auth_delay = 3")
    scene.call(SLOW)


def name_fails(scene: Postgres) -> None:
    scene.open("prefer-standby")
    scene.name(db1=PRIMARY)
    scene.call(SLOW)


def name_moves(scene: Postgres) -> None:
    scene.open("any", hosts="db2")
    scene.name(db2=PRIMARY)
    scene.call(SLOW)


def name_follows_failover(scene: Postgres) -> None:
    """The packets for the primary are dropped. The first call after that has to fail, but long before its deadline."""
    scene.open("primary", hosts="db1")
    scene.begin_slow(PRIMARY)
    for rule in (
        "add pref 20 lookup local",
        f"add pref 10 to {PRIMARY} blackhole",
        f"add pref 11 from {PRIMARY} blackhole",
        "del pref 0",
    ):
        subprocess.run(["ip", "rule", *rule.split()], check=True)
    scene.tool("pg_ctl", "-D", STANDBY, "promote")
    scene.name(db1=STANDBY)
    scene.finish()
    if "can take its place" not in (answer := scene.answers()[0][-1]):
        raise RuntimeError(f"the lost primary was awaited: {answer}")


def connection_limit(scene: Postgres) -> None:
    scene.for_users(f"ALTER ROLE {{}} CONNECTION LIMIT {4 * scene.processes}")
    scene.open("primary")
    for _ in range(4):
        scene.call(SLOW)
        time.sleep(1.5)
    if 'too many connections for role "ours"' in (scene.directory / f"{PRIMARY}.log").read_text():
        raise RuntimeError("the pool has tried to open more connections than its program")


def haproxy_reloads(scene: Postgres) -> None:
    hosts, targets = ["127.0.0.4:5432", "127.0.0.5:5432"], [f"{PRIMARY}:5432"]
    first, _ = (scene.haproxy(host, targets) for host in hosts)
    scene.open("primary", "1s", ",".join(hosts))
    scene.begin_slow(PRIMARY)
    scene.haproxy(hosts[0], targets, "-sf", first.pid)


def pgbouncer_is_full(scene: Postgres) -> None:
    users = scene.write("users", "".join(f'"{user}" "first"\n' for user in USERS))
    settings = f"listen_addr=127.0.0.4,127.0.0.5 unix_socket_dir= auth_file={users} pool_mode=transaction"
    settings += f" default_pool_size={scene.processes} max_client_conn={100 * scene.processes}"
    file = scene.write(
        "pgbouncer.ini", "\n".join(["[databases]", f"postgres = host={PRIMARY}", "[pgbouncer]", *settings.split(), ""])
    )
    scene.launch("--reuid=postgres", "pgbouncer", file)
    wait_for("PgBouncer", lambda: accepts("127.0.0.5:6432"))
    scene.open("primary", "1s", "127.0.0.4:6432,127.0.0.5:6432", ("&statement_cache=0", "&default_query_exec_mode=exec"))
    scene.call(SLOW)
    scene.run(1)


def password_rotates(scene: Postgres) -> None:
    scene.open("primary", "500ms")
    scene.set_password("second")


def certificate_rotates(scene: Postgres) -> None:
    scene.open("primary", "500ms")
    scene.certify(PRIMARY)
    scene.tool("pg_ctl", "-D", PRIMARY, "reload")


def one_certificate_expires(scene: Postgres) -> None:
    scene.open("any", "500ms")
    scene.certify(PRIMARY, days=-1)
    scene.tool("pg_ctl", "-D", PRIMARY, "reload")


def migrations(scene: Postgres) -> None:
    scene.open("primary")
    for change in ("CREATE INDEX ON item (n)", "ALTER TABLE item ADD m int", "ALTER TABLE item ALTER n TYPE text"):
        scene.sql(change)
        scene.run(1)


def tenants(scene: Postgres) -> None:
    for tenant in "ab":
        scene.sql(
            f"CREATE SCHEMA {tenant}; SET SCHEMA '{tenant}'; CREATE TYPE e AS ENUM (); CREATE TABLE item (id bigint, n e)"
        )
    scene.open("primary")
    scene.work = [f"SET LOCAL search_path = {tenant}\t{READ}" for tenant in "ab"]


def restore(scene: Postgres) -> None:
    scene.tool("pg_dump", "-h", PRIMARY, "-Fc", "-f", "dump")
    scene.open("primary")
    scene.tool("pg_restore", "-h", PRIMARY, "-d", "postgres", "--clean", "--single-transaction", "dump")


EVENTS: list[Callable[[Postgres], None]] = [
    slow_statement,
    logins_become_slow,
    greetings_are_slow,
    greetings_become_slow,
    name_fails,
    name_moves,
    name_follows_failover,
    connection_limit,
    haproxy_reloads,
    pgbouncer_is_full,
    password_rotates,
    certificate_rotates,
    one_certificate_expires,
    migrations,
    tenants,
    restore,
]
