//! Per-partition client traffic counters.

/// Client traffic to and from a partition since this broker began hosting it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// Bytes of record batches written.
    pub bytes_in: u64,
    /// Records written.
    pub records_in: u64,
    /// Bytes of record batches read.
    pub bytes_out: u64,
    /// Number of write requests.
    pub writes: u64,
    /// Number of requests that read records.
    pub reads: u64,
}

impl std::ops::AddAssign for Traffic {
    fn add_assign(&mut self, other: Traffic) {
        self.bytes_in += other.bytes_in;
        self.records_in += other.records_in;
        self.bytes_out += other.bytes_out;
        self.writes += other.writes;
        self.reads += other.reads;
    }
}

impl Traffic {
    pub(super) const fn record_write(&mut self, bytes: usize, records: i32) {
        self.bytes_in += bytes as u64;
        self.records_in += records.unsigned_abs() as u64;
        self.writes += 1;
    }

    pub(super) const fn record_read(&mut self, bytes: usize) {
        self.bytes_out += bytes as u64;
        self.reads += 1;
    }
}
