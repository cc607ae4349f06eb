//! How many `.log` files are open at a time. A process may have only so many, a broker may write to more partitions than
//! that, and its clients need some too: past the bound, the files that were not used for longest are closed, and opened
//! anew when they are wanted.

use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

/// The files of this process. There is one, as there is one limit.
pub(crate) static OPEN_FILES: OpenFiles = OpenFiles::new(usize::MAX);

/// Of so many files that take the place of another, one gets a whole round; the rest go next unless they are used again. Else
/// partitions that are written in turn, a few more than fit, would each find their file just closed.
const STAYING: usize = 8;

/// Bounds how many `.log` files stay open while nobody reads or writes them. There is no bound before this is called.
pub fn keep_open_at_most(files: usize) {
    OPEN_FILES.bounded.lock().most = files.max(1);
}

/// The file of a segment: open while it is used, and while there is room.
#[derive(Debug, Default)]
pub(crate) struct FileSlot(Arc<Mutex<Slot>>);

#[derive(Debug, Default)]
struct Slot {
    file: Option<Arc<File>>,
    /// It was asked for again since it was opened, or since its turn to be closed last came.
    used: bool,
    /// It stands in the queue of [`OpenFiles`].
    queued: bool,
}

/// Files in the order in which their turn to be closed comes (the clock algorithm: one that was used gets another round).
#[derive(Debug)]
pub(crate) struct OpenFiles {
    bounded: Mutex<Bounded>,
}

#[derive(Debug)]
struct Bounded {
    most: usize,
    /// How many files took the place of another.
    displacing: usize,
    queue: VecDeque<Weak<Mutex<Slot>>>,
}

impl FileSlot {
    /// The file, opened now if need be.
    pub(crate) fn get(&self, files: &OpenFiles, open: impl Fn() -> io::Result<File>) -> io::Result<Arc<File>> {
        let mut slot = self.0.lock();
        if let Some(file) = &slot.file {
            let file = Arc::clone(file);
            slot.used = true;
            return Ok(file);
        }
        let file = Arc::new(files.with_room(open)?);
        (slot.file, slot.used) = (Some(Arc::clone(&file)), false);
        if !std::mem::replace(&mut slot.queued, true) {
            files.admit(&self.0);
        }
        Ok(file)
    }

    /// Closes the file; reads that are under way keep theirs.
    pub(crate) fn release(&self) {
        self.0.lock().file = None;
    }
}

impl OpenFiles {
    const fn new(most: usize) -> OpenFiles {
        OpenFiles { bounded: Mutex::new(Bounded { most, displacing: 0, queue: VecDeque::new() }) }
    }

    /// Opens a file of whatever kind. Where the process has no room for it, a part of those kept open makes some; and
    /// another part, until there is room or nothing left to close: many a place in the queue has no open file any more.
    pub(crate) fn with_room<T>(&self, open: impl Fn() -> io::Result<T>) -> io::Result<T> {
        loop {
            match open() {
                Err(full) if is_out_of_files(&full) => {
                    let mut bounded = self.bounded.lock();
                    let before = bounded.queue.len();
                    bounded.shrink_to(before * 3 / 4);
                    if bounded.queue.len() == before {
                        return Err(full);
                    }
                }
                done => return done,
            }
        }
    }

    fn admit(&self, slot: &Arc<Mutex<Slot>>) {
        let mut bounded = self.bounded.lock();
        let most = bounded.most;
        let is_full = bounded.queue.len() >= most;
        bounded.shrink_to(most - 1);
        bounded.displacing += usize::from(is_full);
        if is_full && bounded.displacing % STAYING != 1 {
            bounded.queue.push_front(Arc::downgrade(slot));
        } else {
            bounded.queue.push_back(Arc::downgrade(slot));
        }
    }
}

impl Bounded {
    fn shrink_to(&mut self, most: usize) {
        // One round takes the mark of use from each, the next one finds it closable; some may be in somebody's hands.
        let mut patience = 2 * self.queue.len();
        while self.queue.len() > most && patience > 0 {
            patience -= 1;
            let Some(next) = self.queue.pop_front() else { return };
            let Some(slot) = next.upgrade() else { continue };
            // Whoever opens a file holds its slot, and may wait for this queue.
            let Some(mut slot) = slot.try_lock() else {
                self.queue.push_back(next);
                continue;
            };
            if slot.file.is_some() && std::mem::take(&mut slot.used) {
                self.queue.push_back(next);
            } else {
                (slot.file, slot.queued) = (None, false);
            }
        }
    }
}

