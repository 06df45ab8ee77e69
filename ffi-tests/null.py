"""Makes the calls of the NULL test from the headers: every function, with each pointer parameter NULL in turn.

    null.py SYMBOLS HEADER...

Writes C to standard output: a function `null_calls` that makes the calls, and the number of functions that it covers.
Fails if that is not the number of exported symbols.
"""

import re
import sys
from pathlib import Path

symbols = Path(sys.argv[1]).read_text().split()
header = "".join(Path(name).read_text() for name in sys.argv[2:])

# The types of handles. `struct valid` in null.c has a member for each.
HANDLES = {
    "quorate_pool", "quorate_connection", "quorate_rows", "quorate_batch", "quorate_results", "quorate_cancel",
    "quorate_config", "quorate_statement", "quorate_transaction", "quorate_params", "quorate_nodes",
    "quorate_store", "quorate_cluster", "quorate_buffer", "quorate_error", "quorate_dump",
    "quorate_node_config", "quorate_node", "quorate_app_config", "quorate_app", "quorate_sharding_key",
    "quorate_endpoints", "quorate_notification", "quorate_pending", "quorate_cursor", "quorate_watch",
}
# Valid arguments that do not follow from the type alone.
VALUES = {
    "timeout_ms": "1000", "buffer_len": "256", "columns_len": "1", "params_len": "1", "types_len": "1", "max_rows": "1",
    "batch_rows": "1", "id": "77", "mode": "0", "role": "0", "stat": "0", "weight": "1", "value": "0",
    "days": "0", "index": "0", "column": "0", "parameter": "0", "status": "0",
}
# Other tests pass NULL to these, since a valid call would end an object that later calls need, change the cluster, or make
# what only Python can free.
DESTRUCTIVE = re.compile(
    r"_(free|close|discard|stop|commit|rollback|reset|fire|revoke|export_arrow|stream_new)$|^quorate_cluster_|^quorate_(node|app)_"
)

comments = {}
for match in re.finditer(r"/\*\*((?:(?!\*/).)*)\*/\s*([^;{}]*?)\b(quorate_\w+)\(([^;]*)\);", header, re.S):
    comment, result, name, args = match.groups()
    if "typedef" in result or "static" in result:
        continue
    comments[name] = (re.sub(r"\s*\*\s+", " ", comment), result.strip(), " ".join(args.split()))

missing = set(symbols) ^ set(comments)
if missing:
    sys.exit(f"the header and the list of symbols differ: {sorted(missing)}")

print("/* Made by null.py. */")
print("static void null_calls(struct valid *valid)\n{")
calls = checks = 0
for name in symbols:
    comment, result, args = comments[name]
    params = [] if args == "void" else [part.strip() for part in args.split(",")]
    parsed = []
    for part in params:
        array = re.match(r"(.*)\(\*(\w+)\)\[(\d+)\]", part)
        function = re.match(r"(quorate_\w+_fn|quorate_sqlite_function) (\w+)", part)
        if array:
            parsed.append(("array", array.group(1).strip(), array.group(2)))
        elif function:
            parsed.append(("function", function.group(1), function.group(2)))
        elif "*" in part:
            type_name, _, own = part.rpartition("*")
            parsed.append(("pointer", type_name.strip(), own.strip()))
        else:
            type_name, own = part.rsplit(" ", 1)
            parsed.append(("value", type_name, own))

    def valid(kind, type_name, own, name=name):
        bare = type_name.replace("const", "").replace("struct", "").replace("*", "").strip()
        if name == "quorate_watch_wait" and own == "timeout_ms":
            return "0"
        if kind == "value":
            if own.endswith("_len"):
                return VALUES.get(own, "1")
            if type_name == "struct quorate_timestamp":
                return "valid->timestamp"
            return VALUES.get(own, "0")
        if type_name == "quorate_sqlite_function":
            return "abort"
        if kind == "function":
            return f"valid_{own}"
        if kind == "array":
            return "&valid->uuid"
        if own == "out_error":
            return "&error"
        if own in ("user_data",):
            return "valid->place"
        if own.startswith("out_"):
            made = type_name.replace("struct", "").replace("*", "").strip()
            return f"&made_{made}" if type_name.count("*") and made in HANDLES else "(void *)valid->place"
        if name == "quorate_cancel_wait":
            # It returns when the handle is fired, and the other calls need one that is not.
            return "valid->fired"
        if bare in HANDLES and type_name.count("*") == 0:
            return f"valid->{bare[len('quorate_'):]}"
        if own == "tables":
            return '(const char *[]){"1"}'
        if bare == "char":
            # A directory is not a store, so no store is made.
            return '"."' if own == "path" else '"1"'
        if bare in ("quorate_value", "quorate_column", "quorate_value_buffer", "quorate_pickled_query"):
            return f"valid->{bare[len('quorate_'):]}"
        return "(void *)valid->place"

    pointers = [index for index, part in enumerate(parsed) if part[0] != "value"]
    for hole in [*pointers, None]:
        if hole is None and len(pointers) < 2 and pointers:
            continue
        # With None, all pointers are NULL at once.
        words = []
        for index, part in enumerate(parsed):
            if index == hole or (hole is None and part[0] != "value"):
                words.append("NULL")
            else:
                words.append(valid(*part))
        call = f"{name}({', '.join(words)})"
        own = parsed[hole][2] if hole is not None else None
        optional = own == "out_error" or own in ("user_data", "destroy") or (
            own is not None and re.search(rf"`{own}`[^.]*may be NULL|NULL is allowed", comment) is not None
        )
        if own in ("params", "tables"):
            optional = False
        # With all its functions, it would call them.
        if hole is not None and optional and (name == "quorate_vfs_register" or DESTRUCTIVE.search(name)):
            continue
        handles = list(dict.fromkeys(v.removeprefix("&made_") for v in words if v.startswith("&made_")))
        for handle in handles:
            print(f"    {{\n    {handle} *made_{handle} = NULL;")
        status = result.split()[-1] == "quorate_status" and name != "quorate_error_status"
        if not status:
            print(f"    (void){call};" if result != "void" else f"    {call};")
        elif hole is None or not optional:
            print(f'    null_status("{name}", "{own or "all"}", {call}, {int(own != "out_error" and hole is not None)});')
            checks += 1
        else:
            print(f"    (void){call};")
            print("    quorate_error_free(error), error = NULL;")
        for handle in reversed(handles):
            print(f"    {handle}_free(made_{handle});\n    }}")
        calls += 1
print("}")
print(f"enum {{ NULL_FUNCTIONS = {len(symbols)}, NULL_CALLS = {calls}, NULL_CHECKS = {checks} }};")
