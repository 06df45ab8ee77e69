"""Each public method of a connection of Django, with the backend for SQLite and with ours."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

import pytest
from django.db import transaction
from django.db.backends.sqlite3.base import DatabaseWrapper
from test_backend import backend

# Expressions that run in turn, with the connection `db`, `x` for the rows of a statement, `within` for steps in a context
# manager, and a list `log`.
WALK = {
    "cursor chunked_cursor create_cursor make_cursor make_debug_cursor execute_wrapper queries queries_logged": """
        x("SELECT %s, '%%'", [1]) | x("SELECT %(a)s", {"a": 1}) | x("SELECT '%'") | x("SELECT %s", []) | x("SELEC")
        x("INSERT INTO p VALUES (1)") | db.cursor().execute("UPDATE p SET n = n").rowcount | x("SELECT 1; SELECT 2")
        db.cursor().execute("INSERT INTO p VALUES (7)").lastrowid
        db.cursor().executemany("INSERT INTO p VALUES (%s)", [[8], [9]]).rowcount
        list(db.chunked_cursor().execute("SELECT * FROM p")) | db.cursor().execute("SELECT n AS a FROM p").description
        db.make_cursor(db.create_cursor()).execute("SELECT n FROM p").fetchmany(2) | db.cursor().callproc("a")
        db.queries_logged | db.make_debug_cursor(db.create_cursor()).execute("SELECT %s", ["it's"]).fetchone()
        db.queries[0]["sql"]
        within(db.execute_wrapper(lambda run, sql, *rest: log.append(sql) or run(sql, *rest)), lambda: x("SELECT 2")) | log
    """,
    "commit rollback get_autocommit set_autocommit on_commit run_and_clear_commit_hooks validate_no_atomic_block": """
        db.get_autocommit() | db.set_autocommit(False) | x("INSERT INTO p VALUES (2)") | db.on_commit(list) | db.rollback()
        x("INSERT INTO p VALUES (3)") | db.commit() | db.set_autocommit(True) | x("SELECT * FROM p") | db.rollback()
        within(atomic(), db.commit) | within(atomic(), db.validate_no_atomic_block) | db.run_and_clear_commit_hooks()
        within(atomic(), lambda: [db.on_commit(lambda: log.append(1)), x("SELEC")])
        within(atomic(), lambda: db.on_commit(lambda: log.append(2))) | log
        db.set_autocommit(False) | x("INSERT INTO c VALUES (1, 5)") | db.commit() | db.connection.in_transaction
        x("INSERT INTO p VALUES (5)") | db.commit() | db.set_autocommit(True) | x("SELECT * FROM c")
        within(atomic(), lambda: x("INSERT INTO c VALUES (2, 6)")) | db.connection.in_transaction | x("SELECT * FROM c")
    """,
    """savepoint savepoint_commit savepoint_rollback clean_savepoints get_rollback set_rollback
    validate_no_broken_transaction""": """
        db.savepoint() | db.get_rollback() | log.append(atomic()) | log[0].__enter__() | log.append(db.savepoint())
        x("INSERT INTO p VALUES (2)") | db.savepoint_rollback(log[1]) | x("INSERT INTO p VALUES (3)")
        db.savepoint_commit(log[1])
        db.savepoint_commit(log[1]) | db.clean_savepoints() | x("SELECT * FROM p") | db.set_rollback(True) | db.get_rollback()
        db.validate_no_broken_transaction() | x("SELECT 1") | log[0].__exit__(None, None, None) | x("SELECT * FROM p")
    """,
    "check_constraints constraint_checks_disabled disable_constraint_checking enable_constraint_checking schema_editor": """
        x("INSERT INTO c VALUES (1, 5)") | within(atomic(), lambda: x("INSERT INTO c VALUES (1, 5)")) | db.check_constraints()
        within(db.constraint_checks_disabled(), lambda: x("INSERT INTO c VALUES (1, 5)")) | db.check_constraints(["c"])
        db.disable_constraint_checking() | x("PRAGMA foreign_keys") | db.enable_constraint_checking() | x("DELETE FROM c")
        within(atomic(), lambda: log.append(db.disable_constraint_checking())) | log
        within(db.schema_editor(), lambda: x("CREATE TABLE u (a)")) | within(atomic(), lambda: within(db.schema_editor(), list))
        db.introspection.table_names() | db.introspection.get_relations(db.cursor(), "c")
        db.introspection.get_table_description(db.cursor(), "c") | db.introspection.get_constraints(db.cursor(), "c")
    """,
    """connect close ensure_connection is_usable close_if_health_check_failed close_if_unusable_or_obsolete temporary_connection
    copy get_new_connection get_connection_params init_connection_state prepare_database check_settings is_in_memory_db""": """
        db.is_usable() | db.is_in_memory_db() | db.close_if_health_check_failed() | db.close_if_unusable_or_obsolete()
        db.connection
        db.close() | db.ensure_connection() | db.close() | db.connect() | db.init_connection_state() | db.prepare_database()
        db.check_settings() | within(atomic(), lambda: [x("DELETE FROM p"), db.close(), x("SELECT 1")]) | x("SELECT * FROM p")
        db.close() | within(db.temporary_connection(), list) | db.connection | log.append(db.copy())
        log[0].cursor().execute("SELECT * FROM p").fetchall() | log.pop().close()
        db.get_new_connection(db.get_connection_params()).close()
    """,
    """get_database_version check_database_version_supported ensure_timezone timezone timezone_name wrap_database_errors
    allow_thread_sharing inc_thread_sharing dec_thread_sharing validate_thread_sharing""": """
        db.get_database_version()[0] | db.check_database_version_supported() | db.ensure_timezone() | db.timezone
        db.timezone_name
        db.vendor | within(db.wrap_database_errors, lambda: db.connection.execute("SELEC")) | db.allow_thread_sharing
        elsewhere(db.validate_thread_sharing) | db.inc_thread_sharing() | elsewhere(lambda: x("SELECT * FROM p"))
        db.dec_thread_sharing() | db.dec_thread_sharing()
    """,
}


def within(manager, step):
    with manager:
        step()


def elsewhere(step):
    with ThreadPoolExecutor(1) as thread:
        return thread.submit(step).result()


def walk(db, steps):
    def rows(sql, parameters=None):
        with db.cursor() as cursor:
            return cursor.execute(sql, parameters).fetchall()

    rows("CREATE TABLE p (n integer PRIMARY KEY)")
    rows("CREATE TABLE c (id integer PRIMARY KEY, p integer REFERENCES p (n) DEFERRABLE INITIALLY DEFERRED)")
    rows("INSERT INTO p VALUES (1)")
    names = {"db": db, "x": rows, "within": within, "elsewhere": elsewhere, "log": []}
    names["atomic"] = lambda: transaction.atomic(db.alias)
    for step in map(str.strip, steps.strip().replace("\n", " | ").split(" | ")):
        try:
            yield step, eval(step, names)
        except Exception as error:
            yield step, type(error).__name__
    db.close()


@pytest.mark.parametrize("names", WALK, ids=lambda names: names.split()[0])
def test_the_same_calls_give_the_same_results(names, tmp_path):
    engines = ("quorate.django", "django.db.backends.sqlite3")
    found, wanted = (list(walk(backend(str(tmp_path / engine), engine), WALK[names])) for engine in engines)
    assert [pair for pair in zip(found, wanted) if pair[0] != pair[1]] == []


def test_each_method_is_walked():
    found = {name: getattr(DatabaseWrapper, name) for name in dir(DatabaseWrapper) if name[0].islower()}
    methods = {name for name, one in found.items() if hasattr(type(one), "__get__") and not isinstance(one, type)}
    assert methods - set(" ".join(WALK).split()) == set()
