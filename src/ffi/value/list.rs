//! Reads the parameters of a call, without allocating memory if they are few.

use std::mem::MaybeUninit;

use crate::ffi::status::{Failure, FfiResult};
use crate::ffi::value::{DOUBLE, INT64, NULL, TEXT, quorate_bytes, quorate_value};
use crate::ffi::view::{QUORATE_NUL_TERMINATED, SHORT, is_short_ascii, slice, text};
use crate::value::ValueRef;
use crate::value::params::ParamsRef;

/// The number of parameters up to which no memory is allocated.
const FEW: usize = 8;

/// Room for parameters, not initialized: writing NULL to all places first would cost more than writing the
/// parameters.
type Few<'a> = [MaybeUninit<ValueRef<'a>>; FEW];

/// Passes the parameters at `params` to `run`.
///
/// # Safety
///
/// `params` is NULL or points to `len` values that keep the header's rules.
#[inline(always)]
pub(in crate::ffi) unsafe fn with_params<R>(
    params: *const quorate_value,
    len: usize,
    run: impl FnOnce(ParamsRef<'_>) -> FfiResult<R>,
) -> FfiResult<R> {
    let mut few: Few<'_> = [const { MaybeUninit::uninit() }; FEW];
    let mut other = None;
    // SAFETY: guaranteed by the caller.
    let params = if unsafe { read_plain(params, len, &mut few) } {
        // SAFETY: `len` elements were written, and a `MaybeUninit` has the same layout as its content.
        ParamsRef::Positional(unsafe { std::slice::from_raw_parts(few.as_ptr().cast(), len) })
    } else {
        // SAFETY: guaranteed by the caller.
        let values = unsafe { slice(params, len, "params") }?;
        // SAFETY: guaranteed by the caller.
        match unsafe { read_few(values, &mut few) } {
            Some(few) => ParamsRef::Positional(few),
            // SAFETY: guaranteed by the caller.
            None => other
                .insert(unsafe { ParamList::read(values) }?)
                .as_params(),
        }
    };
    // A single call, so that `run` is inlined.
    run(params)
}

/// Reads the parameters into `few`, if they are few and short, have no names and need no conversion. Returns false
/// otherwise.
///
/// # Safety
///
/// `params` is NULL or points to `len` values that keep the header's rules.
// It calls no function, so it has no registers to save: the caller has none to spare.
#[inline(never)]
unsafe fn read_plain<'a>(params: *const quorate_value, len: usize, few: &mut Few<'a>) -> bool {
    // SAFETY: guaranteed by the caller.
    let Ok(values) = (unsafe { slice::<quorate_value>(params, len, "params") }) else {
        return false;
    };
    let Some(few) = few.get_mut(..len) else {
        return false;
    };
    for (place, value) in few.iter_mut().zip(values) {
        if !value.name.is_null() {
            return false;
        }
        // SAFETY: guaranteed by the caller; all members are plain numbers, for which any bits are valid.
        unsafe {
            match value.kind {
                NULL => place.write(ValueRef::Null),
                INT64 => place.write(ValueRef::Int(value.data.integer)),
                DOUBLE => place.write(ValueRef::Float(value.data.real)),
                TEXT => {
                    let quorate_bytes { pointer, length } = value.data.bytes;
                    if pointer.is_null() || length > SHORT {
                        return false;
                    }
                    let text = std::slice::from_raw_parts(pointer.cast(), length);
                    if !is_short_ascii(text) {
                        return false;
                    }
                    // ASCII is UTF-8.
                    place.write(ValueRef::Text(std::str::from_utf8_unchecked(text)))
                }
                _ => return false,
            };
        }
    }
    true
}

/// Reads the parameters into `few`, if they are few and have no names. Returns `None` otherwise, and if one cannot be
/// read.
///
/// # Safety
///
/// `values` keep the header's rules.
#[inline(never)]
unsafe fn read_few<'a, 'f>(
    values: &'a [quorate_value],
    few: &'f mut Few<'a>,
) -> Option<&'f [ValueRef<'a>]> {
    let few = few.get_mut(..values.len())?;
    for (place, value) in few.iter_mut().zip(values) {
        if !value.name.is_null() {
            return None;
        }
        // SAFETY: guaranteed by the caller.
        place.write(unsafe { value.read() }.ok()?);
    }
    // SAFETY: the loop has written every element, and a `MaybeUninit` has the same layout as its content.
    Some(unsafe { &*(std::ptr::from_ref(few) as *const [ValueRef<'_>]) })
}

/// Parameters that are many or have names, or of which one cannot be read.
enum ParamList<'a> {
    Positional(Vec<ValueRef<'a>>),
    Named(Vec<(&'a str, ValueRef<'a>)>),
}

impl<'a> ParamList<'a> {
    /// # Safety
    ///
    /// `values` keep the header's rules.
    #[cold]
    unsafe fn read(values: &'a [quorate_value]) -> FfiResult<Box<Self>> {
        let (named, len) = (
            values.iter().filter(|value| !value.name.is_null()),
            values.len(),
        );
        let named = named.count();
        if named == 0 {
            let mut all = Vec::with_capacity(len);
            for (index, value) in values.iter().enumerate() {
                // SAFETY: guaranteed by the caller.
                all.push(unsafe { value.read_at(index) }?);
            }
            return Ok(Box::new(ParamList::Positional(all)));
        }
        if named != len {
            return Err(Failure::misuse(format!(
                "{named} of {len} parameters have names; name either all of them or none"
            )));
        }
        let mut all = Vec::with_capacity(len);
        for (index, value) in values.iter().enumerate() {
            let length = match value.name_length {
                u32::MAX => QUORATE_NUL_TERMINATED,
                length => length as usize,
            };
            // SAFETY: guaranteed by the caller.
            let name = unsafe { text(value.name, length, "the name") }
                .map_err(|failure| failure.of_parameter(index))?;
            // SAFETY: guaranteed by the caller.
            all.push((name, unsafe { value.read_at(index) }?));
        }
        Ok(Box::new(ParamList::Named(all)))
    }

    fn as_params(&self) -> ParamsRef<'_> {
        match self {
            ParamList::Positional(all) => ParamsRef::Positional(all),
            ParamList::Named(all) => ParamsRef::Named(all),
        }
    }
}
