//! Reads the pages of a node on the thread of the program, in the node's process or in another. `README.md` in this folder is the
//! design, and `engine/src/readers/reader.c` does the work.
#![allow(unsafe_code)]

mod viewer;

use std::ffi::{CString, c_int, c_void};
use std::num::NonZeroUsize;
use std::os::fd::{AsRawFd, OwnedFd};
use std::ptr::{self, NonNull};
use std::sync::{Arc, Weak};

use lru::LruCache;

use crate::embedded::node::engine::calls;
use crate::embedded::node::engine::forks::hold_locks_at_forks;
use crate::embedded::node::reader::viewer::PageViewer;
use crate::lock::Mutex;
use crate::net::call::Call;
use crate::net::replica::{Attempts, LocalAnswer, LocalQuery, Miss, Reader, Replica, Viewer};
use crate::process::Own;
use crate::thread::on_own_stack;

// `enum read_result`.
const ANSWERED: c_int = 0;
const NOT_THIS: c_int = 2;
const GONE: c_int = 3;

/// `struct read`.
#[repr(C)]
struct RawRead<'a> {
    statement: &'a mut *mut c_void,
    sql: *const u8,
    sql_size: usize,
    request: *const u8,
    request_size: usize,
    sufficient_entry: u64,
    trusts_lease: bool,
    has_ended: extern "C" fn(&Call<'_>) -> bool,
    call: &'a Call<'a>,
    answer: *const u8,
    answer_size: usize,
}

extern "C" fn has_ended(call: &Call<'_>) -> bool {
    call.check().is_err()
}