fn is_out_of_files(error: &io::Error) -> bool {
    use rustix::io::Errno;
    matches!(Errno::from_io_error(error), Some(Errno::MFILE | Errno::NFILE))
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    fn open() -> io::Result<File> {
        File::open("/dev/null")
    }

    fn are_open(slots: &[FileSlot]) -> Vec<bool> {
        slots.iter().map(|slot| slot.0.lock().file.is_some()).collect()
    }

    #[test]
    fn a_few_more_files_than_fit_are_mostly_found_open_when_they_are_used_in_turn() {
        let (files, opened) = (OpenFiles::new(100), std::cell::Cell::new(0));
        let slots: Vec<FileSlot> = (0..105).map(|_| FileSlot::default()).collect();
        for slot in slots.iter().cycle().take(2100) {
            slot.get(&files, || File::open("/dev/null").inspect(|_| opened.set(opened.get() + 1))).unwrap();
        }
        assert!(opened.get() < 300, "{} of 2,100 uses opened their file", opened.get());
    }

    #[test]
    fn past_the_bound_the_file_that_was_not_used_is_closed() {
        let files = OpenFiles::new(2);
        let slots: [FileSlot; 4] = Default::default();
        slots[0].get(&files, open).unwrap();
        slots[1].get(&files, open).unwrap();
        slots[2].get(&files, open).unwrap();
        assert_eq!(are_open(&slots), [false, true, true, false], "nobody came back to one of them: the oldest goes");
        slots[1].get(&files, open).unwrap();
        slots[3].get(&files, open).unwrap();
        assert_eq!(are_open(&slots), [false, true, false, true]);
        // One that was closed is opened again, and counts once.
        slots[0].get(&files, open).unwrap();
        assert_eq!(are_open(&slots).into_iter().filter(|open| *open).count(), 2);
        assert_eq!(files.bounded.lock().queue.len(), 2);
    }

    #[test]
    fn what_was_released_or_dropped_takes_no_room() {
        let files = OpenFiles::new(2);
        let slots: [FileSlot; 3] = Default::default();
        FileSlot::default().get(&files, open).unwrap();
        slots[0].get(&files, open).unwrap();
        slots[0].release();
        slots[1].get(&files, open).unwrap();
        slots[2].get(&files, open).unwrap();
        assert_eq!(are_open(&slots), [false, true, true]);
    }

    #[test]
    fn a_process_without_room_closes_files_and_tries_again() {
        let files = OpenFiles::new(100);
        let slots: [FileSlot; 8] = Default::default();
        slots.iter().for_each(|slot| drop(slot.get(&files, open).unwrap()));
        let tries = Cell::new(0);
        let refused_once = || {
            tries.set(tries.get() + 1);
            if tries.get() == 1 { Err(rustix::io::Errno::MFILE.into()) } else { open() }
        };
        FileSlot::default().get(&files, refused_once).unwrap();
        assert_eq!(are_open(&slots).into_iter().filter(|open| *open).count(), 6);
        // Places whose files were given back before make no room: the next part must go too.
        slots.iter().for_each(FileSlot::release);
        let newer: [FileSlot; 4] = Default::default();
        newer.iter().for_each(|slot| drop(slot.get(&files, open).unwrap()));
        let until_one_is_closed = || {
            if are_open(&newer).iter().all(|open| *open) { Err(rustix::io::Errno::MFILE.into()) } else { open() }
        };
        files.with_room(until_one_is_closed).unwrap();
        let never_any = || Err::<File, _>(rustix::io::Errno::MFILE.into());
        assert!(is_out_of_files(&files.with_room(never_any).unwrap_err()));
        let never = || Err::<File, _>(rustix::io::Errno::ACCESS.into());
        assert_eq!(files.with_room(never).unwrap_err().kind(), io::ErrorKind::PermissionDenied);
    }
}
