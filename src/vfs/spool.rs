//! A file that has its beginning in memory, so that small transactions touch no disk.

use std::sync::Arc;

use crate::error::Result;

/// The bytes that stay in memory.
const IN_MEMORY: usize = 8 << 20;

/// A temporary file of the program's SQLite. What was never written reads as zeros.
pub(super) trait Temporary: Send {
    fn read(&mut self, offset: u64, bytes: &mut [u8]) -> Result<()>;
    fn write(&mut self, offset: u64, bytes: &[u8]) -> Result<()>;
}

pub(super) type NewTemporary = Arc<dyn Fn() -> Result<Box<dyn Temporary>> + Send + Sync>;

pub(super) struct Spool {
    memory: Vec<u8>,
    rest: Option<Box<dyn Temporary>>,
    new_rest: NewTemporary,
    size: u64,
}

/// Returns how many of `count` bytes from `offset` on belong in memory.
fn part_in_memory(offset: u64, count: usize) -> usize {
    count.min((IN_MEMORY as u64).saturating_sub(offset) as usize)
}

impl Spool {
    pub(super) fn new(new_rest: &NewTemporary) -> Spool {
        Spool {
            memory: Vec::new(),
            rest: None,
            new_rest: Arc::clone(new_rest),
            size: 0,
        }
    }

    pub(super) fn size(&self) -> u64 {
        self.size
    }

    /// Fills what lies beyond the end with zeros, and reports whether nothing does.
    pub(super) fn read(&mut self, offset: u64, bytes: &mut [u8]) -> Result<bool> {
        let wanted = bytes.len();
        let (bytes, beyond) =
            bytes.split_at_mut(self.size.saturating_sub(offset).min(wanted as u64) as usize);
        beyond.fill(0);
        let (near, far) = bytes.split_at_mut(part_in_memory(offset, bytes.len()));
        if !near.is_empty() {
            near.copy_from_slice(&self.memory[offset as usize..][..near.len()]);
        }
        if let Some(rest) = self.rest.as_mut().filter(|_| !far.is_empty()) {
            rest.read(offset.saturating_sub(IN_MEMORY as u64), far)?;
        }
        Ok(beyond.is_empty())
    }

    pub(super) fn write(&mut self, offset: u64, bytes: &[u8]) -> Result<()> {
        let (near, far) = bytes.split_at(part_in_memory(offset, bytes.len()));
        if !far.is_empty() {
            let rest = match &mut self.rest {
                Some(rest) => rest,
                none => none.insert((self.new_rest)()?),
            };
            rest.write(offset.saturating_sub(IN_MEMORY as u64), far)?;
        }
        self.size = self.size.max(offset + bytes.len() as u64);
        if offset == self.memory.len() as u64 {
            self.memory.extend_from_slice(near);
            return Ok(());
        }
        self.memory
            .resize(self.size.min(IN_MEMORY as u64) as usize, 0);
        if !near.is_empty() {
            self.memory[offset as usize..][..near.len()].copy_from_slice(near);
        }
        Ok(())
    }

    /// SQLite cuts a journal only after its transaction, and never reads the rest again, so the file may keep that.
    pub(super) fn truncate(&mut self, size: u64) {
        self.size = self.size.min(size);
        self.memory
            .truncate(self.size.min(IN_MEMORY as u64) as usize);
        if self.size <= IN_MEMORY as u64 {
            self.rest = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write_into(file: &mut Vec<u8>, offset: usize, bytes: &[u8]) {
        file.resize(file.len().max(offset + bytes.len()), 0);
        file[offset..][..bytes.len()].copy_from_slice(bytes);
    }

    impl Temporary for Vec<u8> {
        fn read(&mut self, offset: u64, bytes: &mut [u8]) -> Result<()> {
            self.resize(self.len().max(offset as usize + bytes.len()), 0);
            bytes.copy_from_slice(&self[offset as usize..][..bytes.len()]);
            Ok(())
        }

        fn write(&mut self, offset: u64, bytes: &[u8]) -> Result<()> {
            write_into(self, offset as usize, bytes);
            Ok(())
        }
    }

    #[test]
    fn a_spool_reads_like_a_file_around_the_end_of_its_memory() {
        let new: NewTemporary = Arc::new(|| Ok(Box::new(Vec::new())));
        let mut random = fastrand::Rng::with_seed(133);
        for _ in 0..8 {
            let (mut spool, mut file) = (Spool::new(&new), Vec::new());
            for _ in 0..100 {
                let offset = random
                    .choice([200, IN_MEMORY, file.len().max(200)])
                    .unwrap()
                    + 200
                    - random.usize(..400);
                let mut bytes = vec![random.u8(1..); random.usize(1..300)];
                if random.bool() {
                    spool.write(offset as u64, &bytes).unwrap();
                    write_into(&mut file, offset, &bytes);
                    continue;
                }
                let is_whole = spool.read(offset as u64, &mut bytes).unwrap();
                let expected =
                    (offset..offset + bytes.len()).map(|at| file.get(at).copied().unwrap_or(0));
                assert_eq!(bytes, expected.collect::<Vec<_>>());
                assert_eq!(
                    (is_whole, spool.size()),
                    (offset + bytes.len() <= file.len(), file.len() as u64)
                );
            }
        }
    }
}
