//! A model of a file system that promises only what POSIX does.
//!
//! A file's data and size are durable after its `fdatasync`, its attributes after its `fsync`, and a directory entry after
//! the directory's `fsync`. A power cut keeps or loses each unsynced sector, size, attribute and entry independently. Only
//! a rename is atomic, and the operations on one name stay in order.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt;
use std::path::Path;

use super::node::DIRS;
use super::rng::Rng;
use super::trace::Call;
use logbus_log::files::WRITTEN_CHECKPOINT;

const SECTOR: usize = 512;
const ROOT: Inode = 0;

type Inode = usize;
type Name = (Inode, String);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Crash {
    Kill,
    PowerCut,
}

#[derive(Clone, Debug)]
enum Change {
    Write(Inode, usize, Vec<u8>),
    Resize(Inode, usize),
    Attribute(Inode, String, Vec<u8>),
    /// Sets or removes directory entries, all or none.
    Entries(Vec<(Name, Option<Inode>)>),
    Sync {
        inode: Inode,
        with_attributes: bool,
    },
}

#[derive(Clone, Debug, Default)]
struct Tree {
    /// The data of each inode. `None` for a directory.
    data: Vec<Option<Vec<u8>>>,
    attributes: BTreeMap<Name, Vec<u8>>,
    entries: BTreeMap<Name, Inode>,
}

impl Tree {
    fn apply(&mut self, change: &Change) {
        match change {
            Change::Write(inode, at, bytes) => {
                let data = self.data[*inode].as_mut().unwrap();
                data.resize(data.len().max(at + bytes.len()), 0);
                data[*at..at + bytes.len()].copy_from_slice(bytes);
            }
            Change::Resize(inode, size) => self.data[*inode].as_mut().unwrap().resize(*size, 0),
            Change::Attribute(inode, name, value) => _ = self.attributes.insert((*inode, name.clone()), value.clone()),
            Change::Entries(entries) => {
                for (name, inode) in entries {
                    match inode {
                        Some(inode) => self.entries.insert(name.clone(), *inode),
                        None => self.entries.remove(name),
                    };
                }
            }
            Change::Sync { .. } => {}
        }
    }

    /// Returns every path below `dir`, parents first.
    fn walk(&self, dir: Inode, prefix: &str) -> Vec<(String, Inode)> {
        let children = self.entries.range((dir, String::new())..(dir + 1, String::new()));
        let with_children = |((_, name), inode): (&Name, &Inode)| {
            let path = format!("{prefix}{name}");
            let below = if self.data[*inode].is_none() { self.walk(*inode, &format!("{path}/")) } else { Vec::new() };
            std::iter::once((path, *inode)).chain(below)
        };
        children.flat_map(with_children).collect()
    }

    fn size(&self, inode: Inode) -> usize {
        self.data[inode].as_ref().map_or(0, Vec::len)
    }
}

/// What is on the disk for certain, and the changes since.
#[derive(Clone, Debug)]
pub(super) struct Disk {
    durable: Tree,
    changes: Vec<(Change, String)>,
    /// What a process sees: `durable` with all changes.
    visible: Tree,
}

/// An open file.
struct Descriptor {
    inode: Inode,
    name: String,
    /// `None` if every write appends.
    position: Option<usize>,
}

impl Disk {
    /// Returns a disk with the empty log directories of a node.
    pub(super) fn formatted() -> Disk {
        let mut tree = Tree { data: vec![None], ..Tree::default() };
        for (name, id) in DIRS {
            let dir = tree.data.len();
            let meta = format!("version=1\ncluster.id=c\nnode.id=1\ndirectory.id={id}\n");
            tree.data.extend([None, Some(meta.into_bytes())]);
            tree.entries.extend([((ROOT, name.to_owned()), dir), ((dir, "meta.properties".to_owned()), dir + 1)]);
        }
        Disk { durable: tree.clone(), changes: Vec::new(), visible: tree }
    }

    pub(super) const fn len(&self) -> usize {
        self.changes.len()
    }

    /// Names the last changes before point `at`.
    pub(super) fn describe(&self, at: usize) -> String {
        let last = self.changes[at.saturating_sub(3)..at].iter().map(|(_, text)| text.as_str());
        format!("[{}]", last.collect::<Vec<_>>().join("; "))
    }

    /// Replaces the directory `root` with what a process would see.
    pub(super) fn write_to(&self, root: &Path) {
        let _ = std::fs::remove_dir_all(root);
        std::fs::create_dir(root).unwrap();
        for (path, inode) in self.visible.walk(ROOT, "") {
            let path = root.join(path);
            match &self.visible.data[inode] {
                Some(data) => std::fs::write(&path, data).unwrap(),
                None => std::fs::create_dir(&path).unwrap(),
            }
            for ((_, name), value) in self.visible.attributes.iter().filter(|((owner, _), _)| *owner == inode) {
                rustix::fs::setxattr(&path, name, value, rustix::fs::XattrFlags::empty()).unwrap();
            }
        }
    }

