//! Dependencies point down, between groups of crates and between modules.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use super::source::{Source, imports, root, sources};

/// The layers of the broker, and those that each may import.
const LAYERS: &[(&str, &[&str])] = &[("runtime", &[]), ("api", &["runtime"]), ("net", &["runtime", "api"])];

/// The crates whose top-level modules form no cycle.
const ACYCLIC: [&str; 2] = ["tools/ops", "admin/daemon"];

#[test]
fn a_crate_depends_only_on_its_own_group_and_on_lower_ones() {
    let workspace = fs::read_to_string(root().join("Cargo.toml")).unwrap();
    let group_of = |line: &str| Some(line.split_once("\"src/")?.1.split(['/', '"']).next()?.to_owned());
    let groups: Vec<_> = workspace.lines().take_while(|line| *line != "]").filter_map(group_of).collect();
    let rank = |group: &str| groups.iter().position(|other| other == group).unwrap();
    let crate_dirs: BTreeSet<_> = sources().into_iter().map(|file| file.crate_dir).collect();
    for crate_dir in crate_dirs.iter().filter(|crate_dir| !crate_dir.is_empty()) {
        let manifest = fs::read_to_string(root().join("src").join(crate_dir).join("Cargo.toml")).unwrap();
        for package in manifest.lines().filter(|line| line.starts_with("logbus-")) {
            let declared = format!("{} = ", package.split(['.', ' ']).next().unwrap());
            let group = workspace.lines().find(|line| line.starts_with(&declared)).and_then(group_of).unwrap();
            let own = crate_dir.split('/').next().unwrap();
            // The tools work with any cluster, so only these may use the broker.
            let may_use_broker = matches!(own, "broker" | "cli") || crate_dir == "admin/embedded";
            let is_allowed = rank(&group) <= rank(own) && (group != "broker" || may_use_broker);
            assert!(is_allowed, "src/{crate_dir} depends on {package}");
        }
    }
}

#[test]
fn layers_of_the_broker_import_only_layers_below_them() {
    let mut wrong = Vec::new();
    for file in sources().iter().filter(|file| file.crate_dir == "broker/node") {
        let Some((layer, below)) = LAYERS.iter().find(|(layer, _)| file.module.first().is_some_and(|m| m == layer))
        else {
            continue;
        };
        for path in imports(file) {
            let target =
                LAYERS.iter().map(|(layer, _)| *layer).find(|layer| path.first().is_some_and(|first| first == layer));
            if target.is_some_and(|target| target != *layer && !below.contains(&target)) {
                wrong.push(format!("{}: {layer} imports {}", file.path.display(), path.join("::")));
            }
        }
    }
    assert!(wrong.is_empty(), "imports that point up:\n{}", wrong.join("\n"));
}

#[test]
fn partitions_replicas_and_replication_do_not_import_in_a_cycle() {
    let order = ["pending_maintenance", "log_dirs", "partition", "replicas", "replication"];
    // A path may have the module's folder after `runtime`.
    let rank = |path: &[String]| {
        let mut names = path.strip_prefix(&["runtime".to_owned()])?.iter().take(2);
        names.find_map(|name| order.iter().position(|listed| listed == name))
    };
    for file in
        sources().iter().filter(|file| file.crate_dir == "broker/node" && !file.module.iter().any(|m| m == "tests"))
    {
        let Some(own) = rank(&file.module) else { continue };
        let upward = imports(file).into_iter().find(|path| rank(path).is_some_and(|other| other > own));
        assert_eq!(upward, None, "{}", file.path.display());
    }
}

#[test]
fn every_layer_exists() {
    for (layer, _) in LAYERS {
        assert!(root().join("src/broker/node").join(layer).is_dir(), "the broker has no layer {layer}");
    }
}

/// Names that the crate's root re-exports, such as the daemon's shared state, do not count.
#[test]
fn top_level_modules_do_not_import_each_other_in_a_cycle() {
    let sources = sources();
    let is_exempt = |file: &Source| file.module.iter().any(|module| module == "tests");
    for crate_dir in ACYCLIC {
        let mut graph = Graph::new();
        for file in sources.iter().filter(|file| file.crate_dir == crate_dir && !is_exempt(file)) {
            let Some(module) = file.module.first() else { continue };
            let imported = imports(file).into_iter().filter_map(|path| path.into_iter().next());
            graph.entry(module.clone()).or_default().extend(imported.filter(|other| other != module));
        }
        assert!(graph.len() > 10, "src/{crate_dir} has {} modules", graph.len());
        let cycles = cycles(graph);
        assert!(cycles.is_empty(), "these modules of src/{crate_dir} import each other: {cycles:#?}");
    }
}

#[test]
fn only_the_modules_on_a_cycle_are_reported() {
    let graph = |edges: &[(&str, &str)]| -> Graph {
        edges.iter().map(|(from, to)| (from.to_string(), to.split(' ').map(str::to_owned).collect())).collect()
    };
    assert_eq!(cycles(graph(&[("a", "b c"), ("b", "c"), ("c", "Result")])), Graph::new());
    let found = cycles(graph(&[("a", "b"), ("b", "c"), ("c", "b d"), ("d", "Result")]));
    assert_eq!(found, graph(&[("b", "c"), ("c", "b")]));
}

/// The modules that each module imports.
type Graph = BTreeMap<String, BTreeSet<String>>;

/// Removes the modules that import nothing or that nothing imports, until only cycles are left.
fn cycles(mut graph: Graph) -> Graph {
    loop {
        let before = graph.clone();
        graph.retain(|module, imported| {
            imported.retain(|other| before.contains_key(other));
            !imported.is_empty() && before.values().any(|others| others.contains(module))
        });
        if graph == before {
            return graph;
        }
    }
}
