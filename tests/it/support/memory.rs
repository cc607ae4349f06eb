//! The memory that a server process allocates during a test.

/// Measures the peak of a process's resident memory, without the pages of its executable. How many of those a first
/// request maps depends on the page cache, and can be many megabytes.
pub struct MemoryGrowth {
    pid: u32,
    resident: usize,
    file_backed: usize,
}

impl MemoryGrowth {
    /// Starts to measure.
    pub fn start(pid: u32) -> MemoryGrowth {
        // This resets the peak to the current size (proc(5)).
        std::fs::write(format!("/proc/{pid}/clear_refs"), "5").unwrap();
        let [resident, file_backed] = status_bytes(pid, ["VmRSS:", "RssFile:"]);
        MemoryGrowth { pid, resident, file_backed }
    }

    /// Returns the most bytes that the process has had in addition since the start.
    pub fn peak(&self) -> usize {
        let [peak, file_backed] = status_bytes(self.pid, ["VmHWM:", "RssFile:"]);
        peak.saturating_sub(self.resident + file_backed.saturating_sub(self.file_backed))
    }
}

fn status_bytes(pid: u32, fields: [&str; 2]) -> [usize; 2] {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    fields.map(|field| {
        let value = status.lines().find_map(|line| line.strip_prefix(field)).unwrap();
        value.trim().trim_end_matches(" kB").parse::<usize>().unwrap() * 1024
    })
}
