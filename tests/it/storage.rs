//! What lies on disks: written, lost, damaged, full, and opened by others.

mod compaction;
mod crash;
mod damage;
mod damaged_replicas;
mod disk;
mod failed_io;
mod flipped_bits;
mod flush;
mod fuzz_files;
mod log_dir_moves;
mod lost_log_dirs;
mod same_files;
mod stored_directories;
mod takeover;
