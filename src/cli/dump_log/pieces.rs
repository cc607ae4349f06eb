//! Buffers each file's output in chunks, so that files can be dumped in parallel and printed in order.

use std::cell::RefCell;
use std::io::{self, Write};

use super::ShowError;
use logbus_offline::dump::Put;

/// Buffer size at which a chunk is sent.
const PIECE: usize = 64 << 10;

/// A chunk of one file's output.
pub(super) enum Piece {
    /// Bytes for stdout.
    Answer(Vec<u8>),
    /// Bytes for stderr.
    Talk(Vec<u8>),
    /// The error that ended the dump.
    ShowError(ShowError),
}

/// Buffered stdout and stderr of one file.
pub(super) struct Pieces<'p> {
    put: RefCell<Put<'p, Piece>>,
    answer: RefCell<Vec<u8>>,
    talk: RefCell<Vec<u8>>,
}

/// A writer for either of the two streams.
pub(super) struct Stream<'a, 'p> {
    pieces: &'a Pieces<'p>,
    is_talk: bool,
}

impl<'p> Pieces<'p> {
    pub(super) fn new(put: Put<'p, Piece>) -> Pieces<'p> {
        Pieces { put: RefCell::new(put), answer: RefCell::default(), talk: RefCell::default() }
    }

    pub(super) const fn answer(&self) -> Stream<'_, 'p> {
        Stream { pieces: self, is_talk: false }
    }

    pub(super) const fn talk(&self) -> Stream<'_, 'p> {
        Stream { pieces: self, is_talk: true }
    }

    /// Sends the remaining output, followed by the error, if any. The error is dropped if the receiver has stopped
    /// reading.
    pub(super) fn end(self, result: Result<(), ShowError>) {
        if self.hand_on().is_ok()
            && let Err(trouble) = result
        {
            (self.put.into_inner())(Piece::ShowError(trouble));
        }
    }

    fn hand_on(&self) -> io::Result<()> {
        let answer = std::mem::take(&mut *self.answer.borrow_mut());
        let talk = std::mem::take(&mut *self.talk.borrow_mut());
        let mut put = self.put.borrow_mut();
        let wanted = (answer.is_empty() || put(Piece::Answer(answer))) && (talk.is_empty() || put(Piece::Talk(talk)));
        if wanted { Ok(()) } else { Err(io::ErrorKind::BrokenPipe.into()) }
    }
}

impl Write for Stream<'_, '_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let Pieces { answer, talk, .. } = self.pieces;
        let is_full = if self.is_talk {
            talk.borrow_mut().extend_from_slice(bytes);
            bytes.ends_with(b"\n")
        } else {
            answer.borrow_mut().extend_from_slice(bytes);
            answer.borrow().len() >= PIECE
        };
        if is_full {
            self.pieces.hand_on()?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.pieces.hand_on()
    }
}
