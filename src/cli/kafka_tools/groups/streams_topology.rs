//! Formats a topology as Kafka Streams prints it (`TopologyDescriptionFormatter`).

use std::collections::BTreeSet;

use logbus_wire::messages::streams_group_describe::{TopologyDescription, TopologyDescriptionNode};

const SOURCE: i8 = 1;
const SINK: i8 = 3;

/// Formats the whole topology.
pub(crate) fn text(topology: &TopologyDescription) -> String {
    let mut out = "Topologies:\n".to_owned();
    for part in &topology.subtopologies {
        out.push_str(&format!("   Sub-topology: {}\n", part.subtopology_id));
        let nodes: Vec<&TopologyDescriptionNode> = part.nodes.iter().collect();
        nodes.iter().for_each(|current| out.push_str(&node(current, &nodes)));
        out.push('\n');
    }
    for (store, id) in topology.global_stores.iter().zip(topology.subtopologies.len()..) {
        out.push_str(&format!("   Sub-topology: {id} for global store (will not generate tasks)\n"));
        let nodes = [&store.source, &store.processor];
        nodes.iter().for_each(|current| out.push_str(&node(current, &nodes)));
        out.push('\n');
    }
    out
}

fn node(node: &TopologyDescriptionNode, all: &[&TopologyDescriptionNode]) -> String {
    let name = &node.name;
    let predecessors = all.iter().filter(|other| other.successors.contains(name)).map(|other| &other.name);
    let predecessors = names(predecessors);
    let successors = names(&node.successors);
    match node.node_type {
        SOURCE => format!("    Source: {name} (topics: {})\n      --> {successors}\n", list(&node.source_topics)),
        SINK => {
            let topic = node.sink_topic.as_deref().unwrap_or("null");
            format!("    Sink: {name} (topic: {topic})\n      <-- {predecessors}\n")
        }
        _ => {
            format!(
                "    Processor: {name} (stores: {})\n      --> {successors}\n      <-- {predecessors}\n",
                list(&node.stores)
            )
        }
    }
}

fn sorted<'a>(names: impl IntoIterator<Item = &'a String>) -> String {
    let names: BTreeSet<&str> = names.into_iter().map(String::as_str).collect();
    names.into_iter().collect::<Vec<_>>().join(", ")
}

fn list(names: &[String]) -> String {
    format!("[{}]", sorted(names))
}

fn names<'a>(names: impl IntoIterator<Item = &'a String>) -> String {
    Some(sorted(names)).filter(|text| !text.is_empty()).unwrap_or_else(|| "none".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_wire::messages::streams_group_describe::TopologyDescriptionSubtopology;

    #[test]
    fn nodes_list_predecessors_and_successors() {
        let node = |name: &str, node_type, successors: &[&str]| TopologyDescriptionNode {
            name: name.into(),
            node_type,
            source_topics: vec!["b".into(), "a".into()],
            sink_topic: Some("out".into()),
            stores: vec![],
            successors: successors.iter().map(|&name| name.into()).collect(),
        };
        let nodes = vec![node("S", SOURCE, &["P"]), node("P", 2, &["K"]), node("K", SINK, &[])];
        let part = TopologyDescriptionSubtopology { subtopology_id: "0".into(), nodes };
        let topology = TopologyDescription { subtopologies: vec![part], global_stores: vec![] };
        assert_eq!(
            text(&topology),
            "Topologies:\n   Sub-topology: 0\n    Source: S (topics: [a, b])\n      --> P\n    Processor: P (stores: [])\n      --> K\n      <-- S\n    Sink: K (topic: out)\n      <-- P\n\n"
        );
    }
}
