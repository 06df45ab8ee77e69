//! Parameters
//!
//! Every function that runs a statement takes an array of `quorate_value`, with one value for each parameter
//! of the statement. Fill the array by hand or use a builder, which copies its input and returns the array
//! with `quorate_params_values`. A builder can be cleared and filled again. Its functions take the name of the
//! parameter, or NULL for the next one by position. Adding a name again replaces its value.

use std::ffi::c_char;
use std::ptr::null;

use crate::ffi::boundary::{Out, answer, borrow, boundary, free, give};
use crate::ffi::error::quorate_error;
use crate::ffi::status::{Failure, FfiResult, quorate_status};
use crate::ffi::value::{
    quorate_bytes, quorate_timestamp, quorate_type, quorate_value, quorate_value_data,
};
use crate::ffi::view::{put, slice, text};
use crate::lock::Mutex;

/// A builder for an array of parameters. Only one thread at a time may fill it; any thread may use its array while the
/// builder does not change.
pub struct quorate_params {
    list: Mutex<List>,
}

/// A name, and the bytes of a value.
type Owned = (Box<[u8]>, Box<[u8]>);

#[derive(Default)]
struct List {
    values: Vec<quorate_value>,
    /// The memory that the values point to, in the same order.
    owned: Vec<Owned>,
}

// SAFETY: the pointers are into boxes that the list owns, and which change only under its lock.
unsafe impl Send for List {}

impl quorate_params {
    /// Adds a value that is not in other memory.
    fn add(
        &self,
        name: Option<&str>,
        kind: quorate_type,
        data: quorate_value_data,
    ) -> FfiResult<()> {
        self.insert(name, kind, data, Box::default())
    }

    /// Adds a copy of `bytes`.
    fn add_bytes(&self, name: Option<&str>, kind: quorate_type, bytes: &[u8]) -> FfiResult<()> {
        let bytes: Box<[u8]> = bytes.into();
        let data = quorate_value_data {
            bytes: quorate_bytes::of_bytes(&bytes),
        };
        self.insert(name, kind, data, bytes)
    }

    /// Adds a value that may point to `bytes`, or replaces the one with the same name.
    fn insert(
        &self,
        name: Option<&str>,
        kind: quorate_type,
        data: quorate_value_data,
        bytes: Box<[u8]>,
    ) -> FfiResult<()> {
        let name: Box<[u8]> = name.unwrap_or_default().as_bytes().into();
        let name_length = u32::try_from(name.len())
            .ok()
            .filter(|length| *length != u32::MAX)
            .ok_or_else(|| Failure::misuse("the name of the parameter is longer than 4 GiB"))?;
        let value = quorate_value {
            kind: kind as i32,
            name_length,
            name: match name.is_empty() {
                true => null(),
                false => name.as_ptr().cast(),
            },
            data,
        };
        let list = &mut *self.list.lock();
        let mut known = list.owned.iter();
        match known.position(|(known, _)| !name.is_empty() && *known == name) {
            Some(index) => {
                list.values[index] = value;
                list.owned[index] = (name, bytes);
            }
            None => {
                list.values.push(value);
                list.owned.push((name, bytes));
            }
        }
        Ok(())
    }
}

/// # Safety
///
/// As for [`text`].
unsafe fn optional<'a>(name: *const c_char, len: usize) -> FfiResult<Option<&'a str>> {
    if name.is_null() {
        return Ok(None);
    }
    // SAFETY: guaranteed by the caller.
    let name = unsafe { text(name, len, "name") }?;
    if name.is_empty() {
        return Err(Failure::misuse("the name of the parameter is empty"));
    }
    Ok(Some(name))
}

/// Creates an empty builder.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_params_new(
    out_params: *mut *mut quorate_params,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, Out(out_params, "out_params"), || {
        Ok(give(quorate_params {
            list: Mutex::default(),
        }))
    })
}

/// Adds NULL. `name` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_params_add_null(
    params: *const quorate_params,
    name: *const c_char,
    name_len: usize,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let (params, name) = (borrow(params, "params")?, optional(name, name_len)?);
        params.add(name, quorate_type::Null, quorate_value_data { integer: 0 })
    })
}

/// Adds a boolean. `name` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_params_add_bool(
    params: *const quorate_params,
    name: *const c_char,
    name_len: usize,
    value: bool,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let (params, name) = (borrow(params, "params")?, optional(name, name_len)?);
        let data = quorate_value_data {
            integer: value.into(),
        };
        params.add(name, quorate_type::Bool, data)
    })
}

