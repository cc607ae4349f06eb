//! Links files that Confluent's registry accepts and `protoc` does not, without changing the encoding of their messages.

use std::collections::HashSet;

use prost_reflect::prost_types::{DescriptorProto, EnumDescriptorProto, FileDescriptorProto, UninterpretedOption};
use prost_reflect::{DescriptorError, DescriptorPool};

use super::builtin;
use super::options::quoted;
use super::print::camel_case;
use logbus_model::SortRows as _;

/// The options that affect the encoding, or that other declarations depend on.
const ESSENTIAL_OPTIONS: [&str; 4] = ["packed", "map_entry", "allow_alias", "message_set_wire_format"];
/// Starts the suffix that makes a field's name unique for the linker. A JSON name can have any single character.
const SUFFIX_START: &str = "\0renamed field ";

/// Adds a file to the pool, and returns a comment line for each option that had to be left out.
pub(crate) fn add(pool: &mut DescriptorPool, mut file: FileDescriptorProto) -> Result<Vec<String>, DescriptorError> {
    if pool.add_file_descriptor_proto(file.clone()).is_ok() {
        return Ok(Vec::new());
    }
    let mut defined: HashSet<String> = pool.all_extensions().map(|extension| extension.name().to_owned()).collect();
    defined.extend(file.extension.iter().map(|extension| extension.name().to_owned()));
    let mut messages: Vec<&mut DescriptorProto> = file.message_type.iter_mut().collect();
    while let Some(message) = messages.pop() {
        rename_similar_fields(message);
        defined.extend(message.extension.iter().map(|extension| extension.name().to_owned()));
        messages.extend(&mut message.nested_type);
    }
    let mut ignored = remove_options(&mut file, |name, is_custom| {
        is_custom && !defined.contains(name.rsplit('.').next().unwrap_or(name))
    });
    if pool.add_file_descriptor_proto(file.clone()).is_err() {
        // Confluent's options stay, because clients encrypt fields by their tags.
        ignored.extend(remove_options(&mut file, |name, is_custom| match is_custom {
            true => !builtin::is_meta_option(name.trim_start_matches('.')),
            false => !ESSENTIAL_OPTIONS.contains(&name),
        }));
        pool.add_file_descriptor_proto(file)?;
    }
    ignored.sort_rows();
    Ok(ignored)
}

/// Returns the name or the JSON name of a linked field as the schema has it.
pub fn written_name(linked: &str) -> &str {
    linked.split_once(SUFFIX_START).map_or(linked, |(name, _)| name)
}

/// Adds a suffix to fields such as `userId` after `user_id`, which the linker rejects because of their JSON names.
fn rename_similar_fields(message: &mut DescriptorProto) {
    let mut names = HashSet::new();
    let mut folded_names = HashSet::new();
    let mut json_names = HashSet::new();
    for field in message.field.iter_mut().filter(|field| names.insert(field.name().to_owned())) {
        let json_name = field.json_name.clone().unwrap_or_else(|| camel_case(field.name(), false));
        let has_new_name = folded_names.insert(field.name().replace('_', "").to_ascii_lowercase());
        if !(json_names.insert(json_name.clone()) && has_new_name) {
            field.json_name = Some(format!("{json_name}{SUFFIX_START}{}", field.number()));
            field.name = Some(format!("{}{SUFFIX_START}{}", field.name(), field.number()));
        }
    }
}

/// Removes the options that `select` chooses by their name and by whether they are custom, and describes them.
fn remove_options(file: &mut FileDescriptorProto, select: impl Fn(&str, bool) -> bool) -> Vec<String> {
    let mut lines = Vec::new();
    visit_options(file, &mut |owner, options| {
        let removed = options.extract_if(.., |option| {
            option.name.first().is_some_and(|name| select(&name.name_part, name.is_extension))
        });
        lines.extend(removed.map(|option| format!("// Ignored option of {}: {}\n", owner.join("."), describe(option))));
    });
    lines
}

fn describe(option: UninterpretedOption) -> String {
    let parts = option
        .name
        .into_iter()
        .map(|part| if part.is_extension { format!("({})", part.name_part) } else { part.name_part });
    let value = (option.identifier_value)
        .or(option.positive_int_value.map(|number| number.to_string()))
        .or(option.negative_int_value.map(|number| number.to_string()))
        .or(option.double_value.map(|number| number.to_string()))
        .or(option.string_value.map(|bytes| quoted(&bytes)))
        .or(option.aggregate_value.map(|text| format!("{{ {text} }}")));
    format!("{} = {}", parts.collect::<Vec<_>>().join("."), value.unwrap_or_default())
}

type Visitor<'a> = dyn FnMut(&[&str], &mut Vec<UninterpretedOption>) + 'a;

/// Visits the options of some declarations. Each kind of declaration has its own type of options.
macro_rules! visit_each {
    ($declarations:expr, $scope:expr, $visit:expr) => {
        for each in $declarations.iter_mut() {
            if let Some(options) = &mut each.options {
                let name = written_name(each.name.as_deref().unwrap_or_default());
                $visit(&[$scope, &[name]].concat(), &mut options.uninterpreted_option);
            }
        }
    };
}

/// Calls `visit` with the path and the options of each declaration of a parsed file.
pub(crate) fn visit_options(file: &mut FileDescriptorProto, visit: &mut Visitor<'_>) {
    let root: &[&str] = &[];
    file.options.iter_mut().for_each(|options| visit(&["the file"], &mut options.uninterpreted_option));
    visit_each!(file.extension, root, visit);
    visit_each!(file.service, root, visit);
    for service in &mut file.service {
        visit_each!(service.method, &[service.name.as_deref().unwrap_or_default()][..], visit);
    }
    visit_types(&mut file.message_type, &mut file.enum_type, root, visit);
}

fn visit_types(
    messages: &mut [DescriptorProto],
    enums: &mut [EnumDescriptorProto],
    scope: &[&str],
    visit: &mut Visitor<'_>,
) {
    visit_each!(messages, scope, visit);
    visit_each!(enums, scope, visit);
    for enumeration in enums {
        visit_each!(enumeration.value, scope, visit);
    }
    for message in messages {
        let scope = &[scope, &[message.name.as_deref().unwrap_or_default()]].concat()[..];
        visit_each!(message.field, scope, visit);
        visit_each!(message.extension, scope, visit);
        visit_each!(message.oneof_decl, scope, visit);
        let of_ranges = message.extension_range.iter_mut().flat_map(|range| &mut range.options);
        of_ranges.for_each(|options| visit(scope, &mut options.uninterpreted_option));
        visit_types(&mut message.nested_type, &mut message.enum_type, scope, visit);
    }
}
