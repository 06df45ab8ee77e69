"""Why a test that passes on the peer does not pass here. A pattern is searched in `VERDICT FILE.CLASS::TEST`."""

CAUSES = {
    "postgresql+quorate": {
        "it uses an option, an attribute or the log of psycopg": (
            r"Psycopg3Test|test_(psycopg_\w+|client_encoding|initial_transaction_state_psycopg|notice_logging)$"
            r"|HStoreRoundTripTest::\w+_python$"
        ),
        "every cursor streams, so there are no named ones": r"ServerSideCursorsTest",
        "plain SQL returns a range as a string": r"test_textual_round_trip_w_dialect_type",
        "it parses the text of an array of enums, and the driver returns a list": r"_ArrayOfEnum",
        "`json_deserializer` gets a str, as from psycopg2, and not bytes": r"test_round_trip_custom_json$",
        "rows are streamed, so a SELECT has no rowcount": r"test_select_rowcount$",
        "it expects an error for a text that is declared Numeric": r"test_numeric_raise$",
    },
    "sqlite+quorate": {},
    "quorate+dqlite": {
        "ATTACH of another database": r"AttachedDBTest",
        "a wrong statement is a ProgrammingError": r"test_on_conflict_do_update_exotic_targets_five$",
        "`native_datetime` has no effect": r"test_native_datetime$",
        "plain SQL returns a DATETIME column as a datetime": r"test_custom_datetime$",
    },
}
