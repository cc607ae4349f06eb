//! Storage tests: durability, lost and full disks, corruption, and compatibility with Apache Kafka's files.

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
