//! Everything that Python's pickler may write is read correctly, and anything else is refused.

use fastrand::Rng;

use super::Sets;
use crate::value::{Value, ValueRef};

/// Represents a tuple or a list in the memo. No parameter is equal to it.
const NO_VALUE: Value = Value::Json(String::new());

/// Writes a pickle, and chooses at random among the encodings of each object.
#[derive(Default)]
struct Writer {
    pickle: Vec<u8>,
    /// The values that the pickle may refer to again, by their place in its memo.
    memo: Vec<Value>,
}

impl Writer {
    fn sized(&mut self, [byte, four, eight]: [u8; 3], bytes: &[u8], random: &mut Rng) {
        let len = bytes.len();
        match (random.u8(..3), u8::try_from(len)) {
            (0, Ok(len)) => self.pickle.extend([byte, len]),
            (0 | 1, _) => {
                self.pickle.push(four);
                self.pickle.extend((len as u32).to_le_bytes());
            }
            _ => {
                self.pickle.push(eight);
                self.pickle.extend((len as u64).to_le_bytes());
            }
        }
        self.pickle.extend(bytes);
    }

    fn integer(&mut self, value: i64, random: &mut Rng) {
        let way = random.u8(..4);
        if let (0, Ok(byte)) = (way, u8::try_from(value)) {
            self.pickle.extend([b'K', byte]);
        } else if let (1, Ok(two)) = (way, u16::try_from(value)) {
            self.pickle.push(b'M');
            self.pickle.extend(two.to_le_bytes());
        } else if let (2, Ok(four)) = (way, i32::try_from(value)) {
            self.pickle.push(b'J');
            self.pickle.extend(four.to_le_bytes());
        } else {
            // The fewest bytes that hold the integer with its sign; none for 0.
            let bytes = value.to_le_bytes();
            let fits = |len: &usize| {
                let unused = 64 - 8 * *len as u32;
                unused == 64 && value == 0 || unused < 64 && value << unused >> unused == value
            };
            let len = (0..8).find(fits).unwrap_or(8);
            self.pickle.extend([0x8a, len as u8]);
            self.pickle.extend(&bytes[..len]);
        }
    }

    fn value(&mut self, value: &Value, random: &mut Rng) {
        if let Some(place) = self.memo.iter().position(|known| known == value) {
            match u8::try_from(place) {
                Ok(place) if random.bool() => self.pickle.extend([b'h', place]),
                _ => {
                    self.pickle.push(b'j');
                    self.pickle.extend((place as u32).to_le_bytes());
                }
            }
            return;
        }
        match value {
            Value::Null => self.pickle.push(b'N'),
            Value::Bool(value) => self.pickle.push(if *value { 0x88 } else { 0x89 }),
            Value::Int(value) => self.integer(*value, random),
            Value::Float(value) => {
                self.pickle.push(b'G');
                self.pickle.extend(value.to_be_bytes());
            }
            Value::Text(text) => self.sized([0x8c, b'X', 0x8d], text.as_bytes(), random),
            Value::Blob(bytes) => self.sized([b'C', b'B', 0x8e], bytes, random),
            other => unreachable!("{other:?}"),
        }
        if random.bool() {
            self.note(value.clone());
        }
    }

    /// Puts the last object into the memo.
    fn note(&mut self, what: Value) {
        self.pickle.push(0x94);
        self.memo.push(what);
    }

    fn set(&mut self, set: &[Value], random: &mut Rng) {
        let short = [b')', 0x85, 0x86, 0x87].get(set.len()).copied();
        let short = short.filter(|_| set.is_empty() || random.bool());
        if short.is_none() {
            self.pickle.push(b'(');
        }
        for value in set {
            self.value(value, random);
        }
        self.pickle.push(short.unwrap_or(b't'));
        if random.bool() {
            self.note(NO_VALUE);
        }
    }

    fn sets(mut self, sets: &[Vec<Value>], random: &mut Rng) -> Vec<u8> {
        self.pickle.extend([0x80, 4, 0x95]);
        self.pickle.extend([0; 8]);
        self.pickle.push(b']');
        self.note(NO_VALUE);
        let mut rest = sets;
        while !rest.is_empty() {
            let (batch, others) = rest.split_at(random.usize(1..=rest.len()));
            match batch {
                [one] => {
                    self.set(one, random);
                    self.pickle.push(b'a');
                }
                several => {
                    self.pickle.push(b'(');
                    for set in several {
                        self.set(set, random);
                    }
                    self.pickle.push(b'e');
                }
            }
            rest = others;
        }
        self.pickle.push(b'.');
        self.pickle
    }
}

fn any_value(random: &mut Rng) -> Value {
    let len = if random.u8(..) == 0 {
        300
    } else {
        random.usize(..12)
    };
    match random.u8(..6) {
        0 => Value::Null,
        1 => Value::Bool(random.bool()),
        2 => Value::Int(random.i64(..) >> random.u8(..64)),
        3 => Value::Float(random.f64()),
        4 => Value::Text((0..len).map(|_| random.char(..)).collect()),
        _ => Value::Blob((0..len).map(|_| random.u8(..)).collect()),
    }
}

fn any_sets(random: &mut Rng) -> Vec<Vec<Value>> {
    let width = random.usize(..6);
    let set = |random: &mut Rng| (0..width).map(|_| any_value(random)).collect();
    (0..random.usize(..8)).map(|_| set(random)).collect()
}

#[test]
fn pickled_parameters_are_read() {
    let mut random = Rng::with_seed(1);
    for _ in 0..5_000 {
        let sets = any_sets(&mut random);
        let pickle = Writer::default().sets(&sets, &mut random);
        let read = Sets::read(&pickle).unwrap_or_else(|_| panic!("{sets:?}: {pickle:x?}"));
        let read: Vec<Vec<Value>> = read.all().into_iter().map(owned).collect();
        assert_eq!(read, sets, "{pickle:x?}");
    }
}

fn owned(set: &[ValueRef<'_>]) -> Vec<Value> {
    set.iter().map(|value| value.to_owned()).collect()
}

#[test]
fn damaged_data_is_refused_or_small() {
    let mut random = Rng::with_seed(2);
    for _ in 0..2_000 {
        let sets = any_sets(&mut random);
        let mut pickle = Writer::default().sets(&sets, &mut random);
        let cut = random.usize(..pickle.len());
        assert!(Sets::read(&pickle[..cut]).is_err(), "{cut} of {pickle:x?}");
        for _ in 0..4 {
            let place = random.usize(..pickle.len());
            pickle[place] = random.u8(..);
            if let Ok(read) = Sets::read(&pickle) {
                assert!(read.all().len() <= pickle.len());
            }
        }
    }
}