/// Returns the file with the pages of the node that runs now, if that shares them. Blocks until the call ends at the latest.
type Fetch = dyn Fn(&Call<'_>) -> Option<OwnedFd> + Send + Sync;

/// The replica of a node, through all its restarts.
pub(crate) struct SharedPages {
    address: Arc<str>,
    fetch: Box<Fetch>,
    /// All readers share one descriptor.
    file: Mutex<Weak<Own<OwnedFd>>>,
}

impl SharedPages {
    pub(crate) fn replica(
        address: Arc<str>,
        fetch: impl Fn(&Call<'_>) -> Option<OwnedFd> + Send + Sync + 'static,
    ) -> Arc<SharedPages> {
        Arc::new(SharedPages {
            address,
            fetch: Box::new(fetch),
            file: Mutex::default(),
        })
    }

    fn file(&self, call: &Call<'_>) -> Option<Arc<Own<OwnedFd>>> {
        let known = self.file.try_lock()?.upgrade();
        (known.filter(|file| file.is_ours()))
            .or_else(|| Some(Arc::new(Own::new((self.fetch)(call)?))))
    }

    fn note(&self, file: &Arc<Own<OwnedFd>>, is_gone: bool) {
        if let Some(mut known) = self.file.try_lock() {
            *known = if is_gone {
                Weak::new()
            } else {
                Arc::downgrade(file)
            };
        }
    }

    /// Frees the memory of a node that has died, which idle readers would keep. The engine does that when it finds the node dead.
    pub(crate) fn free_if_dead(&self, call: &Call<'_>) {
        let known = self.file.lock().upgrade();
        if known.is_some() {
            drop(self.open("", 1, call));
        }
    }
}

impl Replica for SharedPages {
    fn address(&self) -> &str {
        &self.address
    }

    fn open(&self, database: &str, statements: usize, call: &Call<'_>) -> Option<Box<dyn Reader>> {
        let (name, statements) = (CString::new(database).ok()?, NonZeroUsize::new(statements)?);
        let file = self.file(call)?;
        hold_locks_at_forks();
        let mut handle = ptr::null_mut();
        // SAFETY: the name ends with a NUL, and the reader keeps the file open.
        let result = unsafe { calls::reader_open(file.as_raw_fd(), name.as_ptr(), &mut handle) };
        self.note(&file, result == GONE);
        Some(Box::new(PageReader {
            handle: NonNull::new(handle)?,
            statements: LruCache::sparse(statements),
            file,
        }))
    }

    fn view(&self, database: &str, word: (u64, u64), call: &Call<'_>) -> Option<Box<dyn Viewer>> {
        let (name, file) = (CString::new(database).ok()?, self.file(call)?);
        let viewer = PageViewer::open(Arc::clone(&file), &name, word);
        self.note(&file, matches!(viewer, Err(Miss::Gone)));
        Some(Box::new(viewer.ok()?))
    }
}

struct Statement {
    /// Null while it is not prepared.
    handle: *mut c_void,
    /// Outside of transactions, and in them, where an old snapshot makes more of them fail.
    attempts: [Attempts; 2],
}

struct PageReader {
    handle: NonNull<c_void>,
    statements: LruCache<Box<str>, Statement>,
    file: Arc<Own<OwnedFd>>,
}

// SAFETY: the engine binds a reader and its statements to no thread, and `&mut self` keeps two threads from using them at once.
unsafe impl Send for PageReader {}

impl PageReader {
    #[cold]
    fn add(&mut self, sql: &str) -> Option<&mut Statement> {
        let new = Statement {
            handle: ptr::null_mut(),
            attempts: Default::default(),
        };
        if let Some((_, old)) = self.statements.push(sql.into(), new) {
            // SAFETY: the statement is null or one of this reader, and is not used again.
            unsafe { calls::sqlite3_finalize(old.handle) };
        }
        self.statements.get_mut(sql)
    }
}

impl Reader for PageReader {
    fn read(&mut self, query: &LocalQuery<'_>, call: &Call<'_>) -> LocalAnswer<'_> {
        let reader = self.handle.as_ptr();
        let statement = match self.statements.get_mut(query.sql) {
            Some(known) => Some(known),
            None => self.add(query.sql),
        };
        let Some(statement) = statement else {
            return LocalAnswer::AskNode;
        };
        let attempts = &mut statement.attempts[usize::from(query.snapshot.is_some())];
        if !attempts.take() {
            return LocalAnswer::AskNode;
        }
        let mut read = RawRead {
            statement: &mut statement.handle,
            sql: query.sql.as_ptr(),
            sql_size: query.sql.len(),
            request: query.request.as_ptr(),
            request_size: query.request.len(),
            sufficient_entry: query.sufficient_entry.unwrap_or(u64::MAX),
            trusts_lease: query.trusts_lease,
            has_ended,
            call,
            answer: ptr::null(),
            answer_size: 0,
        };
        let snapshot = query.snapshot.unwrap_or(0);
        // SAFETY: the reader is open, the statement is null or one of it, and the other pointers outlive the call.
        let result =
            on_own_stack(|| unsafe { calls::read_at(reader, (&raw mut read).cast(), snapshot) });
        let (answer, size) = (read.answer, read.answer_size);
        if matches!(result, ANSWERED | NOT_THIS) {
            attempts.note(result == ANSWERED);
        }
        match result {
            // SAFETY: the answer stays until the next call, which the borrow of `self` rules out.
            ANSWERED => LocalAnswer::Rows(unsafe { std::slice::from_raw_parts(answer, size) }),
            GONE => LocalAnswer::Gone,
            _ => LocalAnswer::AskNode,
        }
    }

    fn release(&mut self) {
        // SAFETY: the reader is open, and `&mut self` shows that its last answer is no longer borrowed.
        unsafe { calls::reader_release(self.handle.as_ptr()) }
    }

    fn time(&self) -> u64 {
        // SAFETY: it takes no arguments, and any thread may call it.
        unsafe { calls::time() }
    }
}

impl Drop for PageReader {
    fn drop(&mut self) {
        // In a forked child, another thread of the parent may have been using it.
        if !self.file.is_ours() {
            return;
        }
        // SAFETY: the statements are null or those of this reader, and nothing uses either again.
        unsafe {
            for (_, statement) in &self.statements {
                calls::sqlite3_finalize(statement.handle);
            }
            calls::reader_close(self.handle.as_ptr());
        }
    }
}