/// Adds an integer. `name` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_params_add_int64(
    params: *const quorate_params,
    name: *const c_char,
    name_len: usize,
    value: i64,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let (params, name) = (borrow(params, "params")?, optional(name, name_len)?);
        let data = quorate_value_data { integer: value };
        params.add(name, quorate_type::Int64, data)
    })
}

/// Adds a floating-point number. `name` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_params_add_double(
    params: *const quorate_params,
    name: *const c_char,
    name_len: usize,
    value: f64,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let (params, name) = (borrow(params, "params")?, optional(name, name_len)?);
        let data = quorate_value_data { real: value };
        params.add(name, quorate_type::Double, data)
    })
}

/// Adds a UTF-8 string. `name` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_params_add_text(
    params: *const quorate_params,
    name: *const c_char,
    name_len: usize,
    value: *const c_char,
    value_len: usize,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let (params, name) = (borrow(params, "params")?, optional(name, name_len)?);
        let text = text(value, value_len, "value")?;
        params.add_bytes(name, quorate_type::Text, text.as_bytes())
    })
}

/// Adds a blob. `value` may be NULL if `value_len` is 0. `name` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_params_add_blob(
    params: *const quorate_params,
    name: *const c_char,
    name_len: usize,
    value: *const u8,
    value_len: usize,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let (params, name) = (borrow(params, "params")?, optional(name, name_len)?);
        params.add_bytes(name, quorate_type::Blob, slice(value, value_len, "value")?)
    })
}

/// Adds a timestamp. `name` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_params_add_timestamp(
    params: *const quorate_params,
    name: *const c_char,
    name_len: usize,
    value: quorate_timestamp,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let (params, name) = (borrow(params, "params")?, optional(name, name_len)?);
        let data = quorate_value_data { timestamp: value };
        params.add(name, quorate_type::Timestamp, data)
    })
}

/// Adds a date, as the number of days since 1970-01-01. `name` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_params_add_date(
    params: *const quorate_params,
    name: *const c_char,
    name_len: usize,
    days: i64,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let (params, name) = (borrow(params, "params")?, optional(name, name_len)?);
        let data = quorate_value_data { integer: days };
        params.add(name, quorate_type::Date, data)
    })
}

/// Adds a UUID of 16 bytes. `name` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_params_add_uuid(
    params: *const quorate_params,
    name: *const c_char,
    name_len: usize,
    value: *const u8,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let (params, name) = (borrow(params, "params")?, optional(name, name_len)?);
        let uuid = *borrow(value.cast::<[u8; 16]>(), "value")?;
        params.add(name, quorate_type::Uuid, quorate_value_data { uuid })
    })
}

/// Adds a decimal number in its text form. `name` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_params_add_decimal(
    params: *const quorate_params,
    name: *const c_char,
    name_len: usize,
    value: *const c_char,
    value_len: usize,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let (params, name) = (borrow(params, "params")?, optional(name, name_len)?);
        let text = text(value, value_len, "value")?;
        params.add_bytes(name, quorate_type::Decimal, text.as_bytes())
    })
}

/// Adds a JSON document in its text form. `name` may be NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_params_add_json(
    params: *const quorate_params,
    name: *const c_char,
    name_len: usize,
    value: *const c_char,
    value_len: usize,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        let (params, name) = (borrow(params, "params")?, optional(name, name_len)?);
        let text = text(value, value_len, "value")?;
        params.add_bytes(name, quorate_type::Json, text.as_bytes())
    })
}

/// Returns the array for the functions that run a statement. It is valid until the builder is changed or
/// freed. `out_len` gets its length, and may be NULL. Returns NULL for NULL.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_params_values(
    params: *const quorate_params,
    out_len: *mut usize,
) -> *const quorate_value {
    answer(null(), || {
        put(out_len, 0);
        let list = params.as_ref()?.list.lock();
        put(out_len, list.values.len());
        Some(list.values.as_ptr())
    })
}

/// Removes all parameters.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_params_clear(
    params: *const quorate_params,
    out_error: *mut *mut quorate_error,
) -> quorate_status {
    boundary(out_error, (), || {
        *borrow(params, "params")?.list.lock() = List::default();
        Ok(())
    })
}

/// Frees a builder. NULL is allowed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn quorate_params_free(params: *mut quorate_params) {
    free(params)
}
