//! Our extensions of the protocol. The engine's `extensions.h` defines and describes them, for C and for Rust.

const HEADER: &[u8] = include_bytes!("../../../engine/src/extensions.h");

macro_rules! from_header {
    ($($name:ident: $type:ty,)*) => {
        $(pub(crate) const $name: $type = {
            let digits = rest_of_line(concat!("\n#define ", stringify!($name), " ").as_bytes());
            let (digits, radix) = match digits {
                [b'0', b'x', digits @ ..] => (digits, 16),
                _ => (digits, 10),
            };
            let Ok(digits) = str::from_utf8(digits) else {
                panic!("a value in extensions.h is not text")
            };
            match <$type>::from_str_radix(digits, radix) {
                Ok(value) => value,
                Err(_) => panic!("a value in extensions.h is not a literal of its type"),
            }
        };)*
    };
}

#[cfg(feature = "sqlite-store")]
from_header! {
    COPY_LOAD: u64,
    COPY_STAGE: u64,
    THE_STAGED: u64,
}

#[cfg(with_node)]
from_header! {
    COPY_VIEW: u64,
    VIEW_SLOTS: u64,
    VIEW_WANTS_PAGES: u64,
    VIEW_HAS_REPLICA: u64,
    ALL_PAGES: u64,
    COPY_END_VIEW: u64,
    COPY_VIEW_PAGES: u64,
    MOST_VIEW_PAGES: u32,
    COPY_VIEW_WORD: u64,
    COPY_OUTCOME: u64,
    OUTCOME_ABSENT: u64,
    OUTCOME_FORGOTTEN: u64,
    OUTCOME_PENDING: u64,
    OPENS_PAGES: u64,
    HAS_PAGES: u16,
    BASE_IS_AHEAD: u64,
}

from_header! {
    ENDS_STATEMENTS: u64,
    WANTS_PROOF: u64,
    WANTS_STATE: u64,
    WANTS_FLOOR: u64,
    HAS_STATE: u16,
    STATE_IS_PLAIN: u64,
    BEGINS_TURN: u16,
    CONTINUES_TURN: u16,
    HAS_TURNS: u16,
    TURN_OVERRUN: i32,
    NO_ROW_ID: i64,
    COPY_COUNTERS: u64,
    REQUEST_COPY: u8,
    COPY_STATE: u64,
    COPY_PIN: u64,
    COPY_PAGES: u64,
    COPY_DIGESTS: u64,
    WITHOUT_NAMES: u64,
    OTHER_HISTORY: u64,
    COPY_SESSIONS: u64,
    COPY_END_SESSION: u64,
    COPY_STOP_SESSION: u64,
    COPY_LOG: u64,
    COPY_LOG_AND_PIN: u64,
    COPY_FIRST_PIN: u64,
    COPY_UNPIN: u64,
    COPY_LIMITS: u64,
    DATA_LIMIT_MASK: u64,
    HAS_QUOTA: u64,
    TAKES_ALL_ROOM: u64,
    COPY_FACTS: u64,
    COPY_CHANGES: u64,
    COPY_AWAIT_CHANGES: u64,
    ANY_TREE: u64,
    MOST_ASKED_TREES: usize,
    LARGEST_HASH: u64,
    NOT_PINNED: u64,
    MOST_TRAILING: u64,
    DIGEST_WRITTEN: u64,
    SESSION_IDLE: u64,
    SESSION_IN_TRANSACTION: u64,
    SESSION_ACTIVE: u64,
    SESSION_WAITING: u64,
    SESSION_SENDING: u64,
    SESSION_COMMITTING: u64,
    SESSION_ENDING: u64,
    SESSION_HAS_NONE: u64,
    SESSION_TEXT: usize,
    OPENS_NATIVE: u16,
    ANSWERS_EARLY: u64,
    HAS_SESSION_ID: u16,
    IS_NATIVE: u16,
    IN_TRANSACTION: u16,
    HAS_KEPT_CHANGES: u16,
    HAS_ROW_ID: u16,
    NEEDS_TRANSACTION: u16,
    TRANSACTION_ENDED: u64,
    BEGINS_WHOLE: u16,
    LIMITS_WAIT: u16,
    WAIT_IS_COARSE: u16,
    WAIT_NEEDS_TRANSACTION: u16,
    WAIT_MASK: u16,
    COARSE_WAIT: u64,
    KNOWS_BATCHES: u16,
    KNOWS_CHANGES: u16,
    SKIPS_AFTER_FAILURES: u16,
    FOLLOWS: u16,
    FOLLOWER_WAIT_IS_COARSE: u16,
    FOLLOWER_WAIT_MASK: u16,
    FOLLOWER_COARSE_WAIT: u64,
    COMMITS_BATCH: u16,
    BUSY_AMID_TEXT: u64,
    HAS_SHARED_COMMIT: u16,
    STATEMENT_STOPPED: u64,
    REQUEST_PARK: u8,
    REQUEST_RESUME: u8,
    REQUEST_DROP_ROWS: u8,
    THE_COUNTERS: u64,
    IS_PARKED: u16,
    HAS_SNAPSHOT: u16,
    TYPE_SIZED_TEXT: u8,
    HAS_DECLARED_TYPES: u64,
    REPEATS_SIZE: usize,
    REPEATS_ANSWER_SIZE: usize,
    REPEAT_NONE: u32,
    REPEAT_EXPECTED: u32,
    REPEAT_POSTED: u32,
    REPEAT_AWAITED: u32,
    POLLING_TIME: u64,
    NO_ENTRY: u64,
    HAS_NO_LOG: u64,
    NAMES_PEER: u64,
    WITH_CERTIFICATES: u64,
    INTRODUCES: u64,
    NO_ROLE: u64,
    ROLE_READ: u64,
    ROLE_WRITE: u64,
    ROLE_BACKUP: u64,
    RESERVED_DESCRIPTORS: u64,
    RESERVED_FRACTION: u64,
    AUTOMATIC_QUOTA: u64,
}

/// Returns what follows `start` in the header, up to the end of the line.
const fn rest_of_line(start: &[u8]) -> &'static [u8] {
    let mut from = HEADER;
    while let [_, later @ ..] = from {
        if let Some(rest) = strip_prefix(from, start) {
            let mut end = rest;
            while let [b' '..=b'~', later @ ..] = end {
                end = later;
            }
            return rest.split_at(rest.len() - end.len()).0;
        }
        from = later;
    }
    &[]
}

const fn strip_prefix<'a>(bytes: &'a [u8], prefix: &[u8]) -> Option<&'a [u8]> {
    match (bytes, prefix) {
        (_, []) => Some(bytes),
        ([one, bytes @ ..], [other, prefix @ ..]) if *one == *other => strip_prefix(bytes, prefix),
        _ => None,
    }
}
