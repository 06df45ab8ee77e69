//! A file or a pipe that can be read from its beginning several times.

use std::cell::RefCell;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::FileExt;
use std::rc::Rc;

use crate::common::temporary_directory;

/// A reader of the input. A clone continues at the same position.
#[derive(Clone)]
pub(super) struct Input {
    /// The file, or what has been read of the pipe.
    file: Rc<File>,
    /// It is read only as far as needed, so that an endless field is refused before it fills the disk.
    pipe: Rc<RefCell<Option<File>>>,
    position: u64,
}

impl Input {
    pub(super) fn of_file(file: File) -> Input {
        Input {
            file: file.into(),
            pipe: Rc::default(),
            position: 0,
        }
    }

    /// Keeps what is read of the pipe in a temporary file, which exists until it is closed.
    pub(super) fn of_pipe(pipe: File) -> io::Result<Input> {
        let directory = temporary_directory("import")?;
        let name = directory.join("rows.csv");
        let mut options = File::options();
        let copy = options.read(true).write(true).create_new(true).open(&name);
        let _ = fs::remove_file(&name);
        let _ = fs::remove_dir(&directory);
        Ok(Input {
            pipe: Rc::new(Some(pipe).into()),
            ..Input::of_file(copy?)
        })
    }
}

impl Read for Input {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut count = self.file.read_at(buffer, self.position)?;
        let mut pipe = self.pipe.borrow_mut();
        if count == 0
            && let Some(open) = pipe.as_mut()
        {
            count = open.read(buffer)?;
            self.file.write_all_at(&buffer[..count], self.position)?;
            if count == 0 {
                // A named pipe may get another writer, whose rows were not checked.
                *pipe = None;
            }
        }
        self.position += count as u64;
        Ok(count)
    }
}
