//! Tab completion for the metadata shell, like Kafka's `MetadataShellCompleter`.

use super::node::{Node, components};
use super::shell::{COMMANDS, Shell};

impl Shell {
    /// Returns the start of the line's last word and its completions. A directory ends with a slash, and any other
    /// completion with a space.
    pub fn complete(&self, line: &str) -> (usize, Vec<String>) {
        let start = line.rfind(char::is_whitespace).map_or(0, |blank| blank + 1);
        let (before, word) = line.split_at(start);
        let mut before = before.split_whitespace();
        let candidates = match (before.next(), before.count()) {
            (None, _) | (Some("man"), 0) => commands(word),
            (Some("cat" | "find" | "ls" | "tree"), _) | (Some("cd"), 0) => self.paths(word),
            _ => Vec::new(),
        };
        (start, candidates)
    }

    fn paths(&self, word: &str) -> Vec<String> {
        let (directory, name) =
            word.rsplit_once('/').map_or(("", word), |(before, name)| (&word[..=before.len()], name));
        let path = components(self.cwd(), directory);
        let Some(node) = path.iter().try_fold(self.root(), |node, name| node.child(name)) else { return Vec::new() };
        let matching = node.children().filter(|(child, _)| child.starts_with(name));
        let end = |child: &Node| if child.is_directory() { '/' } else { ' ' };
        matching.map(|(name, child)| format!("{directory}{name}{}", end(child))).collect()
    }
}

fn commands(word: &str) -> Vec<String> {
    let names = COMMANDS.iter().map(|command| command.name);
    names.filter(|name| name.starts_with(word)).map(|name| format!("{name} ")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_and_paths_are_completed() {
        let mut root = Node::directory();
        root.put(&["image", "topics", "byName", "clicks"], Node::directory());
        root.put(&["image", "topics", "byId"], Node::directory());
        root.put(&["image", "provenance"], Node::File("offset 1".into()));
        root.put(&["local", "version"], Node::File("1".into()));
        let mut shell = Shell::new(root, true);
        let check = |line: &str, start: usize, words: &[&str]| {
            assert_eq!(shell.complete(line), (start, words.iter().map(|&word| word.to_owned()).collect()), "{line}");
        };
        check("c", 0, &["cat ", "cd "]);
        check("man h", 4, &["help ", "history "]);
        check("ls /im", 3, &["/image/"]);
        check("ls /image/", 3, &["/image/provenance ", "/image/topics/"]);
        check("cat /local/version image/topics/by", 19, &["image/topics/byId/", "image/topics/byName/"]);
        check("cd image lo", 9, &[]);
        check("pwd ", 4, &[]);
        check("ls /nope/", 3, &[]);
        check("frob i", 5, &[]);
        shell.line("cd image/topics");
        assert_eq!(shell.complete("ls ../p").1, ["../provenance "]);
    }
}
