//! The checksum of a log. Each start computes it for all segments.
#![allow(unsafe_code)]

use crc::{Algorithm, Crc, Table};

/// The polynomial of the checksum.
pub(super) const POLYNOMIAL: u32 = 0x04c1_1db7;
/// raft's checksum: the usual polynomial, but not reflected and not inverted.
static CHECKSUM: Crc<u32, Table<16>> = Crc::<u32, Table<16>>::new(&Algorithm {
    width: 32,
    poly: POLYNOMIAL,
    init: 0,
    refin: false,
    refout: false,
    xorout: 0,
    check: 0x89a1_897f,
    residue: 0,
});

pub(super) fn of(bytes: &[u8]) -> u32 {
    extend(0, bytes)
}

/// Returns the checksum of the bytes that have `sum`, followed by `bytes`.
pub(super) fn extend(sum: u32, bytes: &[u8]) -> u32 {
    // Without optimisation, each instruction would be a call.
    #[cfg(target_arch = "x86_64")]
    if cfg!(any(test, not(debug_assertions)))
        && let (blocks @ [_, _, ..], rest) = bytes.as_chunks()
        && is_x86_feature_detected!("pclmulqdq")
        && is_x86_feature_detected!("ssse3")
    {
        // SAFETY: the processor has both features.
        return by_tables(by_tables(0, &unsafe { fold(sum, blocks) }), rest);
    }
    by_tables(sum, bytes)
}

fn by_tables(sum: u32, bytes: &[u8]) -> u32 {
    let mut digest = CHECKSUM.digest_with_initial(sum);
    digest.update(bytes);
    digest.finalize()
}

/// Folds one or more blocks, which follow bytes that have `sum`, into one with the same checksum.
///
/// The checksum is a remainder of the bytes, read as a polynomial. It stays the same if 128 bits are dropped, and their
/// product with the remainder of x^512 is added to the bits that lie one block later.
#[cfg(target_arch = "x86_64")]
#[target_feature(enable = "pclmulqdq,ssse3")]
fn fold(sum: u32, blocks: &[[u8; 64]]) -> [u8; 64] {
    use std::arch::x86_64::*;

    // The remainders of x^576 and x^512, for the two halves of a lane.
    let powers = _mm_set_epi64x(0x8833_794c, 0xe622_8b11);
    let reversal = _mm_set_epi8(0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15);
    let [mut lanes, mut carried] = [[_mm_setzero_si128(); 4]; 2];
    carried[0] = _mm_set_epi32(sum.cast_signed(), 0, 0, 0);
    for block in blocks {
        // SAFETY: any bytes are vectors.
        let block: [__m128i; 4] = unsafe { std::mem::transmute(*block) };
        for i in 0..4 {
            lanes[i] = _mm_xor_si128(carried[i], _mm_shuffle_epi8(block[i], reversal));
            carried[i] = _mm_xor_si128(
                _mm_clmulepi64_si128::<0x00>(lanes[i], powers),
                _mm_clmulepi64_si128::<0x11>(lanes[i], powers),
            );
        }
    }
    let block = lanes.map(|lane| _mm_shuffle_epi8(lane, reversal));
    // SAFETY: a vector has no padding.
    unsafe { std::mem::transmute::<[__m128i; 4], [u8; 64]>(block) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_length_in_any_two_parts_has_the_checksum_of_the_crate() {
        let mut random = fastrand::Rng::with_seed(31);
        for length in 0..1500 {
            let bytes: Vec<u8> = (0..length).map(|_| random.u8(..)).collect();
            let (first, second) = bytes.split_at(random.usize(..=length));
            assert_eq!(extend(of(first), second), CHECKSUM.checksum(&bytes));
        }
    }
}
