//! A warning must say why it has no bearing on the result, so each one is a `logbus_model::Warning`.

use super::source::{Source, root, sources};

#[test]
fn only_the_warning_type_writes_the_prefix_of_a_warning() {
    let is_exempt = |module: &String| module == "tests" || module.ends_with("fixtures");
    let has_prefix = |file: &Source| {
        let text = std::fs::read_to_string(root().join(&file.path)).unwrap();
        text.split("#[cfg(test)]\nmod tests").next().unwrap().contains("\"warning:")
    };
    let writers = sources().into_iter().filter(|file| has_prefix(file) && !file.module.iter().any(is_exempt));

    let paths = Vec::from_iter(writers.map(|file| file.path.display().to_string()));
    assert_eq!(paths, ["src/base/model/warning.rs"]);
}
