//! The cluster and topic IDs in an exported offsets file. An offset identifies a record only within one topic, so the
//! file's offsets point at other records in a copy of the topic, or after the topic was recreated.

use std::collections::BTreeMap;
use std::os::fd::AsFd;
use std::path::Path;

use rustix::fs::{XattrFlags, fsetxattr, getxattr};

use crate::{Result, csv};
use logbus_client::Cluster;
use logbus_model::CollectRows;

/// The start of the lines that hold the IDs.
const PREFIX: &str = "# logbus ";

/// The extended attribute of an offsets file that holds the cluster and topic IDs.
const ORIGIN_ATTRIBUTE: &str = "user.logbus.origin";
/// `XATTR_SIZE_MAX` of Linux.
const MAX_ATTRIBUTE_BYTES: usize = 65_536;

/// The cluster and the topics that offsets belong to. An ID is absent if the file or the cluster does not have it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Origin {
    pub(super) cluster_id: Option<String>,
    pub(super) topic_ids: BTreeMap<String, String>,
}

/// Returns whether a row of an offsets file holds an ID instead of an offset.
pub fn is_origin_row(row: &csv::Row) -> bool {
    row.fields.first().is_some_and(|field| field.trim_start().starts_with(PREFIX))
}

impl Origin {
    /// Looks up the IDs of a cluster and of these topics.
    ///
    /// # Errors
    /// Fails if the cluster is unreachable.
    pub async fn of(cluster: &Cluster, topics: &[String]) -> Result<Origin> {
        let metadata = cluster.recent_metadata(topics).await?;
        let known = metadata.topics.into_values().filter(|topic| !topic.id.is_zero());
        let topic_ids = known.map(|topic| (topic.name, topic.id.to_string())).to_map();
        Ok(Origin { cluster_id: metadata.cluster_id, topic_ids })
    }

    /// Reads the IDs from an offsets file.
    pub fn parse(text: &str) -> Origin {
        let mut origin = Origin::default();
        for row in csv::read(text).unwrap_or_default().into_iter().filter(is_origin_row) {
            match row.fields[0].split_whitespace().collect::<Vec<_>>()[..] {
                [_, _, "cluster", id] => origin.cluster_id = Some(id.to_owned()),
                [_, _, "topic", name, id] => drop(origin.topic_ids.insert(name.to_owned(), id.to_owned())),
                _ => {}
            }
        }
        origin
    }

    /// Reads the IDs from a file's extended attribute. There are none if the file has no such attribute.
    pub fn from_attribute(file: &Path) -> Origin {
        let mut attribute = vec![0; MAX_ATTRIBUTE_BYTES];
        let len = getxattr(file, ORIGIN_ATTRIBUTE, &mut attribute[..]).unwrap_or(0);
        Origin::parse(&String::from_utf8_lossy(&attribute[..len]))
    }

    /// Stores the IDs in a file's extended attribute, and returns whether the file system supports that.
    pub fn set_attribute(&self, file: impl AsFd) -> bool {
        fsetxattr(file, ORIGIN_ATTRIBUTE, self.to_lines().as_bytes(), XattrFlags::empty()).is_ok()
    }

    /// Returns the names of the topics.
    pub fn topics(&self) -> Vec<String> {
        self.topic_ids.keys().cloned().collect()
    }

    /// Returns the lines to append to an offsets file.
    pub fn to_lines(&self) -> String {
        let cluster = self.cluster_id.iter().map(|id| format!("{PREFIX}cluster {id}\n"));
        cluster.chain(self.topic_ids.iter().map(|(name, id)| format!("{PREFIX}topic {name} {id}\n"))).collect()
    }

    /// Describes how the origin of a file differs from the place where it is about to be used.
    pub fn differences(&self, here: &Origin) -> Vec<String> {
        if let (Some(theirs), Some(ours)) = (&self.cluster_id, &here.cluster_id)
            && theirs != ours
        {
            return vec![format!("the offsets were exported from cluster {theirs}, but this is cluster {ours}")];
        }
        let recreated = self.topic_ids.iter().filter_map(|(name, old)| {
            let new = here.topic_ids.get(name).filter(|new| *new != old)?;
            Some(format!("topic {name} was recreated after the offsets were exported (its ID was {old}, and is {new})"))
        });
        recreated.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::groups::offsets_file;

    fn origin(cluster: &str, topic_id: &str) -> Origin {
        Origin { cluster_id: Some(cluster.into()), topic_ids: [("orders".into(), topic_id.into())].into() }
    }

    #[test]
    fn the_ids_survive_a_spreadsheet_and_are_not_read_as_offsets() {
        let plain = format!("orders,0,5\n{}", origin("c1", "t1").to_lines());
        let saved = "orders;0;5\r\n\"# logbus cluster c1\";;\r\n# logbus topic orders t1;;\r\n";
        for text in [plain.as_str(), saved] {
            assert_eq!(Origin::parse(text), origin("c1", "t1"));
            assert_eq!(offsets_file::parse(text, "g").unwrap().offsets, [(("orders".to_owned(), 0), 5)].into());
        }
    }

    #[test]
    fn only_ids_that_both_sides_have_can_differ() {
        let here = origin("c1", "t1");
        assert!(here.differences(&here).is_empty() && Origin::parse("orders,0,5\n").differences(&here).is_empty());
        assert!(origin("c2", "t2").differences(&here)[0].contains("exported from cluster c2"));
        assert!(origin("c1", "t2").differences(&here)[0].contains("orders was recreated"));
    }
}
