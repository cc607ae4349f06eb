//! The parser of `/proc/PID/stat` (proc_pid_stat(5)).

/// The fields that logbus uses.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Stat {
    state: char,
    threads: u64,
    pub(super) cpu_ticks: u64,
    pub(super) start_ticks: u64,
    pub(super) virtual_bytes: u64,
}

impl Stat {
    pub(super) fn parse(stat: &str) -> Option<Stat> {
        // The command name is in parentheses and may itself contain parentheses and spaces.
        let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_ascii_whitespace().collect();
        // The first field after the name is field 3 in the man page.
        let field = |n: usize| fields.get(n - 3)?.parse::<u64>().ok();
        Some(Stat {
            state: fields.first()?.chars().next()?,
            threads: field(20)?,
            cpu_ticks: field(14)? + field(15)?,
            start_ticks: field(22)?,
            virtual_bytes: field(23)?,
        })
    }

    pub(super) const fn is_paused(&self) -> bool {
        matches!(self.state, 'T' | 't')
    }

    /// The main thread exits before the others. Until they have all exited, the process holds its files and their locks.
    pub(super) const fn has_exited(&self) -> bool {
        matches!(self.state, 'Z' | 'X') && self.threads <= 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STAT: &str = "7 (a) R (b)) T 1 7 7 0 -1 4194304 100 0 0 0 30 12 0 0 20 0 8 0 5000 104857600 2560 184467 1\n";

    #[test]
    fn a_command_name_with_brackets_does_not_shift_the_fields() {
        let fields = Stat { state: 'T', threads: 8, cpu_ticks: 42, start_ticks: 5000, virtual_bytes: 104_857_600 };
        assert_eq!(Stat::parse(STAT), Some(fields));
        assert_eq!([Stat::parse("garbage"), Stat::parse("42 (a")], [None, None]);
    }

    #[test]
    fn a_zombie_has_exited_only_when_its_other_threads_have() {
        let zombie = STAT.replace(" T ", " Z ");
        assert!(!Stat::parse(&zombie).unwrap().has_exited());
        assert!(Stat::parse(&zombie.replace(" 8 ", " 1 ")).unwrap().has_exited());
    }
}
