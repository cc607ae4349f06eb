//! Plants damage in a replica's files.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use super::truth::Truth;
use crate::support::mutation::SeededRng;

const SECTOR: usize = 512;

pub struct Damaged {
    /// What was done, for a failure's message.
    pub steps: Vec<String>,
    pub kinds: Vec<String>,
    /// The files whose bytes differ.
    pub changed: BTreeSet<String>,
    /// For each batch, whether it is unchanged and in its place.
    pub is_intact: Vec<bool>,
    /// For each batch, whether it is unchanged in the file of another segment.
    pub is_moved: Vec<bool>,
    pub has_only_other_epoch: Vec<bool>,
}

pub fn files(dir: &Path) -> BTreeMap<String, Vec<u8>> {
    let files = fs::read_dir(dir).unwrap().map(Result::unwrap).filter(|file| file.path().is_file());
    files.map(|file| (file.file_name().into_string().unwrap(), fs::read(file.path()).unwrap())).collect()
}

fn extension(name: &str) -> &str {
    name.find('.').map_or(name, |at| &name[at..])
}

/// Applies up to three steps, and sometimes none.
pub fn plant(rng: &mut SeededRng, dir: &Path, truth: &Truth) -> Damaged {
    let before = files(dir);
    let (mut after, mut steps, mut kinds) = (before.clone(), Vec::new(), Vec::new());
    for _ in 0..[0, 1, 1, 1, 1, 1, 1, 2, 2, 3][rng.next_below(10)] {
        let kind = [".log", ".log", ".log", ".txnindex", ".index", ".timeindex", ""][rng.next_below(7)];
        let is_candidate =
            |name: &&String| name.ends_with(kind) && !name.starts_with("logbus-") && !name.ends_with(".deleted");
        let names: Vec<String> = after.keys().filter(is_candidate).cloned().collect();
        let Some(name) = names.get(rng.next_below(names.len())) else { continue };
        let (step, detail) = apply(rng, name, &mut after, truth);
        steps.push(format!("{step} {name} {detail}"));
        kinds.push(format!("{step} {}", extension(name)));
    }
    let changed: BTreeSet<String> =
        before.keys().chain(after.keys()).filter(|name| before.get(*name) != after.get(*name)).cloned().collect();
    for name in &changed {
        after
            .get(name)
            .map_or_else(|| fs::remove_file(dir.join(name)), |bytes| fs::write(dir.join(name), bytes))
            .unwrap();
    }
    let (mut is_intact, mut is_moved, mut has_only_other_epoch) = (Vec::new(), Vec::new(), Vec::new());
    for batch in &truth.batches {
        let has_it = |bytes: &Vec<u8>| bytes.get(batch.position.clone()) == Some(&batch.bytes);
        let now = after.get(&batch.file).and_then(|bytes| bytes.get(batch.position.clone()));
        is_intact.push(now == Some(&batch.bytes));
        is_moved.push(after.iter().any(|(name, bytes)| *name != batch.file && name.ends_with(".log") && has_it(bytes)));
        has_only_other_epoch.push(
            now.is_some_and(|now| now[..12] == batch.bytes[..12] && now[16..] == batch.bytes[16..] && now[16] == 2),
        );
    }
    Damaged { steps, kinds, changed, is_intact, is_moved, has_only_other_epoch }
}

fn apply(
    rng: &mut SeededRng,
    name: &str,
    files: &mut BTreeMap<String, Vec<u8>>,
    truth: &Truth,
) -> (&'static str, String) {
    let starts: Vec<usize> =
        truth.batches.iter().filter(|batch| batch.file == name).map(|batch| batch.position.start).collect();
    let bytes = files.get_mut(name).unwrap();
    // Little of a preallocated file is used.
    let used = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 40).min(bytes.len());
    let (anywhere, start) = (rng.next_below(used), starts.get(rng.next_below(starts.len())).copied().unwrap_or(0));
    match rng.next_below(13) {
        step @ 0..=4 => {
            // No checksum covers the first 17 bytes of a batch.
            let (at, bit) =
                (if step < 2 && !starts.is_empty() { start + rng.next_below(17) } else { anywhere }, rng.next_below(8));
            bytes.get_mut(at).into_iter().for_each(|byte| *byte ^= 1 << bit);
            ("flip", format!("bit {bit} of byte {at}"))
        }
        5 => {
            let at = anywhere / SECTOR * SECTOR;
            bytes.iter_mut().skip(at).take(SECTOR).for_each(|byte| *byte = 0);
            ("zero", format!("from byte {at}"))
        }
        6 => {
            let (at, length) =
                if rng.next_below(2) == 0 { (0, bytes.len()) } else { (anywhere, 1 + rng.next_below(300)) };
            bytes.iter_mut().skip(at).take(length).for_each(|byte| *byte = rng.next_below(256) as u8);
            ("overwrite", format!("{length} bytes from byte {at}"))
        }
        step @ (7 | 8) => {
            let entry =
                [(".txnindex", 34), (".timeindex", 12), (".index", 8)].iter().find(|(kind, _)| name.ends_with(kind));
            let at = if step == 7 { anywhere } else { entry.map_or(start, |(_, length)| anywhere / length * length) };
            bytes.truncate(at);
            ("cut", format!("at byte {at}"))
        }
        9 => {
            files.remove(name);
            ("remove", String::new())
        }
        10 if name.ends_with(".log") => {
            files.retain(|other, _| !other.starts_with(name.trim_end_matches("log")));
            ("remove", "with its other files".to_owned())
        }
        11 if name.ends_with(".log") => {
            // As a kill leaves a cleaned segment, after the old ones are gone.
            let own: Vec<_> = files
                .extract_if(.., |other, _| {
                    other.starts_with(name.trim_end_matches("log")) && !other.ends_with("snapshot")
                })
                .collect();
            files.extend(own.into_iter().map(|(name, bytes)| (format!("{name}.swap"), bytes)));
            ("rename", "for a swap".to_owned())
        }
        _ => {
            let others: Vec<String> =
                files.keys().filter(|other| extension(other) == extension(name)).cloned().collect();
            let other = &others[rng.next_below(others.len())];
            let (one, two) = (files[name].clone(), files[other].clone());
            files.extend([(name.to_owned(), two), (other.clone(), one)]);
            ("swap", format!("with {other}"))
        }
    }
}