    /// Checks that the trace has missed no change of the directory `root`.
    pub(super) fn check_equals(&self, root: &Path) -> Result<(), String> {
        let paths = self.visible.walk(ROOT, "");
        let children = |path: &str| std::fs::read_dir(root.join(path)).map_or(0, Iterator::count);
        let found = children("") + paths.iter().map(|(path, _)| children(path)).sum::<usize>();
        match paths.iter().find(|(path, inode)| std::fs::read(root.join(path)).ok() != self.visible.data[*inode]) {
            Some((path, _)) => Err(format!("the trace does not explain the content of {path}")),
            None if found != paths.len() => Err(format!("the trace explains {} of {found} files", paths.len())),
            None => Ok(()),
        }
    }

    /// Adds the calls on files below `root`. Returns the point at which each step ends.
    pub(super) fn append(&mut self, root: &Path, calls: &[Call]) -> Vec<usize> {
        let mut open = HashMap::new();
        let mut ends = Vec::new();
        for call in calls {
            if call.name == Call::END_OF_STEP {
                ends.push(self.len());
            } else if call.strings.is_empty() || call.name.contains("write") {
                self.call_on_descriptor(call, &mut open);
            } else {
                self.call_on_path(root, call, &mut open);
            }
        }
        ends
    }

    fn push(&mut self, change: Change, text: String) {
        self.visible.apply(&change);
        self.changes.push((change, text));
    }

    fn call_on_descriptor(&mut self, call: &Call, open: &mut HashMap<usize, Descriptor>) -> Option<()> {
        let mut bytes = call.strings.concat();
        let mut descriptor = call.number(0)?;
        if call.name == "copy_file_range" {
            let source = open.get_mut(&descriptor)?;
            let from = source.position?;
            bytes = self.visible.data[source.inode].as_ref()?[from..from + call.result].to_vec();
            (source.position, descriptor) = (Some(from + call.result), call.number(2)?);
        }
        let file = open.get_mut(&descriptor)?;
        let change = match call.name.as_str() {
            "close" => return open.remove(&descriptor).map(drop),
            "lseek" => return file.position.replace(call.result).map(drop),
            "write" | "copy_file_range" => {
                let at = file.position.unwrap_or_else(|| self.visible.size(file.inode));
                file.position = file.position.map(|at| at + call.result);
                Change::Write(file.inode, at, bytes)
            }
            "pwrite64" | "pwritev" => Change::Write(file.inode, call.number(call.arguments.len() - 1)?, bytes),
            "ftruncate" => Change::Resize(file.inode, call.number(1)?),
            "fsync" | "fdatasync" => Change::Sync { inode: file.inode, with_attributes: call.name == "fsync" },
            other => panic!("unexpected call {other}"),
        };
        self.push(change, format!("{} {}", call.name, file.name));
        Some(())
    }

    fn call_on_path(&mut self, root: &Path, call: &Call, open: &mut HashMap<usize, Descriptor>) -> Option<()> {
        // Relative paths occur only as the first path of a call, after a directory's descriptor.
        let resolve = |index: usize| {
            let (mut dir, path) = match Path::new(call.text(index)).strip_prefix(root) {
                Ok(path) => (ROOT, path.to_str()?),
                Err(_) => (open.get(&call.number(0)?)?.inode, call.text(index)),
            };
            let (parents, name) = path.rsplit_once('/').unwrap_or(("", path));
            for parent in parents.split_terminator('/') {
                dir = *self.visible.entries.get(&(dir, parent.to_owned()))?;
            }
            Some((dir, name.to_owned()))
        };
        let name = resolve(0)?;
        let existing = self.visible.entries.get(&name).copied();
        let mut text = format!("{} {}", call.name, name.1);
        let change = match call.name.as_str() {
            "openat" => {
                let flags = &call.arguments[2];
                let inode = existing.unwrap_or_else(|| self.create(&name, Some(Vec::new())));
                let position = (!flags.contains("O_APPEND")).then_some(0);
                open.insert(call.result, Descriptor { inode, name: name.1, position });
                (existing.is_some() && flags.contains("O_TRUNC")).then_some(Change::Resize(inode, 0))?
            }
            "mkdir" | "mkdirat" => return Some(_ = self.create(&name, None)),
            "unlink" | "unlinkat" | "rmdir" => Change::Entries(vec![(name, None)]),
            "linkat" => Change::Entries(vec![(resolve(1)?, existing)]),
            "rename" | "renameat" | "renameat2" => {
                let to = resolve(1)?;
                text = format!("{text} to {}", to.1);
                Change::Entries(vec![(name, None), (to, existing)])
            }
            "setxattr" => Change::Attribute(existing?, call.text(1).to_owned(), call.strings[2].clone()),
            "statfs" => return None,
            other => panic!("unexpected call {other}"),
        };
        self.push(change, text);
        Some(())
    }

