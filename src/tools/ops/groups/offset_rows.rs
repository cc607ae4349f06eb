//! Collects the rows of an offsets file, and detects rows that contradict each other.

use std::collections::{BTreeMap, HashMap};

use logbus_client::At;

/// The offsets in a file.
#[derive(Debug, Default)]
pub struct OffsetRows {
    /// The offset in each partition's last row.
    pub offsets: BTreeMap<At, i64>,
    /// One message for each row that contradicts an earlier one.
    pub conflicts: Vec<String>,
    /// The group and the partition of each row that is for another group.
    pub of_other_groups: Vec<(String, At)>,
    lines: HashMap<At, usize>,
}

impl OffsetRows {
    /// Adds the row on `line`. Repeating a partition with the same offset is no conflict.
    pub fn insert(&mut self, line: usize, at: At, offset: i64) {
        let earlier = self.lines.insert(at.clone(), line).zip(self.offsets.insert(at.clone(), offset));
        if let Some((earlier_line, earlier_offset)) = earlier.filter(|(_, earlier)| *earlier != offset) {
            let (topic, partition) = at;
            self.conflicts.push(format!(
                "{topic}-{partition} has offset {earlier_offset} on line {earlier_line} and offset {offset} on line {line}"
            ));
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::groups::offsets_file::{parse, parse_with_conflicts};

    #[test]
    fn rejects_conflicting_offsets_for_a_partition() {
        let text = "t,0,5\nt,1,6\nt,0,9\n";
        assert_eq!(
            parse(text, "g").unwrap_err().to_string(),
            "t-0 has offset 5 on line 1 and offset 9 on line 3; remove one of the two lines"
        );
        let rows = parse_with_conflicts(text, "g").unwrap();
        assert_eq!((rows.offsets[&("t".to_owned(), 0)], rows.conflicts.len()), (9, 1));
    }

    #[test]
    fn duplicate_rows_and_other_groups_do_not_conflict() {
        assert_eq!(parse("t,0,5\nt,0,5\n", "g").unwrap().offsets.len(), 1);
        assert_eq!(parse("g,t,0,5\nother,t,0,9\n", "g").unwrap().offsets.len(), 1);
    }
}