    fn create(&mut self, name: &Name, data: Option<Vec<u8>>) -> Inode {
        let inode = self.visible.data.len();
        self.visible.data.push(data.clone());
        self.durable.data.push(data);
        self.push(Change::Entries(vec![(name.clone(), Some(inode))]), format!("create {}", name.1));
        inode
    }

    /// Returns a disk that a crash at point `at` could leave.
    pub(super) fn after(&self, crash: Crash, at: usize, rng: &mut Rng) -> Disk {
        let mut changes = self.changes[..at].to_vec();
        if let Some((Change::Write(inode, position, bytes), text)) = self.changes.get(at)
            && rng.one_in(2)
            && !bytes.is_empty()
        {
            let torn = bytes[..rng.below(bytes.len())].to_vec();
            changes.push((Change::Write(*inode, *position, torn), format!("torn {text}")));
        }
        if crash == Crash::PowerCut {
            let tree = self.after_power_cut(&changes, rng);
            return Disk { durable: tree.clone(), changes: Vec::new(), visible: tree };
        }
        let mut visible = self.durable.clone();
        changes.iter().for_each(|(change, _)| visible.apply(change));
        Disk { durable: self.durable.clone(), changes, visible }
    }

    fn after_power_cut(&self, changes: &[(Change, String)], rng: &mut Rng) -> Tree {
        // Of ten unsynced entries, attributes or files, this many are kept.
        let [entries, attributes, files] = [0; 3].map(|_| rng.pick(&[0, 5, 5, 8, 9, 10]));
        let mut synced = BTreeSet::new();
        let mut fully_synced = BTreeSet::new();
        let mut needed = BTreeSet::new();
        let mut kept = Vec::new();
        let mut unsynced = Vec::new();
        for (change, _) in changes.iter().rev() {
            match change {
                Change::Sync { inode, with_attributes } => {
                    synced.insert(*inode);
                    fully_synced.extend(with_attributes.then_some(*inode));
                }
                Change::Write(inode, ..) | Change::Resize(inode, _) if synced.contains(inode) => kept.push(change),
                Change::Write(inode, ..) | Change::Resize(inode, _) => unsynced.push((*inode, change)),
                Change::Attribute(inode, ..) => {
                    kept.extend((fully_synced.contains(inode) || rng.below(10) < attributes).then_some(change));
                }
                Change::Entries(names) => {
                    let is_durable = names.iter().any(|(name, _)| synced.contains(&name.0) || needed.contains(name));
                    if is_durable || rng.below(10) < entries {
                        needed.extend(names.iter().map(|(name, _)| name));
                        kept.push(change);
                    }
                }
            }
        }
        let mut tree = self.durable.clone();
        kept.iter().rev().for_each(|change| tree.apply(change));

        let mut versions = BTreeMap::new();
        for (inode, change) in unsynced.into_iter().rev() {
            let versions = versions.entry(inode).or_insert_with(|| vec![tree.data[inode].clone().unwrap()]);
            tree.apply(change);
            versions.extend(tree.data[inode].clone());
        }
        for (inode, versions) in versions {
            if rng.below(10) >= files {
                tree.data[inode] = Some(mix(&versions, rng));
            }
        }
        // It names the boot, and is ignored after the next one.
        tree.entries.retain(|(_, name), _| name != WRITTEN_CHECKPOINT);
        tree
    }
}

/// Returns a file whose size and sectors each come from one of its versions since the last sync.
fn mix(versions: &[Vec<u8>], rng: &mut Rng) -> Vec<u8> {
    let version = |rng: &mut Rng| {
        let any = rng.below(versions.len());
        &versions[rng.pick(&[0, any, versions.len() - 1])]
    };
    let mut data = version(rng).clone();
    if rng.one_in(2) {
        for (i, sector) in data.chunks_mut(SECTOR).enumerate() {
            let source = version(rng).get(i * SECTOR..).unwrap_or_default();
            let len = source.len().min(sector.len());
            sector.fill(0);
            sector[..len].copy_from_slice(&source[..len]);
        }
    }
    data
}

impl fmt::Display for Disk {
    /// Lists the files of the logs with their sizes, and the checkpoints with their entries.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (path, inode) in self.visible.walk(ROOT, "") {
            let Some(data) = &self.visible.data[inode] else { continue };
            let path = path.replace("0000000000000000", "");
            if path.ends_with("-checkpoint") {
                write!(f, " {path}={:?}", String::from_utf8_lossy(data).lines().skip(2).collect::<Vec<_>>())?;
            } else if !path.ends_with("meta.properties") && !path.ends_with(".lock") {
                write!(f, " {path}:{}", data.len())?;
            }
        }
        Ok(())
    }
}
